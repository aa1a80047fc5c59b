package compat

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cdc-relay/cdc-relay/test/kit"
)

// answerByPath answers /status/N with N, /moved with a redirect to /token, and that with a token.
func answerByPath(w http.ResponseWriter, r kit.Request) {
	switch status, err := strconv.Atoi(strings.TrimPrefix(r.Path, "/status/")); {
	case status == http.StatusTooManyRequests && r.Header.Get("Cdc-Relay-Attempt") != "1":
		w.Header().Set("Retry-After", "3600") // Otherwise the number of attempts would depend on the machine's speed.
		w.WriteHeader(status)
	case err == nil:
		w.WriteHeader(status)
	case r.Path == "/moved":
		w.Header().Set("Location", "/token")
		w.WriteHeader(http.StatusTemporaryRedirect)
	case r.Path == "/token":
		w.Header().Set("Content-Type", "application/json")
		io.WriteString(w, `{"access_token": "granted", "token_type": "bearer"}`)
	}
}

// volatile are the headers whose values differ from run to run.
var volatile = regexp.MustCompile(`Signature|Timestamp|Lsn|Replay|Agent|Length|Traceparent|Source`)

// factsOf describes requests. Repeated ones add nothing.
func factsOf(requests []kit.Request, keys []string) (facts []string) {
	for _, q := range requests {
		about := scrub(q.Method+" "+q.URI+" "+q.Body) + ": "
		for _, name := range slices.Sorted(maps.Keys(q.Header)) {
			if volatile.MatchString(name) {
				facts = append(facts, about+name)
			} else {
				facts = append(facts, about+name+" is "+strconv.Quote(scrub(q.Header.Get(name))))
			}
		}
		for _, key := range keys {
			if isSignedWith(q, key) {
				facts = append(facts, fmt.Sprintf("%ssigned with %q", about, key))
			}
		}
	}
	slices.Sort(facts)
	return slices.Compact(facts)
}

// isSignedWith verifies a signature of Standard Webhooks without the product's code.
func isSignedWith(q kit.Request, secret string) bool {
	key := []byte(secret)
	if encoded, has := strings.CutPrefix(secret, "whsec_"); has {
		key, _ = base64.StdEncoding.DecodeString(encoded)
	}
	mac := hmac.New(sha256.New, key)
	io.WriteString(mac, q.Header.Get("Webhook-Id")+"."+q.Header.Get("Webhook-Timestamp")+"."+q.Body)
	signature := "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	return slices.Contains(strings.Fields(q.Header.Get("Webhook-Signature")), signature)
}

// generated matches times, ports, LSNs, the names of test databases, and ids. Those of the cases begin with 0000.
var generated = regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z|127\.0\.0\.1:\d+|\b[0-9A-F]+/[0-9A-F]{2,}\b|` +
	`\bt_testcorpus\w+|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)

func scrub(text string) string {
	return generated.ReplaceAllStringFunc(text, func(found string) string {
		if strings.HasPrefix(found, "00000000-0000") {
			return "id" + strings.TrimLeft(found, "0-")
		}
		return "…"
	})
}
