package tail

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// updateCheck warns once if the application changes rows after it has inserted them: the stream has only the inserted
// version. It belongs to one goroutine.
type updateCheck struct {
	pool     *postgres.Pool
	outboxes outboxtable.Set
	warn     func(texts ...string) // nil after the warning
	next     time.Time             // earlier events are skipped, so that comparing takes at most a tenth of the time
}

// compare compares an event with its row. A row that can't be read is no reason to warn.
func (c *updateCheck) compare(ctx context.Context, e *outbox.Event) {
	began := time.Now()
	if c.warn == nil || began.Before(c.next) || e.Origin == outbox.FromInbox {
		return
	}
	table, isRow := c.outboxes.Of(e.Outbox)
	if !isRow {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	rows, _ := table.Read(ctx, c.pool, []string{e.ID})
	c.next = began.Add(10 * time.Since(began))
	if len(rows) != 1 {
		return
	}
	if part := changedPart(e, rows[0]); part != "" {
		c.warn(fmt.Sprintf("warning: the %s of event %s changed after its INSERT; destinations receive the inserted version",
			part, e.ID), "hint: write each event with one INSERT")
		c.warn = nil
	}
}

// changedPart returns the first part in which two versions of an event differ, or "".
func changedPart(a, b *outbox.Event) string {
	switch {
	case !bytes.Equal(a.Payload, b.Payload):
		return "payload"
	case !bytes.Equal(a.Headers, b.Headers):
		return "headers"
	case a.EventType != b.EventType:
		return "type"
	case a.AggregateType != b.AggregateType, a.AggregateID != b.AggregateID:
		return "aggregate"
	case a.Tenant != b.Tenant:
		return "tenant"
	}
	return ""
}
