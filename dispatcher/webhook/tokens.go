package webhook

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"
	"golang.org/x/sync/singleflight"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
)

// TokenOptions configure the client credentials grant of OAuth 2.
// https://www.rfc-editor.org/rfc/rfc6749#section-4.4
type TokenOptions struct {
	URL      string
	ClientID string
	Secret   string
	Scopes   []string
	Params   map[string]string // further fields of the form
	Client   *http.Client      // for the token requests
	Timeout  time.Duration     // of each token request
	Now      func() time.Time
}

// Tokens caches the access token of one destination, and renews it before it expires. Concurrent attempts share one
// token request. It is safe for concurrent use.
type Tokens struct {
	o        TokenOptions
	config   clientcredentials.Config
	requests singleflight.Group

	mu       sync.Mutex
	header   string    // the Authorization header; "" without a token
	renewAt  time.Time // zero for a token that doesn't expire
	err      error     // of the last token request
	failedAt time.Time
}

// NewTokens returns Tokens that request the first token when it is needed.
func NewTokens(o TokenOptions) *Tokens {
	client := *o.Client
	client.Transport, client.CheckRedirect = httpclient.Wrap(client.Transport), followWithinOrigin
	o.Client = &client
	params := url.Values{}
	for name, value := range o.Params {
		params.Set(name, value)
	}
	return &Tokens{o: o, config: clientcredentials.Config{
		ClientID: o.ClientID, ClientSecret: o.Secret, TokenURL: EncodeURL(o.URL), Scopes: o.Scopes, EndpointParams: params,
	}}
}

const maxTokenRedirects = 5

// followWithinOrigin follows a redirect to the same scheme, host and port. No other server may get the credentials.
func followWithinOrigin(next *http.Request, earlier []*http.Request) error {
	if len(earlier) > maxTokenRedirects || normalOrigin(next.URL) != normalOrigin(earlier[0].URL) {
		return http.ErrUseLastResponse
	}
	return nil
}

func normalOrigin(u *url.URL) string {
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
}

// errorCacheTime is how long other attempts reuse an error, so that a failing token server doesn't get a request for
// each waiting event.
const errorCacheTime = time.Second

// AccessToken returns the token without its type, for protocols other than HTTP. Its errors contain no secret.
func (t *Tokens) AccessToken(ctx context.Context) (string, error) {
	header, err := t.get(ctx)
	_, token, _ := strings.Cut(header, " ")
	return token, err
}

// get returns the Authorization header. Its errors contain no secret.
func (t *Tokens) get(ctx context.Context) (string, error) {
	if header, err := t.cached(); header != "" || err != nil {
		return header, err
	}
	// The request continues for the other attempts if ctx ends.
	shared := context.WithoutCancel(ctx)
	select {
	case result := <-t.requests.DoChan("", func() (any, error) { return t.request(shared) }):
		header, _ := result.Val.(string)
		return header, result.Err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// cached returns the valid token, or the error of a request that has just failed.
func (t *Tokens) cached() (header string, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.o.Now()
	if t.header != "" && (t.renewAt.IsZero() || now.Before(t.renewAt)) {
		return t.header, nil
	}
	if t.err != nil && now.Sub(t.failedAt) < errorCacheTime {
		return "", t.err
	}
	return "", nil
}

func (t *Tokens) request(ctx context.Context) (header string, err error) {
	if header, err := t.cached(); header != "" || err != nil { // Another request has just finished.
		return header, err
	}
	limited, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, t.o.Client), t.o.Timeout)
	defer cancel()
	began := t.o.Now()
	token, err := t.config.Token(limited)
	if err != nil {
		err = tokenError(ctx, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.err, t.failedAt = err, t.o.Now()
		return "", t.err
	}
	t.header, t.renewAt, t.err = token.Type()+" "+token.AccessToken, time.Time{}, nil
	if !token.Expiry.IsZero() {
		t.renewAt = began.Add(token.Expiry.Sub(began) * 4 / 5)
	}
	return t.header, nil
}

// NoTokenPrefix begins the error of an attempt that has got no token. The text is stored.
const NoTokenPrefix = "no access token: "

// tokenError returns the error of a token request without its cause, which can contain a secret. It keeps only whether
// the relay's proxy or resolver is at fault.
func tokenError(ctx context.Context, cause error) error {
	text := NoTokenPrefix + describeTokenError(cause)
	service := sender.Surroundings{}.Unreachable(ctx, cause)
	if service != "" {
		return &sender.CutOffError{By: service, Text: text}
	}
	return errors.New(text)
}

// describeTokenError omits the body of the token server's response, which can contain a secret.
func describeTokenError(err error) string {
	var answer *oauth2.RetrieveError
	if !errors.As(err, &answer) {
		return sender.Describe(err)
	}
	text := "the token server answered"
	if answer.Response != nil {
		text += fmt.Sprintf(" %d", answer.Response.StatusCode)
	}
	if answer.ErrorCode != "" {
		text += " " + answer.ErrorCode
	}
	return text
}

// invalidate discards a token that the receiver has rejected.
func (t *Tokens) invalidate(header string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.header == header {
		t.header = ""
	}
}
