package idempotency

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
)

// Request is a request with a key. The table has none of its fields, because a request and its answer may hold secrets.
type Request struct {
	// Owner is the same for all callers who share their keys. It should contain a secret that the database lacks: a key
	// may be as easy to guess as "order-17".
	Owner   string
	Key     string
	Content string // A repetition has the same.
}

// derived has the values of a request that are stored, and the cipher of its answer.
type derived struct {
	id, fingerprint []byte
	aead            cipher.AEAD
}

func (r Request) derive() derived {
	root := mac([]byte(r.Owner), r.Key)
	block, _ := aes.NewCipher(mac(root, "answer")) // Neither call fails for a key of 32 bytes.
	aead, _ := cipher.NewGCMWithRandomNonce(block)
	return derived{id: mac(root, "id"), fingerprint: mac(root, "content "+r.Content), aead: aead}
}

func mac(key []byte, text string) []byte {
	h := hmac.New(sha256.New, key)
	h.Write([]byte(text))
	return h.Sum(nil)
}

func (k derived) seal(answer []byte) []byte { return k.aead.Seal(nil, nil, answer, k.fingerprint) }

func (k derived) open(sealed []byte) ([]byte, error) {
	answer, err := k.aead.Open(nil, nil, sealed, k.fingerprint)
	if err != nil {
		return nil, fmt.Errorf("decrypt the answer of an idempotency key: %w", err)
	}
	return answer, nil
}
