package faults

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/cdc-relay/cdc-relay/test/kit"
)

// proxy stands between one process and Postgres, so that it knows whom to kill.
type proxy struct {
	run    *run
	sender sender
	kill   func()
}

// listen returns a URL that leads through the proxy to the given one. It accepts connections until ctx ends.
func (p *proxy) listen(ctx context.Context, database string) (string, error) {
	u, err := url.Parse(database)
	if err != nil {
		return "", err
	}
	query := u.Query()
	query.Set("sslmode", "disable")
	u.RawQuery = query.Encode()
	return kit.Proxy(ctx, u.String(), p.serve)
}

// serve returns when both sides have closed. The server's side of a silent connection can outlast the process.
func (p *proxy) serve(client net.Conn, address string) {
	server, err := net.Dial("tcp", address)
	if err != nil {
		p.run.abort("the proxy could not connect: %v", err)
		return
	}
	defer server.Close()
	defer context.AfterFunc(p.run.t.Context(), func() { server.Close() })()
	l := &link{proxy: p, client: client, server: server, history: history{sender: p.sender}}
	var pumps sync.WaitGroup
	pumps.Go(l.pumpRequests)
	pumps.Go(l.pumpReplies)
	pumps.Wait()
}

// link is one connection through the proxy. It has at most one fault.
type link struct {
	*proxy
	client, server net.Conn

	// Owned by pumpRequests:
	history history
	last    statement

	mu        sync.Mutex
	injection *injection
}

// chosen returns the link's fault if it waits for the given moment.
func (l *link) chosen(m moment) *injection {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := l.injection; i != nil && i.kind.moment == m && !i.hasStruck() {
		return i
	}
	return nil
}

func (l *link) hasStruck() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.injection != nil && l.injection.hasStruck()
}

// strike applies a fault. The server gets the bytes in last, and from then on both pumps discard what they read.
func (l *link) strike(i *injection, last []byte) {
	i.struckAt.Store(new(time.Now()))
	_, _ = l.server.Write(last) // If the server has closed, the fault still strikes the client.
	l.run.log.printf("FAULT: %s", i.fault)
	if i.kind.effect == kills {
		l.kill()
	}
	if i.kind.effect != silences {
		l.client.Close()
		l.server.Close()
	}
}

// see offers a statement to the injector, before it is passed on. earlier has the unsent statements of its batch.
func (l *link) see(text string, earlier []byte) {
	s := l.history.next(text)
	l.mu.Lock()
	if l.injection == nil {
		l.injection = l.run.see(s, l.last)
	}
	l.mu.Unlock()
	if text != preparing {
		l.last = s
	}
	if i := l.chosen(before); i != nil {
		l.strike(i, earlier)
	}
}

// pumpRequests passes on the client's messages, until the client's side is closed.
func (l *link) pumpRequests() {
	from := bufio.NewReader(l.client)
	l.forwardRequests(from)
	if l.hasStruck() {
		_, _ = io.Copy(io.Discard, from)
	} else {
		l.server.Close()
	}
	if l.injection != nil {
		l.injection.isOver.Store(true)
	}
}

// forwardRequests returns at a fault, or when either side has closed.
func (l *link) forwardRequests(from *bufio.Reader) {
	unsent, err := readStartup(from)
	if err != nil {
		return
	}
	var startup pgproto3.StartupMessage
	if startup.Decode(unsent[4:]) == nil { // Otherwise it is a request to cancel a statement.
		l.history.isReplication = startup.Parameters["replication"] != ""
		l.see(connecting, nil)
	}
	requests := requests{prepared: make(map[string]string)}
	executed := 0 // the length of unsent up to its last Execute
	for !l.hasStruck() {
		// A Parse waits for its Bind or Sync, because a fault before the statement must keep it from the server too.
		if from.Buffered() == 0 && !requests.isParsed {
			if _, err := l.server.Write(unsent); err != nil {
				return
			}
			unsent, executed = unsent[:0], 0
		}
		m, err := readMessage(from)
		if err != nil || l.hasStruck() {
			return
		}
		text, err := requests.read(m)
		if err != nil {
			l.run.abort("the proxy could not read a request: %v", err)
			return
		}
		if text != "" {
			l.see(text, unsent[:executed])
		}
		if i := l.chosen(midCopy); i != nil && m[0] == typeCopyData && !l.history.isReplication {
			half, _ := (&pgproto3.CopyData{Data: m.body()[:len(m.body())/2]}).Encode(unsent)
			l.strike(i, half)
		}
		unsent = append(unsent, m...)
		if m[0] == typeExecute {
			executed = len(unsent)
		}
	}
}

// pumpReplies passes on the server's messages, until the server's side is closed.
func (l *link) pumpReplies() {
	from, to := bufio.NewReader(l.server), bufio.NewWriter(l.client)
	for isStream := false; ; {
		m, err := readMessage(from)
		if l.hasStruck() {
			_, _ = io.Copy(io.Discard, from)
			return
		}
		if err != nil {
			_ = to.Flush() // The client may have closed first.
			l.client.Close()
			return
		}
		isStream = isStream || m[0] == typeCopyBoth
		if i := l.chosen(after); i == nil || m.asksClient() {
			_, _ = to.Write(m) // pumpRequests notices a client that has closed.
		} else if m[0] == typeReady || m[0] == typeCopyBoth {
			l.strike(i, nil)
		}
		if i := l.chosen(midCopy); i != nil && isStream && m.isWALData() {
			_ = to.Flush()
			l.strike(i, nil)
		}
		if from.Buffered() == 0 {
			_ = to.Flush()
		}
	}
}
