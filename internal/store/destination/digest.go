package destination

import (
	"crypto/sha256"
	"encoding/json"
)

// Digest identifies what users have set in a row. Its reader could test guesses of the row's secrets, so it must not
// leave the process.
type Digest [sha256.Size]byte

// Digest is the same after the relay has sealed a row, changed its state, or removed its old secrets.
func (s *Store) Digest(r Row) Digest {
	if opened, err := s.o.Keys.Open(r); err == nil {
		r = opened
	}
	// Sealing turns a secret number into a text, and Postgres orders the keys in its own way.
	asTexts, _ := mapSettings([]byte(r.settings()), func(_, secret string) (string, error) { return "=" + secret, nil })
	var settings any
	_ = json.Unmarshal(asTexts, &settings) // The column holds JSON.

	// Texts and decoded JSON always encode. A nil list would differ from an empty one.
	list := func(texts []string) []string { return append([]string{}, texts...) }
	text, _ := json.Marshal([]any{
		r.ID, r.Name, r.Tenant, r.Kind, r.URL, list(r.Secrets[:min(1, len(r.Secrets))]), list(r.EventTypes),
		list(r.AggregateTypes), r.Expression, settings, r.Description,
	})
	return sha256.Sum256(text)
}
