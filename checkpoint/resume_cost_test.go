package checkpoint_test

import (
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/checkpoint"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// A backlog appears all at once, so the statistics of its table are usually from a time without it.
func TestResumeCostDoesNotGrowWithTheBacklog(t *testing.T) {
	t.Parallel()
	const fill = `INSERT INTO cdc_relay.backlog (slot_name, seq, outbox_id)
		SELECT $1, n, n FROM generate_series(1, 10000) n`
	for name, earlier := range map[string][]string{
		"never analyzed":    {},
		"of another slot":   {`ANALYZE cdc_relay.backlog`, `DELETE FROM cdc_relay.backlog`},
		"analyzed as empty": {`DELETE FROM cdc_relay.backlog`, `ANALYZE cdc_relay.backlog`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i := installed.New(t)
			i.Exec(t, `ALTER TABLE cdc_relay.backlog SET (autovacuum_enabled = false)`)
			i.Exec(t, fill, "earlier")
			for _, statement := range earlier {
				i.Exec(t, statement)
			}
			i.Exec(t, fill, "")
			i.Exec(t, `INSERT INTO cdc_relay.slot_state (slot_name, base_lsn, until_lsn) VALUES ($1, '0/5', '0/30')`, i.Name)
			const events = 100
			for kind, lsn := range map[string]outbox.LSN{"the backlog": 5, "the stream": 6} {
				blocks := i.BlocksRead(t, func(tx pgx.Tx) {
					in, out := make(chan outbox.Item, events), make(chan outbox.Item, events)
					for n := range events {
						in <- outbox.Item{Event: &outbox.Event{ID: fmt.Sprint(n), Position: outbox.Position{Commit: lsn}}}
					}
					close(in)
					resume := checkpoint.NewResume(checkpoint.ResumeOptions{
						Database: tx, Schema: installed.Schema, Slot: i.Name, In: in, Out: out, Batch: events, Log: zerolog.Nop(),
					})
					resume.CheckUntil(0x40)
					if err := resume.Run(t.Context()); err != nil {
						t.Fatal(err)
					}
				})
				if blocks > 20*events {
					t.Errorf("the lookup of %d events of %s reads %d blocks", events, kind, blocks)
				}
			}
		})
	}
}
