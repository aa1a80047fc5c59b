package webhook

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/property"
)

func TestValuesFillOnlyTheirPlaceholders(t *testing.T) {
	values := property.Text(4, "a", "é", "/", "?", "#", "&", "=", "%", "%2F", "+", " ", ".", "{id}", "@", ";", "\n")
	property.Check(t, func(t *rapid.T) {
		e := &outbox.Event{AggregateID: values.Draw(t, "aggregate id"), Tenant: values.Draw(t, "tenant")}
		literal := property.OneOf(t, "orders", "bücher", "a b", "a|b")
		address, err := ParseAddress("https://example.com/" + literal + "/{aggregate_id}/x?tenant={tenant}&v=2#part")
		if err != nil {
			t.Fatal(err)
		}
		target, err := address.of(e)
		if isUnusable := e.Tenant == "" || slices.Contains([]string{"", ".", ".."}, e.AggregateID); isUnusable {
			if err == nil {
				t.Fatalf("the target is %s, want an error", target)
			}
			return
		}
		u, parseErr := url.Parse(target)
		if err != nil || parseErr != nil {
			t.Fatal(err, parseErr)
		}
		segments := strings.Split(u.EscapedPath(), "/")
		for i := range segments {
			segments[i], _ = url.PathUnescape(segments[i])
		}
		path, query := []string{"", literal, e.AggregateID, "x"}, url.Values{"tenant": {e.Tenant}, "v": {"2"}}.Encode()
		if u.Host != "example.com" || u.Fragment != "" || !slices.Equal(segments, path) || u.Query().Encode() != query {
			t.Fatalf("the URL is %s", u)
		}
	})
}

func TestEncodedURLIsSentUnchanged(t *testing.T) {
	targets := property.Text(6, "a", "é", "/", "?", "#", "&", "=", "%2F", "%20", "+", " ", "|", `"`, "[", "]", ":", "@")
	property.Check(t, func(t *rapid.T) {
		encoded := EncodeURL("https://example.com/" + targets.Draw(t, "target"))
		u, err := url.Parse(encoded)
		if err != nil || "https://example.com"+u.RequestURI() != encoded || EncodeURL(encoded) != encoded {
			t.Fatalf("%s is sent as %s, %v", encoded, u, err)
		}
	})
}
