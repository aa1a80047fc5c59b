package dispatcher_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/test/deadletters"
)

// TestStories prints the traces of docs/development/dispatcher.md with -v, and fails if that page has others.
func TestStories(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../docs/development/dispatcher.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, story := range map[string]func(*testing.T) string{
		"import": importStory, "hanging type": hangingStory, "outage": outageStory,
	} {
		virtual(t, name, func(t *testing.T) {
			trace := story(t)
			if t.Logf("\n%s", trace); !strings.Contains(string(page), "```\n"+trace+"```") {
				t.Error("the page lacks this trace")
			}
		})
	}
}

func importStory(t *testing.T) string {
	importer := toServer("importer", &server{takes: fixed(247 * ms)}, 64)
	other := toServer("other", &server{takes: fixed(ms)}, 64)
	importer.Match.EventTypes, other.Match.EventTypes = []string{"order.paid"}, []string{"other"}
	s := simulate(t, importer, other)
	return s.trace([]int{1, 2, 10, 80}, func() {
		s.commit(20_000, 0, nil)
		s.commit(1, 0, func(int) string { return "other" })
	})
}

func hangingStory(t *testing.T) string {
	s := simulate(t, toServer("shared", &server{takes: func(_ *rand.Rand, eventType string) time.Duration {
		return map[string]time.Duration{"export": time.Hour, "order.paid": 31 * ms}[eventType]
	}}, 64))
	return s.trace([]int{1, 2, 9}, func() {
		s.commit(1, 0, nil)
		<-time.After(107 * ms)
		s.commit(200, 0, func(int) string { return "export" })
		s.commit(87, 101*ms, nil)
	})
}

func outageStory(t *testing.T) string {
	receiver, repair := failing(http.StatusServiceUnavailable)
	s := simulate(t, toServer("main", receiver, 64))
	time.AfterFunc(60*second, repair)
	return s.trace([]int{5, 15, 59, 90}, func() { s.commit(80, 1103*ms, nil) })
}

// trace commits events, and describes each destination at some seconds.
func (s *simulation) trace(seconds []int, commit func()) string {
	var committing sync.WaitGroup
	defer committing.Wait()
	committing.Go(commit)
	const row = "%6v  %-11v  %-7v  %5v  %9v  %6v  %9v\n"
	text := fmt.Sprintf(row, "second", "destination", "state", "limit", "in flight", "parked", "delivered")
	for _, at := range seconds {
		<-time.After(time.Until(s.began.Add(time.Duration(at)*second - ms)))
		synctest.Wait()
		for _, d := range s.Status() {
			parked := slices.DeleteFunc(s.letters.Rows(), func(r deadletters.Row) bool {
				return r.Recipient != d.Name || r.State != deadletter.Scheduled
			})
			s.mu.Lock()
			delivered := slices.Clone(s.delivered)
			s.mu.Unlock()
			delivered = slices.DeleteFunc(delivered, func(o outbox.Outcome) bool { return o.Destination != d.Name })
			text += fmt.Sprintf(row, at, d.Name, d.State, d.Limit, d.Busy, len(parked), len(delivered))
		}
	}
	return text
}
