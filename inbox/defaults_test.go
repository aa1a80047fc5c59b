package inbox

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
)

func TestOptionsThatAreLeftOutHaveDefaults(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Tables.Schema, w.o.Schedule, w.o.Defer = "", nil, Deferral{}
	w.Exec(t, `DROP SCHEMA cdc_relay CASCADE`)
	if err := Migrate(t.Context(), w.pool, w.o.Tables); err != nil {
		t.Error(err)
	}
	w.o.Handler = handler(func(_ context.Context, _ pgx.Tx, e Event) (Answer, error) {
		w.advance(time.Millisecond)
		if e.EventID == "early" {
			return Answer{Verdict: TooEarly}, nil
		}
		return Answer{}, errors.New("crashed")
	})
	w.store(t, "early", "x", "", `{}`)
	w.store(t, "fails", "x", "", `{}`)
	for _, want := range []string{"PENDING 1", "PENDING 2", "PENDING 3", "QUARANTINED 4"} {
		sweep(t, w.processor(t))
		w.wantEvents(t, "true", "DEFERRED 0, "+want)
		w.advance(time.Hour)
	}
	wantRow(t, w.Database, `SELECT count(*) FROM cdc_relay.entity_states`, "0")
}
