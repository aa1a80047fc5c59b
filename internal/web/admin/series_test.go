package admin

import (
	"math"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

func TestChartHasTheSamplesOfEarlierReleases(t *testing.T) {
	t.Parallel()
	now := time.Now()
	total := newStreamSeries([]status.Sample{
		{At: now, P50: 27, P99: 400, Destinations: []status.SampleDestination{{Delivered: 1000}}},
		{At: now, P50: 226_000, P99: 226_000, Destinations: []status.SampleDestination{{Delivered: 1}}},
	}, now).Total
	if math.Abs(total.P50-27) > 2 || math.Abs(total.P99-400) > 20 {
		t.Errorf("the median is %.0f ms and the p99 %.0f, want about 27 and 400", total.P50, total.P99)
	}
}
