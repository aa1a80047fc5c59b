package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/cdc-relay/cdc-relay/test/ports"
	"github.com/cdc-relay/cdc-relay/test/production"
)

// partner sends webhooks to the inboxes of the relays. It is safe for concurrent use.
type partner struct {
	addresses []string // one for each relay that may run
	client    *http.Client

	mu           sync.Mutex
	acknowledged map[string]place
	unanswered   map[string]bool // The run ended before an acknowledgement, so the inbox may or may not have them.
	finished     map[string]bool // acknowledged, and no request is left that could still be stored
	requests     int
	inBursts     int // of the acknowledged
}

func newPartner(t *testing.T) *partner {
	t.Helper()
	p := &partner{
		client:       &http.Client{Timeout: 3 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 8}},
		acknowledged: make(map[string]place), unanswered: make(map[string]bool), finished: make(map[string]bool),
	}
	for range maxRelays {
		p.addresses = append(p.addresses, ports.Free(t))
	}
	return p
}

// send sends the webhooks of five entities until ctx ends. It retries each until it is acknowledged, and sends one in
// five again even then. It changes to another inbox after a failure, and now and then without one.
func (p *partner) send(ctx context.Context, random *rand.Rand) {
	entities := make([]place, 5)
	for i := range entities {
		entities[i].aggregate = uuid.New()
	}
	id, entity, inbox, timedOut := uuid.NewString(), &entities[0], 0, false
	repeat(ctx, 100*time.Millisecond, func() {
		err := p.post(p.addresses[inbox], id, fmt.Sprint(entity.number%3), *entity) // The order holds across tenants.
		timedOut = timedOut || errors.Is(err, context.DeadlineExceeded)
		if err != nil || random.IntN(20) == 0 {
			inbox = random.IntN(len(p.addresses))
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		p.requests++
		if err != nil {
			return
		}
		p.acknowledged[id] = *entity
		if random.IntN(5) == 0 {
			return
		}
		if !timedOut {
			p.finished[id] = true
		}
		entity.number++
		id, entity, timedOut = uuid.NewString(), &entities[random.IntN(len(entities))], false
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unanswered[id] = true
}

// The handler fails for every event of brokenTenant until the end of the run.
const importingTenant, brokenTenant = "importing", "broken"

// sendBursts sends a tenant's webhooks until ctx ends, each of an entity of its own. It repeats none, and drops the
// rest of a burst after a failure.
func (p *partner) sendBursts(ctx context.Context, tenant string, size int, every time.Duration) {
	inbox := 0
	repeat(ctx, every, func() {
		for n := 0; n < size && ctx.Err() == nil; n++ {
			id, at := uuid.NewString(), place{aggregate: uuid.New()}
			err := p.post(p.addresses[inbox], id, tenant, at)
			p.mu.Lock()
			if err != nil {
				p.unanswered[id], inbox, n = true, (inbox+1)%len(p.addresses), size
			} else {
				p.acknowledged[id], p.finished[id], p.inBursts = at, true, p.inBursts+1
			}
			p.mu.Unlock()
		}
	})
}

// post returns nil if the inbox has acknowledged a webhook.
func (p *partner) post(address, id, tenant string, at place) error {
	body := fmt.Sprintf(`{"entity": %q, "n": %d, "installation": {"id": %q}}`, at.aggregate, at.number, tenant)
	return production.Webhook{ID: id, Body: body, Secret: secret}.Post(p.client, address)
}

func (p *partner) countAcknowledged() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.acknowledged) - p.inBursts
}
