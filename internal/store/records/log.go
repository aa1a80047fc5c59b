package records

import (
	"bytes"
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// DeliveryLog is the Recorder of delivered events. It belongs to one goroutine.
type DeliveryLog struct {
	KeepsResponses bool

	ring    Ring
	system  func() int32
	rows    binaryRows // one batch; the buffer is reused
	targets storedTargets

	segment  string // of the last batch
	target   string // the table for that segment
	chosenAt time.Time
}

// targetLifetime is how long a trigger or a publication that a user adds to the log can miss rows. A lookup for each
// batch would cost a busy relay a further statement in each transaction.
const targetLifetime = time.Second

// NewDeliveryLog returns the writer of a delivery log. system returns the number of the server that is streamed from.
func NewDeliveryLog(ring Ring, system func() int32) *DeliveryLog {
	return &DeliveryLog{ring: ring, system: system}
}

const copyDeliveries = ` (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts, status_code, latency_ms,
	replay_id, system_id, outbox, destination_id, stamp, id_prefix, event_type, aggregate_type, aggregate_id, tenant,
	earlier_statuses, duration_ms, response, target_id, body_sha256) FROM STDIN (FORMAT binary)`

// Record writes a row for each delivery that was made. COPY costs the server, and everything that decodes its WAL, less
// than INSERT: rows are written a page at a time. pgx's CopyFrom would allocate for each value of each row.
func (l *DeliveryLog) Record(ctx context.Context, tx pgx.Tx, batch []outbox.Outcome) error {
	l.rows.begin()
	current := l.system()
	var last *outbox.Outcome
	for i := range batch {
		o := &batch[i]
		if o.Result != outbox.Delivered || o.Destination == outbox.InboxQueue {
			continue
		}
		l.add(o, current)
		l.targets.need(o.Receipt.Target, o.DoneAt)
		last = o
	}
	if last == nil {
		return nil
	}
	l.rows.end()
	if err := l.targets.store(ctx, tx, l.ring.Schema); err != nil {
		return err
	}
	segment := l.ring.SegmentAt(last.DoneAt)
	if segment != l.segment || last.DoneAt.Sub(l.chosenAt) >= targetLifetime {
		target, err := l.ring.Target(ctx, tx, segment)
		if err != nil {
			return err
		}
		l.segment, l.target, l.chosenAt = segment, target, last.DoneAt
	}
	defer postgres.Watch(ctx, tx.Conn().PgConn())()
	_, err := tx.Conn().PgConn().CopyFrom(ctx, bytes.NewReader(l.rows), "COPY "+l.target+copyDeliveries)
	if err != nil {
		l.segment = "" // The table may be gone, or no longer be allowed.
	}
	return postgres.Failed("write delivery log", err)
}

func (l *DeliveryLog) add(o *outbox.Outcome, current int32) {
	// A body may have the commit time, so outboxtable.CommittedAt must give it back to the microsecond.
	latency := o.DoneAt.Truncate(time.Microsecond).Sub(o.Event.CommitTime.Truncate(time.Microsecond))
	r := &l.rows
	r.row(23)
	r.text(o.Event.ID)
	r.text(o.Destination)
	r.int8(int64(o.Event.Position.Commit)) // A pg_lsn has the binary form of an int8.
	r.int8(int64(o.Event.Position.Index))
	r.timestamptz(o.DoneAt)
	r.int4(int32(o.Tries))
	r.int4(int32(o.Status))
	r.float8(float64(latency.Microseconds()) / 1000)
	r.textOrNull(o.ReplayID)
	r.int4(o.Event.SystemOr(current))
	r.textOrNull(o.Event.Outbox)
	r.text(o.DestinationID)
	r.textOrNull(o.Event.Written.Stamp)
	r.textOrNull(o.Event.IDPrefix)
	l.addReceipt(o)
}

// maxResponseBytes is how much of a response an entry has.
const maxResponseBytes = 256

func (l *DeliveryLog) addReceipt(o *outbox.Outcome) {
	r, e := &l.rows, o.Event
	r.textOrNull(e.EventType)
	r.textOrNull(e.AggregateType)
	if e.HasAggregate {
		r.text(e.AggregateID)
	} else {
		r.null()
	}
	r.textOrNull(e.Tenant)
	r.int2sOrNull(o.EarlierStatuses())
	var last outbox.Attempt
	if n := len(o.Attempts); n > 0 {
		last = o.Attempts[n-1]
	}
	r.float4(float32(last.Duration.Microseconds()) / 1000)
	if l.KeepsResponses { // The column has bytes, because the database's encoding may lack a receiver's characters.
		r.textOrNull(strings.ToValidUTF8(last.Answer[:min(len(last.Answer), maxResponseBytes)], ""))
	} else {
		r.null()
	}
	if o.Receipt.Target == nil {
		r.null()
		r.null()
		return
	}
	r.int8(o.Receipt.Target.ID)
	r.bytea(o.Receipt.BodySHA256[:])
}

// EraseResponses removes the responses from the entries d that meet a condition. Their hashes stay.
func (w Writer) EraseResponses(ctx context.Context, condition string, args pgx.NamedArgs) error {
	return w.exec(ctx, "erase responses in the delivery log",
		`UPDATE {schema}.deliveries d SET response = NULL WHERE d.response IS NOT NULL AND `+condition, args)
}
