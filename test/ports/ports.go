// Package ports gives tests addresses for the programs that they start.
package ports

import (
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
	"github.com/cdc-relay/cdc-relay/test/await"
)

// Free returns a loopback address on which nothing listens, and that no other test gets.
func Free(t testing.TB) string {
	t.Helper()
	address, err := freeport.Address()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// AwaitClosed waits until a listener that this process has closed is really gone. A program that another test is just
// starting has a copy of the socket for a moment. That copy accepts connections, and blocks a new listener.
func AwaitClosed(address string) error {
	refuses := func() bool {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			conn.Close()
		}
		return err != nil
	}
	if !await.Poll(time.Minute, refuses) {
		return fmt.Errorf("%s still accepts connections", address)
	}
	return nil
}
