//go:build !linux

package replication

import "net"

// wakeFrom does nothing. Other systems lack the setting, or the setting also holds back data that has arrived already.
func wakeFrom(net.Conn, int) {}
