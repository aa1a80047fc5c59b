package operator

import (
	"context"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/eventsearch"
)

// People shorten a UUID to its beginning, as they do with a commit. Each FullID returns the one id that begins with a
// text, or else the text itself. A caller tries the text first, because it may be a whole id of another kind.

const minShortID = 8

// FullID returns the id of a replay, a recovery or a retry.
func (s *Replays) FullID(ctx context.Context, text string) (string, error) {
	return fullID(text, func(from, to string) ([]string, error) {
		return postgres.Select(ctx, s.o.Pool, "look for a replay", pgx.RowTo[string], s.o.Provision.Expand(`SELECT id FROM
			(SELECT id FROM {schema}.replays UNION SELECT id FROM {schema}.retries) j
			WHERE length(id) = 36 AND id COLLATE "C" BETWEEN $1 AND $2 LIMIT 2`), from, to)
	})
}

// FullID returns the id of a row of an outbox.
func (s *Events) FullID(ctx context.Context, text string) (string, error) {
	return fullID(text, func(from, to string) (ids []string, _ error) {
		if len(s.o.Outboxes) == 0 {
			return nil, nil
		}
		found, err := s.searcher.Search(ctx, eventsearch.Query{IDsBetween: [2]string{from, to}}, 2, lookupBudget)
		for _, row := range found.Rows {
			ids = append(ids, row.OutboxID)
		}
		return slices.Compact(ids), err
	})
}

// FullID returns the id of an inbound event.
func (s *Inbound) FullID(ctx context.Context, text string) (string, error) {
	return fullID(text, func(from, to string) ([]string, error) {
		return postgres.Select(ctx, s.o.Pool, "look for an inbound event", pgx.RowTo[string], `SELECT id::text FROM `+
			s.o.InboxTable.Sanitize()+` WHERE id BETWEEN $1::text::uuid AND $2::text::uuid LIMIT 2`, from, to)
	})
}

func fullID(text string, between func(from, to string) ([]string, error)) (string, error) {
	prefix := strings.ToLower(strings.TrimRight(strings.TrimSpace(text), ".…"))
	first, last := uuid.Nil.String(), uuid.Max.String()
	if len(prefix) < minShortID || len(prefix) >= len(first) || uuid.Validate(prefix+first[len(prefix):]) != nil {
		return text, nil
	}
	ids, err := between(prefix+first[len(prefix):], prefix+last[len(prefix):])
	switch {
	case err != nil || len(ids) == 0:
		return text, err
	case len(ids) > 1:
		return text, Invalidf("several ids begin with %s, such as %s and %s", prefix, ids[0], ids[1])
	}
	return ids[0], nil
}
