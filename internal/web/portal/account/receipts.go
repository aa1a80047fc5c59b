package account

import (
	"context"
	"iter"
	"slices"
	"unicode/utf8"

	"github.com/cdc-relay/cdc-relay/internal/lib/export"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/deliverylog"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/receipt"
)

// Sent says what an endpoint has received. The row of a delivered event may have been changed since, to content that is
// not meant for the customer. So the portal shows only what has the hash of a receipt.
type Sent struct {
	Content         operator.ContentState `json:"content,omitempty"`
	Address         string                `json:"address,omitempty"`
	BodySHA256      string                `json:"body_sha256,omitempty"`
	Response        string                `json:"response,omitempty"`
	EarlierStatuses []int16               `json:"earlier_statuses,omitempty"`
	InBatch         bool                  `json:"in_batch,omitempty"` // The body is the event's item.
	Body            *string               `json:"body,omitempty"`
	BodyBase64      bool                  `json:"body_base64,omitempty"`
	BodyTruncated   bool                  `json:"body_truncated,omitempty"`
}

// addSent describes the latest request that has delivered an event.
func (a Account) addSent(ctx context.Context, d *DeliveryDetail, endpoint string, e *deliverylog.Entry) error {
	r, err := a.latestReceipt(ctx, endpoint, e)
	if err != nil || r == nil {
		d.Content = operator.ContentNotRecorded
		return err
	}
	contents, err := a.o.Operator.Receipts.Contents(ctx, []*receipt.Receipt{r})
	if err != nil {
		return err
	}
	c := contents[0]
	d.Sent = Sent{
		Content: c.State, Address: r.Address, BodySHA256: r.BodySHA256, InBatch: r.InBatch, Response: r.Response,
		EarlierStatuses: r.EarlierStatuses,
	}
	if c.State != operator.ContentSent {
		return nil
	}
	d.BodyBase64 = !utf8.Valid(c.Body)
	d.Body, d.BodyTruncated = beginningOf(c.Body, d.BodyBase64)
	if r.Target.TransformSHA256 == "" { // Only then does the body have the whole payload.
		d.setPayload(c.Event)
	}
	return nil
}

// checkRepeat refuses to send a row again if the endpoint has neither received its content, nor would receive it now.
// For example, an operator may have corrected the row's type to an internal one.
func (a Account) checkRepeat(ctx context.Context, to destination.Row, e *deliverylog.Entry, row *outbox.Event) error {
	r, err := a.latestReceipt(ctx, to.ID, e)
	if err != nil {
		return err
	}
	receipts := a.o.Operator.Receipts
	if r != nil && r.EventType == row.EventType &&
		receipts.Compare(ctx, []*receipt.Receipt{r}, row)[0] == operator.ContentSent {
		return nil
	}
	isDue, err := a.o.Operator.Destinations.Wants(ctx, to.Name, row)
	if err == nil && !isDue {
		return StateError("the event may have changed, and this endpoint doesn't subscribe to it as it is now")
	}
	return err
}

// latestReceipt returns nil if the log has no entry of a delivery.
func (a Account) latestReceipt(ctx context.Context, endpoint string, e *deliverylog.Entry) (*receipt.Receipt, error) {
	receipts, filter := a.o.Operator.Receipts, receipt.Filter{DestinationID: endpoint}
	var at receipt.Position
	if err := at.Set(e.DeliveryID()); err != nil {
		return nil, err
	}
	found, err := receipts.At(ctx, at, filter)
	if err == nil && len(found) == 0 { // A recovery logs the event of a dead letter at a new position.
		filter.EventIDs, filter.Outbox = []string{e.OutboxID}, &e.Outbox
		var page receipt.Page
		page, err = receipts.List(ctx, filter, receipt.Position{}, pageSize)
		found = slices.DeleteFunc(page.Items, func(r *receipt.Receipt) bool {
			return r.ReplayID == "" || r.ReplayID != e.ReplayID
		})
	}
	if err != nil || len(found) == 0 {
		return nil, err
	}
	return found[0], nil
}

// Export is an export of an endpoint's receipts that has not begun.
type Export struct {
	Columns []export.Column[operator.ShownReceipt]
	// Parts uses the database only between two parts.
	Parts func(context.Context) iter.Seq2[[]operator.ShownReceipt, error]
	// LacksOlder means that the filter may leave out deliveries from before receipts.
	LacksOlder bool
}

// internalColumns have the operator's own names.
var internalColumns = []string{"destination", "tenant"}

// Export returns the export of the receipts of an endpoint. The filter's times are those of the deliveries.
func (a Account) Export(ctx context.Context, endpoint string, f Filter, withBodies bool) (x Export, err error) {
	q, err := a.checkedQuery(ctx, endpoint, f)
	if err != nil {
		return x, err
	}
	all := operator.ReceiptExport{
		Filter: receipt.Filter{
			DestinationID: endpoint, EventType: q.EventType, Outbox: q.Outbox, Since: q.Since, Until: q.Until,
		},
		WithBodies: withBodies, Show: operator.ShowReceipt,
	}
	if q.EventID != "" {
		all.Filter.EventIDs = []string{q.EventID}
	}
	if q.AggregateID != "" {
		all.Filter.AggregateIDs = []string{q.AggregateID}
	}
	receipts := a.o.Operator.Receipts
	x.Columns = slices.DeleteFunc(all.Columns(), func(c export.Column[operator.ShownReceipt]) bool {
		return slices.Contains(internalColumns, c.Name)
	})
	x.Parts = func(ctx context.Context) iter.Seq2[[]operator.ShownReceipt, error] { return receipts.Export(ctx, all) }
	if all.Filter.NeedsReceipts() {
		x.LacksOlder, err = receipts.HasOlderEntries(ctx)
	}
	return x, err
}
