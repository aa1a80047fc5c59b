package broker

import (
	"context"
	"errors"
	"io"
	"net"
	"net/url"
	"syscall"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
)

// TestOversized: only a connection that ended while it carried too much means that the message was refused.
func TestOversized(t *testing.T) {
	t.Parallel()
	reset := &url.Error{Op: "Post", URL: "https://queue.example", Err: &net.OpError{Op: "write", Err: syscall.ECONNRESET}}
	for name, c := range map[string]struct {
		err     error
		size    int
		refused bool
	}{
		"reset":              {reset, 101, true},
		"closed":             {io.EOF, 101, true},
		"closed by net/http": {net.ErrClosed, 101, true},
		"reset, small":       {reset, 100, false},
		"refused connection": {syscall.ECONNREFUSED, 101, false},
		"time-out":           {context.DeadlineExceeded, 101, false},
		"none":               {nil, 101, false},
	} {
		var refusal *Refusal
		err := Oversized(c.err, c.size, 100)
		if refused := errors.As(err, &refusal) && refusal.Permanent; refused != c.refused {
			t.Errorf("%s: %v", name, err)
		}
		if c.refused && sender.Describe(err) != "101 bytes exceed the service's limit of 100: "+
			sender.Describe(c.err) {
			t.Errorf("%s is described as %s", name, sender.Describe(err))
		}
		if !c.refused && !errors.Is(err, c.err) {
			t.Errorf("%s became %v", name, err)
		}
	}
}
