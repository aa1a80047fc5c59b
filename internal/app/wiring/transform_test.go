package wiring

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/config"
)

func TestTransformThatDecodesThePayloadExpectsNoFields(t *testing.T) {
	t.Parallel()
	cfg := config.Default()
	for transform, want := range map[string]bool{"": false, "{id: .order}": true, "fromjson | {id: .order}": false} {
		d := config.Destination{URL: "https://receiver.example/", Transform: transform}
		d.ApplyDefaults()
		if got := (&Destinations{Config: &cfg}).withoutSender(&d).TransformsFields; got != want {
			t.Errorf("transform %q: got %t, want %t", transform, got, want)
		}
	}
}
