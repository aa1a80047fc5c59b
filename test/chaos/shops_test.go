package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// sendAsShops lets shops with secrets of their own sign up and rotate their secrets until ctx ends. Directly after each
// change, the shop sends a webhook, which no inbox may refuse. All shops number their events from 0.
func (p *partner) sendAsShops(ctx context.Context, t *testing.T, url string, random *rand.Rand) {
	secrets, sent := make(map[string]string), make(map[string]int)
	repeat(ctx, 300*time.Millisecond, func() {
		shop, secret := fmt.Sprint("shop", random.IntN(50)), uuid.NewString()
		if saveSecrets(ctx, url, shop, secret, secrets[shop]) == nil {
			secrets[shop] = secret
		}
		if secrets[shop] == "" {
			return
		}
		number, at := fmt.Sprint(sent[shop]), place{aggregate: uuid.New()}
		sent[shop]++
		err := production.Webhook{
			Path: "shops/" + shop, ID: number, Body: fmt.Sprintf(`{"entity": %q, "n": 0}`, at.aggregate), Secret: secrets[shop],
		}.Post(p.client, p.addresses[random.IntN(len(p.addresses))])
		p.mu.Lock()
		defer p.mu.Unlock()
		switch id := shop + "/" + number; {
		case err == nil:
			p.acknowledged[id], p.inBursts = at, p.inBursts+1
		case strings.HasPrefix(err.Error(), "4"):
			t.Errorf("inbox: webhook %s is refused: %v", id, err)
		default:
			p.unanswered[id] = true
		}
	})
}

// saveSecrets keeps the shop's present secret, which it goes on using if the answer to this statement is lost.
func saveSecrets(ctx context.Context, url, shop, fresh, present string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	_, err = conn.Exec(ctx, `INSERT INTO cdc_relay.inbox_tenants (partner, tenant, secrets)
		VALUES ('shops', $1, array_remove(ARRAY[$2, $3], ''))
		ON CONFLICT (partner, tenant) DO UPDATE SET secrets = excluded.secrets`, shop, fresh, present)
	return err
}
