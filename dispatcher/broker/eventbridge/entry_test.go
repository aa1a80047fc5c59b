package eventbridge

import (
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/message"
)

func TestEmptyBodyIsIncludedIfSigned(t *testing.T) {
	for header, want := range map[string]bool{"webhook-signature": true, "webhook-id": false} {
		e := newEntry(&broker.Message{Header: []message.Field{{Name: header, Value: "x"}}})
		if strings.Contains(e.detail, `"body":""`) != want {
			t.Errorf("got %s, want a body = %t", e.detail, want)
		}
	}
}
