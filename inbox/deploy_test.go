package inbox

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

func TestOrderSurvivesABadDeploy(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	for _, fault := range []string{"401", "404", "302", "500", "no function", "new process each time"} {
		w.Exec(t, `DELETE FROM webhook_inbox`)
		service := newFlakyService(t, w, fault, "")
		switch fault {
		case "no function":
			w.o.Handler = SQLHandler{Function: pgx.Identifier{"public", "apply"}, Tables: w.tables}
		case "new process each time":
			service.set(t, "401")
		}
		w.fill(t, 6, Pending, "(n % 3)::text")
		events, err := NewManager(w.pool, w.tables).List(t.Context(), Filter{}, 3)
		if err != nil {
			t.Fatal(err)
		}
		p := w.processor(t)
		for range 5 {
			for _, e := range events {
				if fault == "new process each time" {
					p = w.processor(t)
				}
				if _, err := p.ProcessEvent(t.Context(), e.ID); err != nil {
					t.Fatal(err)
				}
			}
			w.advance(5 * time.Minute)
		}
		backlog, err := NewManager(w.pool, w.tables).Backlog(t.Context(), "hub", 0, w.o.Now())
		if n := w.count(t, `status = 'PENDING'`); n != 6 || err != nil || backlog.DownSince.IsZero() {
			t.Errorf("%s: %d of 6 events are pending; backlog %+v, %v", fault, n, backlog, err)
		}
		service.set(t, works)
		if fault == "no function" {
			w.Exec(t, `CREATE FUNCTION apply(webhook_inbox) RETURNS text LANGUAGE sql AS 'SELECT NULL'`)
		}
		sweep(t, p)
		wantRow(t, w.Database, `SELECT count(*) FROM webhook_inbox a JOIN webhook_inbox b USING (entity_key)
			WHERE a.seq < b.seq AND a.processed_at < b.processed_at`, "3")
	}
}

func TestFailuresThatShowNoOutageEndInQuarantine(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	for name, c := range map[string]struct {
		entity  string
		unalike bool
		others  Verdict // The handler gives this verdict on other events meanwhile.
	}{
		"two entities":        {entity: "(n % 2)::text"},
		"different errors":    {entity: "NULL", unalike: true},
		"others are applied":  {entity: "NULL", others: Applied},
		"others are rejected": {entity: "NULL", others: Rejected},
		"others are deferred": {entity: "NULL", others: TooEarly},
	} {
		w.Exec(t, `DELETE FROM webhook_inbox`)
		w.fill(t, 4, Pending, c.entity)
		w.o.Handler = handler(func(_ context.Context, _ pgx.Tx, e Event) (Answer, error) {
			switch {
			case e.Type == "good":
				return Answer{Verdict: c.others}, nil
			case c.unalike:
				return Answer{}, errors.New(e.ID)
			}
			return Answer{}, errors.New("crashed")
		})
		p := w.processor(t)
		for n := range 5 {
			sweep(t, p)
			if c.others != "" {
				w.advance(time.Millisecond)
				w.store(t, fmt.Sprint(n), "good", "", `{}`)
				sweep(t, p)
			}
			w.advance(time.Minute)
		}
		if n := w.count(t, `status = 'QUARANTINED'`); n != 4 {
			t.Errorf("%s: %d of 4 events are quarantined", name, n)
		}
	}
}
