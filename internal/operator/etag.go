package operator

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// ErrChanged is returned by an action whose caller hasn't seen the destination as it is now.
var ErrChanged = errors.New("the endpoint has changed since you loaded it; load it again, and repeat your change")

// Tagger makes the entity tags of dynamic destinations, for the header ETag. A tag covers hidden values, so it is
// signed with the key that all processes share: its reader can't test a guess of them.
type Tagger struct{ key []byte }

// Tagger returns the Tagger of the installation.
func (s *Destinations) Tagger(ctx context.Context) (Tagger, error) {
	key, err := s.SessionKey(ctx)
	return Tagger{key}, err
}

// Tag returns a tag with its quotes; "" for a static destination, which has no digest.
func (t Tagger) Tag(d destination.Digest) string {
	if d == (destination.Digest{}) {
		return ""
	}
	mac := hmac.New(sha256.New, t.key)
	mac.Write([]byte("etag\x00"))
	mac.Write(d[:])
	return `"` + hex.EncodeToString(mac.Sum(nil)[:16]) + `"`
}

type ifMatchKey struct{}

// WithIfMatch returns a context in which a destination is changed or removed only if it has one of the tags in the
// values of an If-Match header. Without values it returns ctx. An empty value matches nothing.
func WithIfMatch(ctx context.Context, values []string) context.Context {
	if len(values) == 0 {
		return ctx
	}
	var tags []string
	for tag := range strings.SplitSeq(strings.Join(values, ","), ",") {
		// A proxy that compresses a response marks its tag as weak.
		tags = append(tags, strings.TrimPrefix(strings.TrimSpace(tag), "W/"))
	}
	return context.WithValue(ctx, ifMatchKey{}, tags)
}

// Precondition returns the check of WithIfMatch, for a row that the caller has locked.
func (s *Destinations) Precondition(ctx context.Context) (func(destination.Row) error, error) {
	tags, isConditional := ctx.Value(ifMatchKey{}).([]string)
	if !isConditional || slices.Contains(tags, "*") {
		return func(destination.Row) error { return nil }, nil
	}
	tagger, err := s.Tagger(ctx)
	return func(r destination.Row) error {
		if !slices.Contains(tags, tagger.Tag(s.o.Rows.Digest(r))) {
			return ErrChanged
		}
		return nil
	}, err
}
