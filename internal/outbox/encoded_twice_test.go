package outbox_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

func TestOnlyAStringWithADocumentIsEncodedTwice(t *testing.T) {
	t.Parallel()
	for want, payloads := range map[bool][]string{
		true: {`"{\"id\": 1}"`, `"[1]"`, `"{}"`, ` "\n {}" `, `"\u007b}"`, `"\"{\\\"id\\\": 1}\""`},
		false: {
			``, `{"id": "{}"}`, `["{}"]`, `17`, `""`, `"paid"`, `"17"`, `"null"`, `"\"paid\""`, `"{name}"`, `"[1] paid"`, `"{}`,
		},
	} {
		for _, payload := range payloads {
			if got := outbox.IsEncodedTwice([]byte(payload)); got != want {
				t.Errorf("%s: got %t, want %t", payload, got, want)
			}
		}
	}
}
