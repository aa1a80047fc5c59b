package webhook

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/receivers"
)

// badBodies write a response with a status, and a body that can't be read to its end.
var badBodies = map[string]func(w http.ResponseWriter, r *http.Request, status int){
	"late": func(w http.ResponseWriter, r *http.Request, status int) {
		w.WriteHeader(status)
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	},
	"cut short": func(w http.ResponseWriter, _ *http.Request, status int) {
		w.Header().Set("Content-Length", "100")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "ok")
	},
	"long": func(w http.ResponseWriter, _ *http.Request, status int) {
		w.WriteHeader(status)
		_, _ = w.Write(make([]byte, 70_000))
	},
}

func TestStatusAndHeadersDecideWhateverTheBody(t *testing.T) {
	verdicts := map[int]outbox.Verdict{200: {Delivered: true}, 410: {Permanent: true}, 429: {RetryAfter: time.Minute}}
	receivers.Each(t, func(t *testing.T, p receivers.Protocol) {
		for name, write := range badBodies {
			for status, want := range verdicts {
				r := receivers.Start(t, p, func(w http.ResponseWriter, r *http.Request) {
					_, _ = io.Copy(io.Discard, r.Body)
					if r.Header.Get("Idempotency-Key") == "bad" {
						w.Header().Set("Retry-After", "60")
						write(w, r, status)
					}
				})
				o := optionsFor(t, r.URL, r.TLS)
				send(t, o, "opens the connection", 1)
				hasty := o
				if name == "late" {
					hasty.Timeout = 250 * time.Millisecond
				}
				got := send(t, hasty, "bad", 3)
				if last := got.Attempts[len(got.Attempts)-1]; got.Verdict != want || last.Error != "" {
					t.Errorf("%d with a body that is %s: %+v, error %q; want %+v", status, name, got.Verdict, last.Error, want)
				}
				if next := send(t, o, "good", 1); !next.Verdict.Delivered {
					t.Errorf("after a body that is %s: %+v", name, next)
				}
			}
		}
	})
}

func TestTokenIsRenewedWithoutWaitingForTheBodyOfA401(t *testing.T) {
	r := receivers.Start(t, receivers.HTTP1, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.Header.Get("Authorization") == "Bearer t1" {
			badBodies["late"](w, r, http.StatusUnauthorized)
		}
	})
	server := &tokenServer{}
	server.status.Store(http.StatusOK)
	o := optionsFor(t, r.URL, nil)
	o.Timeout, o.Tokens = 3*time.Second, NewTokens(TokenOptions{
		URL: "https://tokens.example", Client: &http.Client{Transport: server}, Timeout: time.Minute, Now: time.Now,
	})
	if got := send(t, o, "1", 1); !got.Verdict.Delivered {
		t.Errorf("not delivered: %+v", got)
	}
}

func TestRetryAfterIsReadInItsCommonForms(t *testing.T) {
	var value atomic.Value
	r := receivers.Start(t, receivers.HTTP1, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Date", "Fri, 02 Jan 2026 03:04:05 GMT")
		w.Header().Set("Retry-After", value.Load().(string))
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	o := optionsFor(t, r.URL, nil)
	for text, seconds := range map[string]time.Duration{
		"7.5": 8, "7.000": 7, "0.001": 1, ".5": 1, "7, 7": 7, "7.5, 7.5": 8, "99999999999999999999.5": 3600,
		"Fri, 2 Jan 2026 03:04:35 GMT": 30, "Fri, 02 Jan 2026 03:04:35 UTC": 30, "Fri, 02 Jan 2026 04:04:35 +0100": 30,
		"2026-01-02T03:04:35Z": 30, "NaN": 0, "Inf": 0, "-0.5": 0, "1.2.3": 0, ".": 0,
	} {
		value.Store(text)
		if got := send(t, o, "1", 1).Verdict.RetryAfter; got != seconds*time.Second {
			t.Errorf("Retry-After: %s is %s, want %s", text, got, seconds*time.Second)
		}
	}
}

func TestEachAttemptRecordsTheTargetOfARedirect(t *testing.T) {
	receivers.Each(t, func(t *testing.T, p receivers.Protocol) {
		var location atomic.Value
		r := receivers.Start(t, p, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", location.Load().(string))
			w.WriteHeader(http.StatusPermanentRedirect)
		})
		o := optionsFor(t, r.URL+"/a/hooks", r.TLS)
		o.Authorization = "Bearer the-token"
		for sent, want := range map[string]string{
			"https://www.example.com/hooks":        "https://www.example.com/hooks",
			"hooks/":                               r.URL + "/a/hooks/",
			"https://u:p@example.com/?key=k&b=2#f": "https://example.com/?…",
			"https://example.com/the-token":        "https://example.com/‹hidden›",
			"https://example.com/100%?key=k":       "https://example.com/100%?…",
			"":                                     "",
		} {
			location.Store(sent)
			for i, attempt := range send(t, o, "1", 2).Attempts {
				var stored struct{ Location, Error string }
				text, _ := json.Marshal(attempt)
				if err := json.Unmarshal(text, &stored); err != nil || stored.Location != want || attempt.Status != 308 {
					t.Errorf("attempt %d with Location %q is stored as %s, want the location %q", i+1, sent, text, want)
				}
			}
		}
	})
}

func TestNoPartOfASecretIsRecorded(t *testing.T) {
	const secret = "S3CR3T/0123+4567&89abcdef=="
	signer, err := signature.NewSigner(signature.Scheme{Header: "X-Gitlab-Token", Form: signature.Token}, []string{secret})
	if err != nil {
		t.Fatal(err)
	}
	var echo atomic.Value
	r := receivers.Start(t, receivers.HTTP1, func(w http.ResponseWriter, _ *http.Request) {
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, echo.Load().(string))
	})
	const header = "HTTP/1.1 400 No\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s"
	whole := func(body string) string { return fmt.Sprintf(header, len(body), body) }
	echoes := map[string]string{
		"across the cut":    whole(strings.Repeat("x", maxRecorded-20) + secret),
		"many times":        whole(strings.Repeat(secret, 3000)),
		"cut short":         fmt.Sprintf(header, 100, secret[:20]),
		"as PHP's JSON":     whole(strings.ReplaceAll(secret, "/", `\/`)),
		"as Go's JSON":      whole(strings.ReplaceAll(secret, "&", `\u0026`)),
		"in HTML":           whole(strings.ReplaceAll(secret, "&", "&amp;") + "</p>"),
		"in a URL":          whole(url.QueryEscape(secret)),
		"instead of HTTP":   secret + "\r\n\r\n",
		"in a wrong header": "HTTP/1.1 400 No\r\n" + secret + "\r\n\r\n",
	}
	host := strings.TrimPrefix(r.URL, "http://")
	for place, configure := range map[string]func(*Options){
		"auth.bearer":   func(o *Options) { o.Authorization = "Bearer " + secret },
		"auth.basic":    func(o *Options) { o.Authorization = BasicAuthorization("user", secret) },
		"a header":      func(o *Options) { o.Header = []message.Field{{Name: "X-Key", Value: secret}} },
		"Authorization": func(o *Options) { o.Header = []message.Field{{Name: "Authorization", Value: "Token " + secret}} },
		"gitlab-token":  func(o *Options) { o.Signer = signer },
		"the query":     func(o *Options) { o.Address = addressOf(t, r.URL+"/?key="+url.QueryEscape(secret)) },
		"the user info": func(o *Options) { o.Address = addressOf(t, "http://u:"+url.QueryEscape(secret)+"@"+host) },
	} {
		o := optionsFor(t, r.URL, nil)
		configure(&o)
		for form, response := range echoes {
			echo.Store(response)
			attempt := send(t, o, "1", 1).Attempts[0]
			recorded := attempt.Answer + attempt.Error
			if strings.Contains(recorded, "S3CR") || !strings.Contains(recorded, "‹hidden›") {
				t.Errorf("the secret of %s, echoed %s, is recorded as …%s", place, form, recorded[max(0, len(recorded)-60):])
			}
		}
	}
}
