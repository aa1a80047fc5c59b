package redacted

import (
	"bytes"
	"context"

	"github.com/cdc-relay/cdc-relay/internal/lib/redact"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/store/receipt"
)

// A hash lets its reader confirm a guess of a hidden field. So a receipt keeps its hash only if nothing is redacted, or
// if its body is known and has nothing to hide. A response can be redacted only together with its body.

// Receipts reads receipts for one caller.
type Receipts struct {
	Reader
	// mayTest is true for a caller who may send a test event. Its body shows what the transform of a static destination
	// adds, such as a key from the config.
	mayTest bool
}

// Receipts returns the receipts as a caller sees them.
func (r Reader) Receipts(mayTest bool) Receipts { return Receipts{r, mayTest} }

// List returns a page of receipts without their bodies.
func (r Receipts) List(
	ctx context.Context, f receipt.Filter, after receipt.Position, limit int,
) (receipt.Page, error) {
	page, err := r.ops.Receipts.List(ctx, f, after, limit)
	for i, item := range page.Items {
		page.Items[i] = r.show(ctx, item, operator.Content{}).Receipt
	}
	return page, err
}

// Get returns a receipt with its body.
func (r Receipts) Get(ctx context.Context, id string) (operator.ShownReceipt, error) {
	found, err := r.ops.Receipts.Get(ctx, id)
	if err != nil {
		return operator.ShownReceipt{}, err
	}
	contents, err := r.ops.Receipts.Contents(ctx, []*receipt.Receipt{found})
	if err != nil {
		return operator.ShownReceipt{}, err
	}
	return r.show(ctx, found, contents[0]), nil
}

// Export returns the description of an export.
func (r Receipts) Export(f receipt.Filter, withBodies bool) operator.ReceiptExport {
	return operator.ReceiptExport{Filter: f, WithBodies: withBodies, Show: r.show}
}

// show changes the receipt.
func (r Receipts) show(ctx context.Context, of *receipt.Receipt, c operator.Content) operator.ShownReceipt {
	shown := operator.ShowReceipt(ctx, of, c)
	hasTransform := of.Target != nil && of.Target.TransformSHA256 != ""
	hidesProgram := hasTransform && of.Target.Transform == "" && !r.mayTest
	if hidesProgram { // A response may quote the body.
		of.Response = hiddenUnlessEmpty(of.Response)
	}
	if c.State != operator.ContentSent {
		if r.Redacts() {
			of.BodySHA256, of.Response = hiddenUnlessEmpty(of.BodySHA256), hiddenUnlessEmpty(of.Response)
		}
		return shown
	}
	payload := c.Event.Payload
	hidesFields := r.hidesIn(payload) || r.hidesIn(c.Written)
	if hidesFields || hidesProgram {
		of.BodySHA256, shown.Body, shown.Base64, shown.Redacted = redact.Hidden, nil, false, true
	}
	// A transform or a conversion can put a hidden value anywhere, and in any form.
	if hidesFields && (hasTransform || !bytes.Equal(payload, c.Written)) {
		of.Response = hiddenUnlessEmpty(of.Response)
		return shown
	}
	secrets := append(r.redact.Secrets(payload), r.redact.Secrets(c.Event.Headers)...)
	of.Response = r.redact.ReadMessage(of.Response, secrets)
	if !hidesFields {
		return shown
	}
	read := r.redact.Read(payload, 0)
	if !read.JSON { // Its values can't be found, neither here nor in the response.
		of.Response = hiddenUnlessEmpty(of.Response)
		return shown
	}
	body, _ := c.BodyWith(ctx, []byte(read.Text)) // Only a transform can fail.
	shown.SetBody(body)
	return shown
}

func (r Receipts) hidesIn(payload []byte) bool {
	return r.Redacts() && r.redact.Read(payload, 0) != new(redact.Redactor).Read(payload, 0)
}

func hiddenUnlessEmpty(text string) string {
	if text == "" {
		return ""
	}
	return redact.Hidden
}
