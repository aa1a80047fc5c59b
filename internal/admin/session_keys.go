package admin

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"sync"
	"time"
)

// sessionKeys sign sessions and forms. The keys are random, so guesses of a token cannot be tested against a
// cookie. All processes share a key in the database. While it can't be read, and without a token, the process uses its
// own key.
type sessionKeys struct {
	load   func(context.Context) ([]byte, error) // reads the shared key; nil without a token
	now    func() time.Time
	tokens func() (string, string) // part of each key, so that a new token ends all sessions
	own    []byte

	mu     sync.Mutex
	shared []byte
	asked  time.Time // when load was last called
}

const (
	keyTimeout = 2 * time.Second
	keyRetry   = 5 * time.Second
)

func newSessionKeys(o Options) *sessionKeys {
	k := &sessionKeys{now: o.Now, tokens: o.Tokens, own: []byte(rand.Text())}
	if token, _ := o.Tokens(); token != "" && o.Ops != nil {
		k.load = o.Ops.SessionKey
	}
	return k
}

// all returns the keys that are accepted. The first one signs.
func (k *sessionKeys) all(ctx context.Context) [][]byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	if now := k.now(); k.shared == nil && k.load != nil && now.Sub(k.asked) >= keyRetry {
		k.asked = now
		ctx, cancel := context.WithTimeout(ctx, keyTimeout)
		defer cancel()
		if key, err := k.load(ctx); err == nil {
			k.shared = key
		}
	}
	if k.shared == nil {
		return [][]byte{k.withTokens(k.own)}
	}
	return [][]byte{k.withTokens(k.shared), k.withTokens(k.own)}
}

func (k *sessionKeys) withTokens(key []byte) []byte {
	token, readToken := k.tokens()
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(token + "\x00" + readToken))
	return mac.Sum(nil)
}
