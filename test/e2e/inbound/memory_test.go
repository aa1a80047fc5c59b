package inbound

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/google/uuid"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// postAtOnce sends the same body n times to the partner github, and counts the statuses of the answers.
func postAtOnce(t *testing.T, b *InboxTestbed, n, size int, secret string) map[int]int {
	body := fmt.Appendf(nil, `{"text": %q}`, strings.Repeat("lorem ipsum ", size/12))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	signature := fmt.Sprintf("sha256=%x", mac.Sum(nil))
	var requests sync.WaitGroup
	var mu sync.Mutex
	statuses := make(map[int]int)
	for range n {
		request, err := http.NewRequest(http.MethodPost, "http://"+b.Address+"/webhooks/github", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		request.Header = http.Header{"X-Github-Delivery": {uuid.NewString()}, "X-Hub-Signature-256": {signature}}
		requests.Go(func() {
			status, _, _ := Post(request)
			mu.Lock()
			defer mu.Unlock()
			statuses[status]++
		})
	}
	requests.Wait()
	return statuses
}

func TestG7InboxMemoryIsBounded(t *testing.T) {
	long.Test(t)
	const large, medium, small = 25_000_000, 1_000_000, 30_000
	type wave struct{ requests, size int }
	for name, c := range map[string]struct {
		waves    []wave
		secret   string
		isLocked bool
		want     int // the status of all answers, or 0 for any
	}{
		"signed":       {[]wave{{8, large}}, "s", false, http.StatusOK},
		"unsigned":     {[]wave{{16, large}}, "wrong", false, http.StatusUnauthorized},
		"all sizes":    {[]wave{{8, large}, {200, medium}, {2000, small}}, "s", false, 0},
		"locked table": {[]wave{{16, large}, {1000, medium}, {3000, small}}, "s", true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := InboxSetup(t, "    - { name: github, preset: github, secrets: [ s ] }\n"+EffectsHandler, "")
			b.RecordEffects(t)
			process := b.StartInbox(t)
			lock := b.Connect(t)
			if c.isLocked {
				if _, err := lock.Exec(t.Context(), `BEGIN; LOCK webhook_inbox`); err != nil {
					t.Fatal(err)
				}
			}
			var waves sync.WaitGroup
			for _, w := range c.waves {
				waves.Go(func() {
					// The machine's speed decides how many requests get their turn in time. The others are sent again.
					for left := w.requests; left > 0; {
						statuses := postAtOnce(t, b, left, w.size, c.secret)
						t.Logf("%d bytes: %v", w.size, statuses)
						if c.want == 0 {
							return
						}
						if left -= statuses[c.want]; statuses[c.want] == 0 || statuses[http.StatusServiceUnavailable] != left {
							t.Errorf("want %d, or 503 for some", c.want)
							return
						}
					}
				})
			}
			waves.Wait()
			lock.Close(t.Context())
			b.Deliver(t, "afterwards", `{}`)
			b.AwaitTrue(t, `SELECT bool_and(status = 'PROCESSED') FROM webhook_inbox`)
			peak := PeakResidentBytes(t, process)
			t.Logf("the process had %d MB", peak/1e6)
			if peak > 300e6 {
				t.Error("want at most 300 MB")
			}
		})
	}
}
