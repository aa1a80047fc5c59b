package checkpoint

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
)

// RetrierOptions configure a Retrier.
type RetrierOptions struct {
	Database postgres.Database
	Schema   string // of the relay's own tables
	Outboxes outboxtable.Set
	Log      zerolog.Logger
}

// Retrier marks the rows that a Marker could not mark, with growing waits. Several
// processes may run one at the same time.
type Retrier struct {
	o         RetrierOptions
	sql       postgres.Expander
	known     []string                // names of the outboxes; a glob's name ends with a colon
	refused   atomic.Value            // see Refused
	running   sync.Mutex              // held by RunOnce; guards the fields below
	tables    map[string]*markedTable // by outbox
	refusals  map[refusalCause]*refusals
	countedAt time.Time
}

// refusalCause groups the rows that can't be marked into one log line. One locked partition can affect thousands.
type refusalCause struct{ table, reason string }

// refusals are the rows of one cause that are not logged yet.
type refusals struct {
	rows     int
	example  string // id of the last row
	loggedAt time.Time
}

// NewRetrier returns a Retrier.
func NewRetrier(o RetrierOptions) *Retrier {
	m := &Retrier{o: o, sql: postgres.NewExpander(o.Schema), tables: make(map[string]*markedTable)}
	m.refusals = make(map[refusalCause]*refusals)
	for _, t := range o.Outboxes {
		if t.Name.IsGlob() {
			t.Outbox += ":"
		}
		m.known = append(m.known, t.Outbox)
	}
	return m
}

const (
	markBatch     = 500
	quietAttempts = 5 // A row is reported after this many attempts, which take about half a minute.

	// unknownOutboxWait is how long the unmarked table keeps the rows of an outbox that the config doesn't name. The
	// outbox may have been renamed, and another process may know it.
	unknownOutboxWait = 24 * time.Hour
)

// ofKnownOutbox is the condition of the unmarked rows that this process may retry.
const ofKnownOutbox = `(split_part(coalesce(outbox, ''), ':', 1) || CASE WHEN outbox LIKE '%:%' THEN ':' ELSE '' END
	= ANY ($1) OR since < now() - make_interval(secs => $2))`

// RunOnce retries all rows that are due. It reports whether it should be called again soon, because rows are left.
func (m *Retrier) RunOnce(ctx context.Context) (rowsLeft bool, err error) {
	m.running.Lock()
	defer m.running.Unlock()
	var due bool
	err = m.o.Database.QueryRow(ctx, m.sql(`SELECT at IS NOT NULL, coalesce(at <= now(), false) FROM (
		SELECT min(next_attempt_at) AS at FROM {schema}.unmarked WHERE `+ofKnownOutbox+`) first`),
		m.known, unknownOutboxWait.Seconds()).Scan(&rowsLeft, &due)
	for n := markBatch; due && n == markBatch && err == nil; {
		n, err = m.retry(ctx)
	}
	m.logRefusals(!rowsLeft)
	switch {
	case err != nil:
	case !rowsLeft:
		m.refused.Store([]Refused(nil))
	case due || time.Since(m.countedAt) > 10*time.Second: // Another process may retry the rows.
		err = m.countRefused(ctx)
	}
	return rowsLeft, postgres.Failed("retry marking rows as processed", err)
}

// Refused counts the rows of a table that still can't be marked after some attempts.
type Refused struct {
	Table          string
	Rows           int
	LastID, Reason string
}

// Refused returns the tables with such rows, as of the last run.
func (m *Retrier) Refused() []Refused {
	all, _ := m.refused.Load().([]Refused)
	return all
}

func (m *Retrier) countRefused(ctx context.Context) error {
	scan := func(row pgx.CollectableRow) (r Refused, err error) {
		var last dueRow
		err = row.Scan(&last.Outbox, &r.Rows, &last.Key, &r.Reason)
		table, _ := m.o.Outboxes.Of(last.Outbox)
		r.Table, r.LastID = table.Name.String(), last.id()
		return r, err
	}
	all, err := postgres.Select(ctx, m.o.Database, "count unmarked rows", scan, m.sql(`
		SELECT DISTINCT ON (outbox) coalesce(outbox, ''), count(*) OVER (PARTITION BY outbox), outbox_id, reason
		FROM {schema}.unmarked WHERE attempts > $3 AND `+ofKnownOutbox+` ORDER BY outbox, since DESC, outbox_id`),
		m.known, unknownOutboxWait.Seconds(), quietAttempts)
	if err == nil {
		m.refused.Store(all)
		m.countedAt = time.Now()
	}
	return err
}

// logRefusals logs one line for each cause, at most once a minute unless the line is the last.
func (m *Retrier) logRefusals(last bool) {
	for cause, r := range m.refusals {
		if !last && time.Since(r.loggedAt) < time.Minute {
			continue
		}
		if r.rows == 0 {
			delete(m.refusals, cause)
			continue
		}
		m.o.Log.Error().Str("table", cause.table).Int("rows", r.rows).Str("event_id", r.example).Str("reason", cause.reason).
			Msg("outbox rows can't be marked as processed; their deliveries are recorded, and marking is retried")
		*r = refusals{loggedAt: time.Now()}
	}
}

// dueRow is a row of the unmarked table.
type dueRow struct {
	Key      string // identifies the outbox row across all outboxes
	Outbox   string
	Attempts int
	reason   string // why the row still can't be marked; "" if it is marked or was deleted
}

// retry tries again to mark the rows that are due, and returns their number.
func (m *Retrier) retry(ctx context.Context) (int, error) {
	var due []*dueRow
	err := pgx.BeginFunc(ctx, m.o.Database, func(tx pgx.Tx) (err error) {
		due, err = postgres.Select(ctx, tx, "read unmarked rows", pgx.RowToAddrOfStructByPos[dueRow],
			m.sql(`SELECT outbox_id, coalesce(outbox, ''), attempts
			FROM {schema}.unmarked WHERE next_attempt_at <= now() AND `+ofKnownOutbox+`
			ORDER BY next_attempt_at LIMIT $3 FOR UPDATE SKIP LOCKED`), m.known, unknownOutboxWait.Seconds(), markBatch)
		if err != nil || len(due) == 0 {
			return err
		}
		ofOutbox := make(map[string][]*dueRow)
		for _, r := range due {
			ofOutbox[r.Outbox] = append(ofOutbox[r.Outbox], r)
		}
		for name, rows := range ofOutbox {
			if err := m.mark(ctx, tx, name, rows); err != nil {
				return fmt.Errorf("outbox %s: %w", name, err)
			}
		}
		return m.save(ctx, tx, due)
	})
	if err != nil {
		return 0, err
	}
	marked := 0
	for _, r := range due {
		switch {
		case r.reason == "":
			marked++
		case r.Attempts == quietAttempts:
			cause := refusalCause{m.tables[r.Outbox].table.Name.String(), r.reason}
			if m.refusals[cause] == nil {
				m.refusals[cause] = &refusals{}
			}
			m.refusals[cause].rows++
			m.refusals[cause].example = r.id()
		}
	}
	if marked > 0 {
		m.o.Log.Info().Int("rows", marked).Msg("retried unmarked rows; they are now marked, or were deleted")
	}
	return len(due), nil
}

// id returns the id of the outbox row: see outboxtable.Table.Key.
func (r *dueRow) id() string {
	if r.Outbox == "" {
		return r.Key
	}
	return strings.TrimPrefix(r.Key, r.Outbox+":")
}

// replacedRows finds the ids of unmarked outbox rows that were deleted, and whose id a later row has reused.
const replacedRows = `SELECT u.id FROM unnest($1::text[]) AS u (id) JOIN {table} o ON {id} = u.id::{type}
	JOIN {schema}.unmarked d ON d.outbox_id = {unmarked key} WHERE {other than d}`

// mark marks rows of one outbox, and sets the reason of those that still can't be marked.
func (m *Retrier) mark(ctx context.Context, tx pgx.Tx, name string, due []*dueRow) error {
	t := m.tables[name]
	if t == nil {
		table, ok := m.o.Outboxes.Of(name)
		if !ok {
			return nil // the outbox was removed from the configuration
		}
		t = &markedTable{table: table, schema: m.o.Schema}
		m.tables[name] = t
	}
	ids := make([]string, len(due))
	for i, r := range due {
		ids[i] = r.id()
	}
	rest, err := t.markExcept(ctx, tx, ids, replacedRows, ids)
	if t.isGone(err) {
		delete(m.tables, name)
		return nil
	}
	for _, r := range rest {
		due[slices.Index(ids, r.ID)].reason = r.Reason
	}
	return err
}

// save postpones the rows that were refused again, and deletes the other rows from the unmarked table.
func (m *Retrier) save(ctx context.Context, tx pgx.Tx, due []*dueRow) error {
	keys, reasons := make([]string, len(due)), make([]string, len(due))
	for i, r := range due {
		keys[i], reasons[i] = r.Key, r.reason
	}
	return records.In(tx, m.o.Schema).NoteMarkAttempts(ctx, keys, reasons)
}
