package dispatcher

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
)

func TestHealthLogsFailuresAtMostOnceAMinute(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	d := &destination{environment: &environment{options: Options{Log: zerolog.New(&log)}}}
	d.current.Store(&settings{Destination: &Destination{}})
	var h health.Health
	var logged []int64
	for _, a := range []struct {
		second int64
		result flow.Result
	}{
		{100, flow.Refused},
		{101, flow.Refused},
		{102, flow.Accepted},
		{103, flow.Refused},
		{104, flow.Accepted},
		{105, flow.Refused},
		{170, flow.Refused},
	} {
		log.Reset()
		h.Note(time.Unix(a.second, 0), health.Attempt{Result: a.result})
		d.logRound(h, a.result == flow.Accepted)
		if log.Len() > 0 {
			logged = append(logged, a.second)
		}
	}
	if want := []int64{100, 102, 170}; !slices.Equal(logged, want) {
		t.Errorf("logged at the seconds %v, want %v", logged, want)
	}
}
