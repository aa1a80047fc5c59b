package operator

import (
	"context"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/receipt"
)

// Receipted names the receipt of a delivery, and says whether it has sent the payload that its event has now.
type Receipted struct {
	ID          string       `json:"id"`
	Destination string       `json:"destination"`
	DeliveredAt time.Time    `json:"delivered_at"`
	Content     ContentState `json:"content"`

	recipient string
}

// ReceiptOf returns the receipt of one of the event's deliveries, or nil.
func (e EventDetail) ReceiptOf(d Delivery) *Receipted {
	i := slices.IndexFunc(e.Receipts, func(r Receipted) bool {
		return r.recipient == d.Recipient && r.DeliveredAt.Equal(d.DeliveredAt)
	})
	if i < 0 {
		return nil
	}
	return &e.Receipts[i]
}

// Caveat says why the payload beside a delivery may not be what was sent; "" if it is, or if there is no payload.
func (r Receipted) Caveat() string {
	switch r.Content {
	case ContentChanged:
		return "it had other content than this payload"
	case ContentNotRecorded, ContentOtherTransform:
		return "it may have had other content than this payload"
	}
	return ""
}

// maxComparedReceipts bounds the bodies that are rebuilt for one event.
const maxComparedReceipts = 200

// addReceipts compares the payload that is shown with the hashes of the deliveries. row may be nil. The event is worth
// showing without its receipts too, so an error only leaves them out.
func (s *Events) addReceipts(ctx context.Context, e *EventDetail, row *outbox.Event) {
	if len(e.Deliveries) == 0 {
		return
	}
	ctx, cancel := postgres.ForAdvice(ctx)
	defer cancel()
	receipts, filter := newReceipts(s.core), receipt.Filter{EventIDs: []string{e.OutboxID}, Outbox: &e.Outbox}
	page, err := receipts.List(ctx, filter, receipt.Position{}, maxComparedReceipts)
	if err == nil && row == nil && len(e.Letters) > 0 { // The last letter has supplied the payload.
		row, err = s.o.Letters.Event(ctx, e.Letters[len(e.Letters)-1].ID)
	}
	found := page.Items[:min(len(page.Items), maxComparedReceipts)]
	states := receipts.Compare(ctx, found, row)
	if err != nil || ctx.Err() != nil {
		return
	}
	for i, r := range found {
		e.Receipts = append(e.Receipts, Receipted{r.ID, r.Destination, r.DeliveredAt, states[i], r.Recipient()})
	}
}
