package replication_test

import (
	"bytes"
	"io"
	"sync/atomic"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/kit"
)

// garbler changes the kind of the first column with the text "garbled", so that the row breaks the protocol.
type garbler struct {
	io.Writer
	done *atomic.Bool
}

func (g garbler) Write(p []byte) (int, error) {
	at := bytes.Index(p, []byte("t\x00\x00\x00\x07garbled"))
	if at >= 0 && !g.done.Swap(true) {
		p = bytes.Clone(p)
		p[at] = '?'
	}
	return g.Writer.Write(p)
}

// behindGarbler returns the URL of a database behind a faulty proxy.
func behindGarbler(t *testing.T, database string, done *atomic.Bool) string {
	t.Helper()
	return kit.ProxyReplies(t, database, func(client io.Writer, server io.Reader) {
		_, _ = io.Copy(garbler{client, done}, server)
	})
}

func TestGarbledMessageEndsOnlyTheConnection(t *testing.T) {
	t.Parallel()
	b := setup(t)
	var garbled atomic.Bool
	server, err := postgres.New(postgres.Options{URL: behindGarbler(t, b.URL, &garbled)})
	if err != nil {
		t.Fatal(err)
	}
	s := b.stream(t, func(o *replication.Options) { o.Config = server.Replication() })
	await.For(t, "the stream begins", func() bool { return s.Status().State == replication.Streaming })
	id := b.Insert(t, "garbled", 1, "a")[0]
	if e := s.next(t); e.ID != id || !garbled.Load() {
		t.Errorf("got event %s, want %s; a message was garbled: %t", e.ID, id, garbled.Load())
	}
}
