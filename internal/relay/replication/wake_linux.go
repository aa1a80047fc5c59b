package replication

import (
	"net"
	"syscall"
)

// wakeFrom sets how many bytes a connection must have received before a waiting reader is woken.
//
// https://man7.org/linux/man-pages/man7/socket.7.html, SO_RCVLOWAT
func wakeFrom(conn net.Conn, bytes int) {
	if wrapper, ok := conn.(interface{ NetConn() net.Conn }); ok {
		wakeFrom(wrapper.NetConn(), bytes)
		return
	}
	socket, ok := conn.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // A failure costs time only.
			_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVLOWAT, bytes)
		})
	}
}
