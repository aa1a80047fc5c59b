package inbox

import (
	"context"
	"fmt"
	"iter"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// One statement of an export reads at most exportWindow rows, however few of them match, and about exportBytes.
const exportWindow, exportBytes = 1000, 4 << 20

// Export yields the matching events with their content, in the order of their arrival. It sets neither History nor
// Variants, and leaves out events that arrive after its start. It holds no transaction while the caller has an event.
func (m *Manager) Export(ctx context.Context, f Filter) iter.Seq2[Stored, error] {
	return func(yield func(Stored, error) bool) {
		for ids, err := range m.exportBatches(ctx, f) {
			var events []Stored
			if err == nil {
				events, err = m.withContent(ctx, ids)
			}
			if err != nil {
				yield(Stored{}, err)
				return
			}
			for _, e := range events {
				if !yield(e, nil) {
					return
				}
			}
		}
	}
}

// exportBatches yields the ids of the matching events, as many at a time as have about exportBytes.
func (m *Manager) exportBatches(ctx context.Context, f Filter) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		latest, err := m.Latest(ctx)
		for err == nil && f.AfterSeq < latest {
			var window []sizedEvent
			window, f.AfterSeq, err = m.nextWindow(ctx, f, latest)
			for len(window) > 0 {
				var ids []string
				for size := int64(0); len(window) > 0 && size < exportBytes; window = window[1:] {
					ids, size = append(ids, window[0].id), size+window[0].size
				}
				if !yield(ids, nil) {
					return
				}
			}
		}
		if err != nil {
			yield(nil, err)
		}
	}
}

type sizedEvent struct {
	id   string
	size int64
}

// nextWindow returns the matching events among the next exportWindow rows, and the seq at which those rows end.
func (m *Manager) nextWindow(ctx context.Context, f Filter, latest int64) (_ []sizedEvent, end int64, err error) {
	const operation = "export inbound events"
	end, err = postgres.Get[int64](ctx, m.db, operation, fmt.Sprintf(`SELECT least(max(seq), $2::bigint)
		FROM (SELECT i.seq FROM %s ORDER BY i.seq LIMIT %d) next`,
		m.firstOfEachStatus("i.seq > $1", false, exportWindow), exportWindow), f.AfterSeq, latest)
	if err != nil {
		return nil, 0, err
	}
	f.UpToSeq, f.Newest = end, false
	where, args := m.where(f)
	// An event that commits between the two statements can make the window larger.
	from := m.firstOfEachStatus(where, false, 2*exportWindow)
	window, err := listing.Rows(ctx, m.db, operation, func(e *sizedEvent) []any { return []any{&e.id, &e.size} },
		`SELECT i.id::text, `+contentSize+` FROM `+from+` ORDER BY i.seq`, args...)
	return window, end, err
}

// withContent returns those of some events that still exist.
func (m *Manager) withContent(ctx context.Context, ids []string) ([]Stored, error) {
	type row struct {
		event   Stored
		content storedContent
	}
	fields := func(r *row) []any { return append(r.event.fields(), r.content.fields()...) }
	rows, err := listing.Rows(ctx, m.db, "export inbound events", fields, `SELECT `+storedColumns()+`, `+
		contentColumns(readablePayload)+` FROM `+m.table+` i WHERE i.id = ANY ($1::text[]::uuid[]) ORDER BY i.seq`, ids)
	if err != nil {
		return nil, err
	}
	events := make([]Stored, len(rows))
	for i, r := range rows {
		events[i] = r.event
		if err := m.setContent(ctx, &events[i], r.content); err != nil {
			return nil, err
		}
	}
	return events, nil
}
