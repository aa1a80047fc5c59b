package httpclient

import (
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
)

func TestCoalescingConnJoinsWritesInOrderAndFlushesOnClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		c := newConn(near, func() {})
		c.coalesces.Store(true)
		for _, text := range []string{"a", "b", "c"} {
			c.Write([]byte(text))
			synctest.Wait()
		}
		go c.Close()
		for _, want := range []string{"a", "bc", ""} {
			got := make([]byte, 10)
			if n, err := far.Read(got); string(got[:n]) != want {
				t.Errorf("read %q, %v; want %q", got[:n], err, want)
			}
		}
	})
}

func TestCoalescingConnIsBoundedIfThePeerDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, _ := net.Pipe()
		c := newConn(near, func() {})
		c.coalesces.Store(true)
		var accepted int
		var err error
		go func() {
			for n := 0; err == nil; accepted += n {
				n, err = c.Write(make([]byte, 1024))
			}
		}()
		synctest.Wait()
		c.Close()
		synctest.Wait()
		if accepted > 2*maxQueued || !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("accepted %d bytes and ended with %v; want at most %d and a closed pipe", accepted, err, 2*maxQueued)
		}
	})
}
