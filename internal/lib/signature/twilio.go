package signature

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// twilio signs the public URL followed by the form's sorted parameters. For a JSON body, the URL contains a digest.
// https://www.twilio.com/docs/usage/webhooks/webhooks-security
type twilio struct{ sha1, sha256 []verifyingKey }

// NewTwilio returns the verifier of Twilio's requests. The secrets are auth tokens or shared keys.
func NewTwilio(secrets []string) (Verifier, error) {
	withSHA1, errSHA1 := parseSecrets(Scheme{Algorithm: HMACSHA1}, secrets, newVerifyingKey)
	withSHA256, errSHA256 := parseSecrets(Scheme{Algorithm: HMACSHA256}, secrets, newVerifyingKey)
	return &twilio{withSHA1, withSHA256}, cmp.Or(errSHA1, errSHA256)
}

// Verify implements Verifier.
func (t *twilio) Verify(m Message) error {
	value, err := soleHeader(m.Header, "X-Twilio-Signature")
	if err != nil {
		return err
	}
	sum, err := base64.StdEncoding.DecodeString(value)
	if err != nil {
		return errors.New("the signature is not base64")
	}
	keys, err := t.keysFor(m.Header)
	if err != nil {
		return err
	}
	fields, err := signedFields(m)
	if err != nil {
		return err
	}
	for _, address := range twilioURLs(m.URL) {
		if signedByAny(keys, address+fields, sum) {
			return nil
		}
	}
	return errNoSecret
}

// keysFor returns the keys for the algorithm that a request names, as in "key=…,algorithm=HMAC_SHA256".
// https://www.twilio.com/docs/usage/webhooks/webhook-shared-keys
func (t *twilio) keysFor(h http.Header) ([]verifyingKey, error) {
	algorithm := ""
	for pair := range strings.SplitSeq(h.Get("X-Twilio-Webhooks-Signature-Settings"), ",") {
		if name, value, _ := strings.Cut(pair, "="); strings.TrimSpace(name) == "algorithm" {
			algorithm = cmp.Or(algorithm, strings.TrimSpace(value))
		}
	}
	switch strings.ToUpper(algorithm) {
	case "", "HMAC_SHA1":
		return t.sha1, nil
	case "HMAC_SHA256":
		return t.sha256, nil
	}
	return nil, errors.New("the algorithm is neither HMAC_SHA1 nor HMAC_SHA256")
}

// signedFields returns the text that follows the URL in the signed content. If the URL has the body's digest, it checks
// that instead, whatever the Content-Type: no signature covers that header.
func signedFields(m Message) (string, error) {
	u, err := url.Parse(m.URL)
	if err != nil {
		return "", errors.New("the URL can't be parsed")
	}
	if digest := u.Query().Get("bodySHA256"); digest != "" {
		want, err := hex.DecodeString(digest)
		if got := sha256.Sum256(m.Body); err != nil || !hmac.Equal(got[:], want) {
			return "", errors.New("the body does not match bodySHA256")
		}
		return "", nil
	}
	if !strings.HasPrefix(strings.ToLower(m.Header.Get("Content-Type")), "application/x-www-form-urlencoded") {
		return "", errors.New("the URL has no bodySHA256")
	}
	// A semicolon is an ordinary character in a form, but ParseQuery rejects it.
	form, err := url.ParseQuery(strings.ReplaceAll(string(m.Body), ";", "%3B"))
	if err != nil {
		return "", errors.New("the form can't be decoded")
	}
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(form)) {
		for _, value := range slices.Compact(slices.Sorted(slices.Values(form[name]))) {
			b.WriteString(name + value)
		}
	}
	return b.String(), nil
}

var (
	// originPattern matches the scheme, the host and the port of a URL.
	originPattern = regexp.MustCompile(`^(https?://)([^/?]*?)(:\d+)?([/?]|$)`)
	defaultPorts  = map[string]string{"http://": ":80", "https://": ":443"}
	// escapeInQuery encodes the characters that a browser encodes in a query.
	escapeInQuery = strings.NewReplacer(`'`, "%27", `"`, "%22", "<", "%3C", ">", "%3E")
	// markEscapes matches the escapes of ! ' ( ) and * which JavaScript, unlike Go, doesn't encode.
	markEscapes = regexp.MustCompile(`%2[1789A]`)
)

// twilioURLs returns the spellings of a URL that Twilio's library for Node tries: with and without the port, and with
// the query in three encodings. Twilio's products differ in which they sign.
func twilioURLs(called string) []string {
	spellings := []string{called}
	if base, query, _ := strings.Cut(called, "?"); query != "" {
		spellings = append(spellings, base+"?"+escapeInQuery.Replace(query), base+"?"+encodeAnew(query))
	}
	var all []string
	for _, address := range spellings {
		all = append(all, address)
		if origin := originPattern.FindStringSubmatch(address); origin != nil {
			scheme, host, port := origin[1], origin[2], origin[3]
			rest := address[len(scheme+host+port):]
			all = append(all, scheme+host+rest, scheme+host+cmp.Or(port, defaultPorts[scheme])+rest)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// encodeAnew returns a query as Node's module querystring writes it: b=x+y&a&b=1 becomes b=x%20y&b=1&a=.
func encodeAnew(query string) string {
	var names, pairs []string
	values := make(map[string][]string)
	for pair := range strings.FieldsFuncSeq(query, func(r rune) bool { return r == '&' }) {
		name, value, _ := strings.Cut(pair, "=")
		name = encodeComponent(name)
		if values[name] == nil {
			names = append(names, name)
		}
		values[name] = append(values[name], name+"="+encodeComponent(value))
	}
	for _, name := range names {
		pairs = append(pairs, values[name]...)
	}
	return strings.Join(pairs, "&")
}

func encodeComponent(text string) string {
	decoded, err := url.QueryUnescape(text)
	if err != nil {
		return text
	}
	return decodeEscapes(strings.ReplaceAll(url.QueryEscape(decoded), "+", "%20"), markEscapes)
}
