package replay

import (
	"context"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
)

// unstreamedQueue has the unstreamed deliveries of a replay from the WAL. These deliveries are read from the table,
// and sent between the events of the WAL, so that one cursor serves both sources.
type unstreamedQueue struct {
	run   *run
	group identity.Group
	batch []delivery // empty at the end
}

// openUnstreamed returns the queue from the job's cursor on.
func (r *run) openUnstreamed(ctx context.Context) (*unstreamedQueue, error) {
	q := &unstreamedQueue{run: r}
	if !r.store.o.DeliveryLog {
		return q, nil
	}
	groups, err := r.store.groups(ctx, r.job.system, Filter{})
	if err != nil {
		return nil, err
	}
	q.group = groups[0]
	return q, q.read(ctx, cursor{system: r.job.system, lsn: r.job.cursor.lsn, index: r.job.cursor.index})
}

func (q *unstreamedQueue) read(ctx context.Context, after cursor) (err error) {
	q.batch, err = q.run.store.nextDeliveries(ctx, q.run.job, q.group, after)
	return err
}

// sendBefore sends the deliveries that precede an LSN.
func (q *unstreamedQueue) sendBefore(ctx context.Context, lsn outbox.LSN) error {
	for len(q.batch) > 0 {
		due := q.batch
		if n := slices.IndexFunc(due, func(d delivery) bool { return d.at.lsn >= lsn }); n >= 0 {
			q.batch = due[n:]
			return q.run.sendDeliveries(ctx, due[:n])
		}
		if err := q.run.sendDeliveries(ctx, due); err != nil {
			return err
		}
		if err := q.read(ctx, due[len(due)-1].at); err != nil {
			return err
		}
	}
	return nil
}
