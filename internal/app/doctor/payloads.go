package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/eventsearch"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// These limits apply to the sample of each outbox.
const (
	sampledPayloads = 100
	payloadsAtOnce  = 10
	sampleTime      = 5 * time.Second
)

// checkEncoding warns of payloads that are encoded twice. It looks only at the latest events, so that the warning ends
// after the application is repaired.
func (e *examination) checkEncoding(ctx context.Context) {
	for _, of := range wiring.Outboxes(e.cfg) {
		table, id := e.findEncodedTwice(ctx, of)
		if id != "" {
			detail := fmt.Sprintf("column %q of %s is encoded twice in event %.100q, so receivers, filters and transforms "+
				"get a string without fields", table.Columns.Payload, table.Name, id)
			e.pass("payload", detail, outbox.EncodedTwiceHint)
		}
	}
}

// findEncodedTwice returns the table and the id of such an event, or "". It ignores errors, because other checks report
// a table that can't be read.
func (e *examination) findEncodedTwice(ctx context.Context, of outboxtable.Table) (_ outboxtable.Table, id string) {
	ctx, cancel := context.WithTimeout(ctx, sampleTime)
	defer cancel()
	outboxes := outboxtable.Set{of}
	searcher := eventsearch.New(eventsearch.Options{
		Database: e.db.Pool, Schema: e.cfg.Database.Schema, Outboxes: outboxes,
	})
	latest, _ := searcher.Search(ctx, eventsearch.Query{}, sampledPayloads, sampleTime/2)
	ids := make(map[string][]string) // by outbox; a pattern has one for each table
	for _, row := range latest.Rows {
		ids[row.Outbox] = append(ids[row.Outbox], row.OutboxID)
	}
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		table, _ := outboxes.Of(name)
		for some := range slices.Chunk(ids[name], payloadsAtOnce) {
			events, _ := table.Read(ctx, e.db.Pool, some)
			for _, event := range events {
				if outbox.IsEncodedTwice(event.Payload) {
					return table, event.ID
				}
			}
		}
	}
	return of, ""
}
