package demo

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// ordersTable is the application's own table, beside the outbox.
const ordersTable = `CREATE TABLE IF NOT EXISTS orders (id uuid PRIMARY KEY, changes bigint NOT NULL,
	total_cents bigint NOT NULL)`

const (
	sessions         = 4
	ordersPerSession = 50
	rollbackShare    = 0.1
)

// order is one aggregate.
type order struct {
	id      uuid.UUID
	changes int64
}

type money struct {
	Cents    int64  `json:"cents"`
	Currency string `json:"currency"`
}

type payload struct {
	Order      uuid.UUID `json:"order"`
	Change     int64     `json:"change"` // counts the order's committed changes from 1
	Total      money     `json:"total"`
	RolledBack bool      `json:"rolled_back"`
	Note       string    `json:"note"`
}

// write changes its own set of orders in one session, until ctx ends.
func (d *demonstration) write(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, d.cfg.Database.URL)
	if err != nil {
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("connect: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx))
	orders := make([]order, ordersPerSession)
	for i := range orders {
		orders[i].id = uuid.New()
	}
	pace := time.NewTicker(time.Second * sessions / time.Duration(max(1, d.Rate)))
	defer pace.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-pace.C:
		}
		// The transaction finishes even if ctx ends meanwhile, so that the ledger knows its outcome.
		if err := d.transaction(context.WithoutCancel(ctx), conn, orders); err != nil {
			return err
		}
	}
}

// transaction changes a few orders, with an outbox row for each change.
func (d *demonstration) transaction(ctx context.Context, conn *pgx.Conn, orders []order) error {
	rollBack := rand.Float64() < rollbackShare
	if rollBack {
		// The rolled-back changes must not count.
		orders = slices.Clone(orders)
	}
	tx, err := conn.Begin(ctx)
	if err != nil {
		return fmt.Errorf("begin: %w", err)
	}
	// After the commit this has no effect.
	defer tx.Rollback(ctx)
	ids := make([]uuid.UUID, 1+rand.IntN(4))
	for i := range ids {
		ids[i] = uuid.New()
		if err := orders[rand.IntN(len(orders))].change(ctx, tx, ids[i], rollBack); err != nil {
			return err
		}
	}
	if rollBack {
		d.ledger.rolledBack(len(ids))
		return postgres.Failed("roll back", tx.Rollback(ctx))
	}
	d.ledger.committing(ids, time.Now())
	return postgres.Failed("commit", tx.Commit(ctx))
}

func (o *order) change(ctx context.Context, tx pgx.Tx, eventID uuid.UUID, rollBack bool) error {
	o.changes++
	total, kind := rand.Int64N(100_000), "order.updated"
	if o.changes == 1 {
		kind = "order.created"
	}
	_, err := tx.Exec(ctx, `INSERT INTO orders VALUES ($1, $2, $3)
		ON CONFLICT (id) DO UPDATE SET changes = $2, total_cents = $3`, o.id, o.changes, total)
	if err != nil {
		return fmt.Errorf("write order: %w", err)
	}
	body := payload{
		Order: o.id, Change: o.changes, Total: money{total, "EUR"}, RolledBack: rollBack, Note: "naïve ☕ \"quoted\"",
	}
	return postgres.Exec(ctx, tx, "write outbox row", `INSERT INTO outbox_events
		(id, aggregate_type, aggregate_id, event_type, payload, payload_version) VALUES ($1, 'order', $2, $3, $4, $5)`,
		eventID, o.id, kind, body, currentVersion)
}
