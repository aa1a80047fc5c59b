package inbox

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// This file builds the requests of an HTTPHandler.

// originalPrefix precedes the names of the partner's headers, unless the handler gets the original request.
const originalPrefix = "Cdc-Relay-Original-"

var (
	contentHeaders = []string{"Content-Type", "Content-Encoding", "Content-Language"}
	// connectionHeaders describe the partner's connection, and would break the handler's.
	connectionHeaders = []string{
		"Host", "Connection", "Content-Length", "Expect", "Keep-Alive", "Te", "Trailer", "Transfer-Encoding", "Upgrade",
		"Accept-Encoding",
	}

	headerName       = regexp.MustCompile("^[A-Za-z0-9!#$%&'*+.^_`|~-]+$")
	controlCharacter = regexp.MustCompile(`[\x00-\x08\x0a-\x1f\x7f]`)
	headerSource     = regexp.MustCompile(`header:([^+} ]+)`)
)

// forwarding describes how the requests of one partner are passed on.
type forwarding struct {
	headers    []string // the patterns of the preset's headers
	signatures []string // the patterns of the headers with signatures
	keyring    *keyring // It is nil unless original requests are signed.
	ofTenants  *Partner // It is nil unless the keyring must be that of the event's tenant.
}

func newForwarding(options Partner, original bool) (f forwarding, err error) {
	p := partner{Partner: options}
	if err := p.applyPreset(); err != nil && original { // NewReceiver reports an unknown preset.
		return f, err
	}
	scheme, _ := p.scheme() // A provider with a verifier of its own has none.
	f.headers = strings.Fields(p.preset.headers)
	for s := &scheme; s != nil; s = s.Other {
		f.signatures = append(f.signatures, strings.Replace(s.Header, "{n}", "*", 1))
		f.headers = append(f.headers, s.IDHeader, s.TypeHeader, s.TimeHeader)
	}
	sources := slices.Concat(p.EventID, p.EventType, p.EntityKey, p.TenantKey, []string{p.preset.id, p.preset.eventType})
	for _, match := range headerSource.FindAllStringSubmatch(strings.Join(sources, " ")+" "+scheme.Template, -1) {
		f.headers = append(f.headers, match[1])
	}
	switch {
	case !original:
	case p.Split != "" || len(p.preset.maySplit) > 0:
		err = errBatches
	case p.TenantSecrets != nil:
		p.Secrets, f.ofTenants = []string{p.anySecret()}, &options
		f.keyring, err = p.newKeyring()
	case p.Verify != "none":
		f.keyring, err = p.newKeyring()
	}
	return f, err
}

// checkListedHeader returns an error if a user's entry can't be passed on.
func checkListedHeader(pattern string) error {
	switch name := http.CanonicalHeaderKey(pattern); {
	case !headerName.MatchString(name) || strings.Contains(strings.TrimSuffix(name, "*"), "*"):
		return fmt.Errorf("%q is neither the name of a header nor a prefix with *", pattern)
	case slices.Contains(credentialHeaders, name):
		return fmt.Errorf("header %s can't be passed on: the inbox stores no credentials", name)
	case slices.Contains(connectionHeaders, name):
		return fmt.Errorf("header %s can't be passed on: it belongs to the partner's connection", name)
	}
	return nil
}

// newFixedHeaders rejects the headers that the inbox or the connection sets, except Host.
func newFixedHeaders(given map[string]string) (http.Header, error) {
	fixed := http.Header{}
	reserved := slices.Concat(connectionHeaders, []string{"Cdc-Relay-*", "Webhook-*", "Idempotency-Key"})
	for name, value := range given {
		switch isHost := strings.EqualFold(name, "Host"); {
		case !headerName.MatchString(name):
			return nil, fmt.Errorf("%q is not the name of a header", name)
		case controlCharacter.MatchString(value):
			return nil, fmt.Errorf("the value of header %s has a control character", name)
		case isHost && (value == "" || !httpguts.ValidHostHeader(value)):
			return nil, errors.New("header Host must be a host name, as in shop.example.com")
		case !isHost && matchesHeader(reserved, name):
			return nil, fmt.Errorf("header %s is reserved for the inbox or for HTTP", name)
		}
		fixed.Set(name, value)
	}
	return fixed, nil
}

// matchesHeader reports whether a list has a name, or its beginning followed by *.
func matchesHeader(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		if prefix, _, isPrefix := strings.Cut(pattern, "*"); isPrefix {
			return strings.EqualFold(name[:min(len(prefix), len(name))], prefix)
		}
		return strings.EqualFold(name, pattern)
	})
}

// passedHeaders returns the partner's headers that the service gets, without the received signature. No signature
// covers the others, such as X-Forwarded-For, so a service must not get them as if the inbox had checked them.
func (f *HTTPHandler) passedHeaders(e Event) http.Header {
	partner, passed := f.partners[e.Partner], http.Header{}
	wanted := slices.Concat(contentHeaders, f.listed, partner.headers)
	barred := slices.Concat(connectionHeaders, credentialHeaders, partner.signatures, []string{hintHeader})
	for name := range e.Header {
		value := e.Header.Get(name)
		if matchesHeader(wanted, name) && !matchesHeader(barred, name) &&
			headerName.MatchString(name) && !controlCharacter.MatchString(value) { // Other programs write rows too.
			passed.Set(name, value)
		}
	}
	return passed
}

// newRequest returns the signed request for an event.
func (f *HTTPHandler) newRequest(ctx context.Context, e Event) (*http.Request, error) {
	body, header := e.Payload, http.Header{"Content-Type": {"application/json"}}
	if !f.original {
		for name, values := range f.passedHeaders(e) {
			header[originalPrefix+name] = values
		}
	} else if len(e.Body) > 0 || len(e.Header) > 0 { // Another program may have stored only a payload.
		body, header = e.Body, f.passedHeaders(e)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, f.url, bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("the handler's URL is invalid")
	}
	maps.Copy(header, f.fixed)
	request.Header, request.Host = header, cmp.Or(f.fixed.Get("Host"), request.Host)
	describeEvent(header, e)
	if user := request.URL.User; user != nil {
		password, _ := user.Password()
		request.SetBasicAuth(user.Username(), password)
	}
	if f.signer != nil {
		for _, h := range f.signer.Sign(signature.Message{ID: signature.EscapeID(e.ID), Time: f.now(), Body: body}) {
			header.Set(h.Name, h.Value)
		}
	}
	if f.original {
		request.URL.RawQuery = mergeQueries(request.URL.RawQuery, escapeQuery(e.Query))
		return request, f.signAsPartner(ctx, header, e, body)
	}
	if e.Query != "" {
		header.Set(QueryHeader, escapeQuery(e.Query))
	}
	return request, nil
}

// describeEvent sets the inbox's own headers.
func describeEvent(header http.Header, e Event) {
	replay := ""
	if e.Replay > 0 {
		replay = fmt.Sprint(e.Replay)
	}
	for name, value := range map[string]string{
		"Cdc-Relay-Partner": e.Partner, "Cdc-Relay-Event-Id": headerText(e.EventID),
		"Cdc-Relay-Event-Type": headerText(e.Type), "Cdc-Relay-Entity-Key": headerText(e.EntityKey),
		"Cdc-Relay-Attempt": fmt.Sprint(e.Attempt), "Cdc-Relay-Replay": replay, TenantHeader: headerText(e.Tenant),
	} {
		header.Del(name)
		if value != "" {
			header.Set(name, value)
		}
	}
	if header.Get("Idempotency-Key") == "" && e.ID != "" { // GitLab sends its own.
		header.Set("Idempotency-Key", e.ID)
	}
}

func (f *HTTPHandler) signAsPartner(ctx context.Context, header http.Header, e Event, body []byte) (err error) {
	partner, known := f.partners[e.Partner]
	sent := body // The stored signature of these bytes shows which secret the partner has used.
	if e.sentBody != nil {
		sent = e.sentBody
	}
	switch {
	case !known:
		return fmt.Errorf("sign the original request: partner %s is not configured in this process", e.Partner)
	case partner.keyring == nil:
		return nil
	case !e.Verified:
		return unprocessableError("the event was stored without verification, so it gets no signature of the partner")
	case partner.ofTenants != nil:
		if partner.keyring, err = partner.ofTenants.tenantKeyring(ctx, e, sent); err != nil {
			return err
		}
	}
	signed, err := partner.keyring.sign(e.Header, sent, body, f.now())
	maps.Copy(header, signed)
	return err
}

// mergeQueries appends the received parameters to the handler's own, except those that a server could take for one of
// its own: with the name in another case, with brackets as in tenant[], or after a semicolon.
func mergeQueries(own, received string) string {
	if own == "" || received == "" {
		return own + received
	}
	taken := parameterNames(own)
	for parameter := range strings.SplitSeq(received, "&") {
		if !slices.ContainsFunc(parameterNames(parameter), func(name string) bool { return slices.Contains(taken, name) }) {
			own += "&" + parameter
		}
	}
	return own
}

// asInPHP replaces the characters of a parameter's name that PHP reads as an underscore.
var asInPHP = strings.NewReplacer(".", "_", " ", "_")

func parameterNames(query string) (names []string) {
	for parameter := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' || r == ';' }) {
		name, _, _ := strings.Cut(parameter, "=")
		if decoded, err := url.QueryUnescape(name); err == nil {
			name = decoded
		}
		name, _, _ = strings.Cut(strings.Trim(name, "[] "), "[")
		names = append(names, asInPHP.Replace(strings.ToLower(name)))
	}
	return names
}
