package e2e

import (
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// Ledger is a receiver's record of the amount of each event. A later delivery overwrites an earlier one.
type Ledger struct {
	mu      sync.Mutex
	Amounts map[string]string
}

// Book makes a receiver record its events, with a suffix that stands for a bug.
func (l *Ledger) Book(r *Receiver, bug string) {
	r.RespondWith(func(_ http.ResponseWriter, got Request) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.Amounts[got.ID()] = got.Body + bug
	})
}

func (l *Ledger) Compare(t *testing.T, b *Testbed) {
	t.Helper()
	l.mu.Lock()
	got := maps.Clone(l.Amounts)
	l.mu.Unlock()
	want := database.One[map[string]string](t, b.Database, `SELECT json_object_agg(id, payload::text) FROM outbox_events`)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the receiver's ledger (-application +receiver):\n%s", diff)
	}
}

func (b *Testbed) Now(t *testing.T) string {
	return database.One[time.Time](t, b.Database, `SELECT clock_timestamp()`).Format(time.RFC3339Nano)
}

func Down(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusServiceUnavailable) }

var PersistentRetries = "retry: { inline: { attempts: 1 }, schedule: [ 1s" + strings.Repeat(", 1s", 150) + " ] }\n" +
	"circuit_breaker: { pause: 300ms }\n"
