package operator

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/cdc-relay/cdc-relay/dispatcher/convert"
	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/receipt"
)

// A receipt has only the hash of its body. The relay builds the body again, from a copy of the event and the receipt's
// target, and shows it only if the hash fits. So it doesn't matter which copy it takes, or who has changed it.

// ContentState says whether the body of a receipt can be shown.
type ContentState string

// The states of a body.
const (
	ContentSent           ContentState = "sent"            // A copy of the event gives the body that was sent.
	ContentChanged        ContentState = "changed"         // There are copies, but each gives another body.
	ContentGone           ContentState = "gone"            // Each copy is deleted or erased.
	ContentNotRecorded    ContentState = "not_recorded"    // The entry is older than receipts.
	ContentOtherTransform ContentState = "other_transform" // The config no longer has the transform that made the body.
)

// Content is the body of a receipt. Only the State is set unless it is ContentSent.
type Content struct {
	State ContentState
	Body  []byte
	Event *outbox.Event // that gives Body; in the destination's payload version
	// Written is the payload before its conversion.
	Written []byte

	version convert.Pin
	encoder *message.Encoder
	isBatch bool
}

// BodyWith returns the body that the event would have had with another payload.
func (c Content) BodyWith(ctx context.Context, payload []byte) ([]byte, error) {
	e := *c.Event
	e.Payload = payload
	if c.isBatch {
		return c.encoder.Item(ctx, &e)
	}
	content, err := c.encoder.Content(ctx, &e, "")
	return content.Body, err
}

// Contents returns the body of each receipt. All payloads are in memory together.
func (s *Receipts) Contents(ctx context.Context, all []*receipt.Receipt) ([]Content, error) {
	contents := s.prepareContents(all)
	rows, err := s.Rows(ctx, all)
	if err != nil {
		return nil, err
	}
	var missing []string
	for i, r := range all {
		contents[i].try(ctx, r, rows[i])
		if contents[i].isSought() {
			missing = append(missing, r.OutboxID)
		}
	}
	if len(missing) == 0 {
		return contents, ctx.Err()
	}
	// A letter has the content from before a correction, and outlives the row.
	letters, err := s.o.Letters.Contents(ctx, missing)
	for i, r := range all {
		for _, letter := range letters {
			if r.IsAbout(letter) {
				contents[i].try(ctx, r, letter)
			}
		}
	}
	return contents, cmp.Or(err, ctx.Err()) // A transform that was interrupted says nothing about the content.
}

// Compare says for each receipt of an event whether a copy of that event, which may be nil, is what was sent.
func (s *Receipts) Compare(ctx context.Context, all []*receipt.Receipt, stored *outbox.Event) []ContentState {
	states := make([]ContentState, len(all))
	for i, c := range s.prepareContents(all) {
		c.try(ctx, all[i], stored)
		states[i] = c.State
	}
	return states
}

// Wants reports whether the rules of a destination select an event. An expression that fails doesn't.
func (s *Destinations) Wants(ctx context.Context, name string, e *outbox.Event) (bool, error) {
	rules, err := s.o.Rules(ctx, name)
	if err != nil {
		return false, err
	}
	matcher, err := match.New(rules)
	if err != nil {
		return false, err
	}
	matches, _ := matcher.Matches(e)
	return matches, nil
}

// prepareContents returns the contents of receipts for which no copy has been tried yet.
func (s *Receipts) prepareContents(all []*receipt.Receipt) []Content {
	contents, byTarget := make([]Content, len(all)), make(map[*outbox.Target]Content)
	for i, r := range all {
		if _, isPrepared := byTarget[r.Target]; !isPrepared {
			byTarget[r.Target] = s.prepareContent(r.Target)
		}
		contents[i] = byTarget[r.Target]
	}
	return contents
}

func (s *Receipts) prepareContent(t *outbox.Target) Content {
	if t == nil {
		return Content{State: ContentNotRecorded}
	}
	programs := append(s.o.Transforms(), t.Transform)
	i := slices.IndexFunc(programs, func(p string) bool { return outbox.TransformSHA256(p) == t.TransformSHA256 })
	if i < 0 {
		return Content{State: ContentOtherTransform}
	}
	encoder, err := message.NewEncoder(message.ContentOptions{
		Shape: message.Shape(t.Body), Source: t.Source, Listed: t.IsBatch, Transform: programs[i], Limited: t.Transform != "",
	})
	if err != nil {
		return Content{State: ContentOtherTransform}
	}
	version, err := convert.ParseStored(t.PayloadVersion, t.Conversions)
	if err != nil {
		return Content{State: ContentOtherTransform}
	}
	return Content{State: ContentGone, version: version, encoder: encoder, isBatch: t.IsBatch}
}

func (c *Content) isSought() bool { return c.State == ContentGone || c.State == ContentChanged }

// try takes a copy of the event, which may be nil, if it gives the body that was sent.
func (c *Content) try(ctx context.Context, r *receipt.Receipt, stored *outbox.Event) {
	if stored == nil || !c.isSought() {
		return
	}
	var body []byte
	var err error
	c.Event, err = c.version.In(r.Event(stored))
	if err == nil {
		body, err = c.BodyWith(ctx, c.Event.Payload)
	}
	if sum := sha256.Sum256(body); err != nil || hex.EncodeToString(sum[:]) != r.BodySHA256 {
		c.State, c.Event = ContentChanged, nil
		return
	}
	c.State, c.Body, c.Written = ContentSent, body, stored.Payload
}
