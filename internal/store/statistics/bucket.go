package statistics

import (
	"math"
	"time"
)

// bucket has the attempts of a period.
type bucket struct {
	Counts
	Times histogram `json:"times"`
}

// bucketRow is a row of destination_statistics.
type bucketRow struct {
	Recipient string    `json:"recipient"`
	Seconds   int       `json:"seconds"`
	At        time.Time `json:"at"`
	bucket
}

func (b *bucket) merge(other *bucket) {
	b.Add(other.Counts)
	for class, n := range other.Times {
		b.Times.add(class, n)
	}
}

func (b *bucket) point(at time.Time) Point {
	return Point{At: at, Counts: b.Counts, P50: b.Times.quantile(0.5), P95: b.Times.quantile(0.95)}
}

// histogram counts response times by class. Unlike quantiles, the histograms of processes and periods add up.
type histogram []int64

// Stored histograms depend on these constants.
const (
	fastestMillis      = 0.25 // The first class begins here, and also has all shorter times.
	classesPerDoubling = 3
	lastClass          = 65 // has all times above 14 minutes
)

func classOf(took time.Duration) int {
	doublings := math.Log2(max(1, took.Seconds()*1000/fastestMillis))
	return min(int(classesPerDoubling*doublings), lastClass)
}

func (h *histogram) add(class int, n int64) {
	if missing := class + 1 - len(*h); missing > 0 {
		*h = append(*h, make([]int64, missing)...)
	}
	(*h)[class] += n
}

// quantile returns milliseconds, interpolated within their class; 0 if nothing was counted.
func (h histogram) quantile(q float64) float64 {
	var total int64
	for _, n := range h {
		total += n
	}
	rank := q * float64(total)
	for class, n := range h {
		if n > 0 && rank <= float64(n) {
			return math.Round(100*fastestMillis*math.Exp2((float64(class)+rank/float64(n))/classesPerDoubling)) / 100
		}
		rank -= float64(n)
	}
	return 0
}
