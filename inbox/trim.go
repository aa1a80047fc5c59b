package inbox

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
)

const trimBatch = 250

// trimSQL reads one batch of processed events in the order of arrival, and deletes the expired ones. That order needs
// no index on processed_at, because an event can't expire before it is old. The status is compared as a range, so that
// only the index of statuses has the order.
const trimSQL = `WITH batch AS (
		SELECT id, seq, processed_at, received_at, localtimestamp - make_interval(secs => $1) AS cutoff FROM %[1]s
		WHERE (status, seq) > ('PROCESSED', $2::bigint) AND status <= 'PROCESSED' ORDER BY status, seq LIMIT %[2]d),
	deleted AS (DELETE FROM %[1]s WHERE id = ANY (ARRAY(SELECT id FROM batch WHERE processed_at < cutoff))
		AND coalesce(status, '') = 'PROCESSED')
	SELECT coalesce(max(seq), 0),
		count(*) = %[2]d AND bool_or(coalesce(least(received_at, processed_at) < cutoff, true)) FROM batch`

// Trim deletes processed events that are older than Retention, and their variants, in small batches. Quarantined
// events stay. Run calls Trim every minute.
func (p *Processor) Trim(ctx context.Context) error {
	p.health.forgetQuiet()
	statement := fmt.Sprintf(trimSQL, p.table, trimBatch)
	for after, more := int64(math.MinInt64), p.o.Retention != 0; more; {
		if err := p.o.Database.QueryRow(ctx, statement, p.o.Retention.Seconds(), after).Scan(&after, &more); err != nil {
			return fmt.Errorf("trim the inbox: %w", err)
		}
	}
	next, err := newVariants(p.o.Tables).trim(ctx, p.o.Database, p.trimmedTo.Load())
	p.trimmedTo.Store(next)
	return err
}

// keepTrimming calls Trim every minute until ctx ends. It runs beside the claims, because millions of events can expire
// at once.
func (p *Processor) keepTrimming(ctx context.Context) {
	trimmed := p.o.Now()
	for backoff.Sleep(ctx, p.o.Poll) == nil {
		if now := p.o.Now(); now.Sub(trimmed) >= time.Minute {
			trimmed = now
			if err := p.Trim(ctx); err != nil && ctx.Err() == nil {
				p.o.Log.Error().Err(err).Msg("can't trim the inbox; retrying in a minute")
			}
		}
	}
}
