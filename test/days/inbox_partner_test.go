package days

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/test/kit"
)

// partner sends each webhook once, and notes the answers.
type partner struct {
	site   inboxSite
	result *result

	mu      sync.Mutex
	address string
	sending *sync.WaitGroup // to the address
	sent    int
	stored  map[int]time.Time // when each order was acknowledged, by its number
}

// turnTo changes the address, and waits for the answers from the former one.
func (p *partner) turnTo(address string) {
	p.mu.Lock()
	former := p.sending
	p.address, p.sending = address, new(sync.WaitGroup)
	p.mu.Unlock()
	if former != nil {
		former.Wait()
	}
}

// sendOrder sends an order in the background. The shops take turns.
func (p *partner) sendOrder() {
	p.send(func(address string, n int) {
		if p.post(address, n, fmt.Sprintf(`"n": %d, "shop": "s%d"`, n, n%p.site.shops)) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.stored[n] = time.Now()
		}
	})
}

// sendExport sends an event of the first shop at which the handler hangs.
func (p *partner) sendExport() {
	p.send(func(address string, n int) { p.post(address, n, `"export": true, "shop": "s0"`) })
}

func (p *partner) send(do func(address string, n int)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sent++
	address, n := p.address, p.sent
	p.sending.Go(func() { do(address, n) })
}

// post reports whether the webhook was acknowledged.
func (p *partner) post(address string, n int, fields string) bool {
	status, err := p.answer(address, fmt.Sprint("event-", n), fields)
	switch {
	case err != nil:
		p.result.complain("a webhook gets no answer")
	case status != http.StatusOK:
		p.result.complain("a webhook gets %d", status)
	}
	return status == http.StatusOK
}

func (p *partner) answer(address, id, fields string) (status int, _ error) {
	body := "{" + fields + "}"
	var line io.Reader = strings.NewReader(body)
	if p.site.isSlowLine {
		body = fmt.Sprintf(`{%s, "note": %q}`, fields, strings.Repeat("x", 100_000))
		line = slowLine{strings.NewReader(body)}
	}
	signer, err := webhook.NewWebhook(kit.Secret)
	if err != nil {
		return 0, err
	}
	now := time.Now()
	signature, err := signer.Sign(id, now, []byte(body))
	if err != nil {
		return 0, err
	}
	request, err := http.NewRequest(http.MethodPost, "http://"+address+"/webhooks/shops", line)
	if err != nil {
		return 0, err
	}
	if !p.site.isChunked {
		request.ContentLength = int64(len(body))
	}
	request.Close = true
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "Webhook-Id": {id}, "Webhook-Timestamp": {fmt.Sprint(now.Unix())},
		"Webhook-Signature": {signature},
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err
	}
	return response.StatusCode, response.Body.Close()
}

// slowLine passes on 20 kB a second.
type slowLine struct{ from io.Reader }

func (l slowLine) Read(p []byte) (int, error) {
	<-time.After(250 * ms)
	return l.from.Read(p[:min(len(p), 5000)])
}
