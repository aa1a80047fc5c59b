package inbound

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// bodyKind describes bodies of any size, by a part that is repeated.
type bodyKind struct{ contentType, before, repeated, after string }

var (
	jsonBody = bodyKind{"application/json", `{"text": "`, "lorem ipsum ", `"}`}
	// A stalled body has no Content-Length, and its end comes ten seconds late.
	stalledBody = bodyKind{"application/json", `{"stalled": "`, "lorem ipsum ", `"}`}
	nulBody     = bodyKind{"application/json", `{"text": "\u0000`, "lorem ipsum ", `"}`}
	xmlBody     = bodyKind{"text/xml", "<all>", `<a b="c">d</a>` + "\n", "</all>"}
	latinBody   = bodyKind{"text/csv; charset=iso-8859-1", "", "1;\"caf\xe9\";2.50\r\n", ""}
	binaryBody  = bodyKind{"application/pdf", "%PDF", "\x9c\x01a\xc3\xa9\xff\x00z", ""}
	formBody    = bodyKind{"application/x-www-form-urlencoded", "payload=%22", "lorem+ipsum+", "%22"}
	batchBody   = bodyKind{"application/json", "[", `{"text": "` + strings.Repeat("lorem ipsum ", 10_000) + `"},`, "{}]"}
	mailBody    = bodyKind{
		"multipart/form-data; boundary=B", "--B\r\nContent-Disposition: form-data; name=email\r\n\r\n",
		"<p>lorem ipsum dolor sit amet</p>\r\n", "\r\n--B--\r\n",
	}
)

type lateEnd struct{}

func (lateEnd) Read([]byte) (int, error) {
	<-time.After(10 * time.Second)
	return 0, io.EOF
}

// wave is a number of requests with the same body.
type wave struct {
	requests, size int
	bodyKind
}

// postAtOnce sends a wave to the partner github, and counts the statuses of the answers.
func postAtOnce(t *testing.T, b *InboxTestbed, w wave, secret string) map[int]int {
	body := []byte(w.before + strings.Repeat(w.repeated, w.size/len(w.repeated)) + w.after)
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write(body)
	signature := fmt.Sprintf("sha256=%x", mac.Sum(nil))
	var requests sync.WaitGroup
	var mu sync.Mutex
	statuses := make(map[int]int)
	for range w.requests {
		request, err := http.NewRequest(http.MethodPost, "http://"+b.Address+"/webhooks/github", bytes.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if w.bodyKind == stalledBody {
			request.Body, request.ContentLength = io.NopCloser(io.MultiReader(request.Body, lateEnd{})), -1
		}
		request.Header = http.Header{"X-Github-Delivery": {uuid.NewString()}, "X-Hub-Signature-256": {signature}}
		request.Header.Set("Content-Type", w.contentType)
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

// Bodies that are converted come closest to the bound. Their peak varies by about 50 MB, because the process raises its
// memory limit with the live heap, and may then collect one body's copies only after it has made those of the next.
func TestG7InboxMemoryIsBounded(t *testing.T) {
	long.Test(t)
	const large, medium, small = 25_000_000, 1_000_000, 30_000
	for name, c := range map[string]struct {
		waves    []wave
		secret   string
		isLocked bool
		want     int // the status of all answers, or 0 for any
	}{
		"signed":       {[]wave{{8, large, jsonBody}}, "s", false, http.StatusOK},
		"unsigned":     {[]wave{{16, large, jsonBody}}, "wrong", false, http.StatusUnauthorized},
		"all sizes":    {[]wave{{8, large, jsonBody}, {200, medium, jsonBody}, {2000, small, jsonBody}}, "s", false, 0},
		"locked table": {[]wave{{16, large, jsonBody}, {1000, medium, jsonBody}, {3000, small, jsonBody}}, "s", true, 0},
		"stalled": {
			[]wave{{8, large, stalledBody}, {200, medium, stalledBody}, {1500, small, stalledBody}}, "wrong", false, 0,
		},
		"NUL":       {[]wave{{4, large, nulBody}}, "s", false, http.StatusOK},
		"XML":       {[]wave{{4, large, xmlBody}}, "s", false, http.StatusOK},
		"Latin-1":   {[]wave{{4, large, latinBody}}, "s", false, http.StatusOK},
		"batch":     {[]wave{{4, large, batchBody}}, "s", false, http.StatusOK},
		"binary":    {[]wave{{4, large, binaryBody}}, "s", false, http.StatusOK},
		"form":      {[]wave{{4, large, formBody}}, "s", false, http.StatusOK},
		"multipart": {[]wave{{4, large, mailBody}}, "s", false, http.StatusOK},
	} {
		t.Run(name, func(t *testing.T) {
			split := ""
			if c.waves[0].bodyKind == batchBody {
				split = `, split: "@this"`
			}
			b := InboxSetup(t, "    - { name: github, preset: github, secrets: [ s ]"+split+" }\n"+EffectsHandler, "")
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
						statuses := postAtOnce(t, b, wave{left, w.size, w.bodyKind}, c.secret)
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
