package brokers

import "testing"

// AmazonSizes are the sizes, in bytes, at which ConformAmazon tests a service.
type AmazonSizes struct {
	Call         int // This is the service's limit for a call.
	Text, Binary int // These are the largest payloads that fit into a call after encoding.
	Tenth        int // Ten binary payloads of this size exceed a call only after encoding.
}

// ConformAmazon runs the checks that SQS, SNS and EventBridge share. url is as for StartAmazon.
func ConformAmazon(t *testing.T, url string, open Open, sizes AmazonSizes) {
	t.Run("message id", func(t *testing.T) { NamesMessages(t, UseAmazon(t, url, 100_000), open, `^(m0|e)$`) })
	t.Run("guarantees", func(t *testing.T) { Conform(t, UseAmazon(t, url, 100_000), open, 150_000) })
	t.Run("limits", func(t *testing.T) { AtLimits(t, UseAmazon(t, url, sizes.Call), open, sizes.Text, sizes.Binary) })
	t.Run("encoded events are split into calls", func(t *testing.T) {
		Together(t, UseAmazon(t, url, sizes.Call), open, Binary(10, sizes.Tenth))
	})
	t.Run("an oversized request gets no response", func(t *testing.T) {
		t.Log(Refused(t, UseAmazon(t, url, 1<<20), open, Binary(1, 8<<20)[0]))
	})
}
