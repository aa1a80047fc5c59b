package webhook

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"maps"
	"math/big"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/property"
)

// Whatever a receiver sends on a kept connection before the next request, no request gets another one's response.
func TestOutcomeIsWhatTheReceiverMeant(t *testing.T) {
	defer log.SetOutput(log.Writer())
	log.SetOutput(io.Discard) // net/http logs unsolicited responses
	for name, secure := range map[string]*tls.Config{
		"http": nil, "https": {Certificates: []tls.Certificate{quickCertificate(t)}},
	} {
		t.Run(name, func(t *testing.T) {
			property.CheckFew(t, func(rt *rapid.T) { checkOutcomes(t, rt, name, secure) })
		})
	}
}

// quickCertificate is one whose handshakes are quick.
func quickCertificate(t *testing.T) tls.Certificate {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}
}

func checkOutcomes(t *testing.T, rt *rapid.T, scheme string, secure *tls.Config) {
	r := newReceiver(t, secure)
	transport := httpclient.New(&http.Transport{
		DialContext:     func(context.Context, string, string) (net.Conn, error) { return r.dial() },
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, MaxConnsPerHost: 1,
	}, httpclient.Options{})
	defer func() {
		transport.CloseIdleConnections()
		r.listener.Close()
		r.serving.Wait()
	}()
	o := optionsBy(t, scheme+"://"+r.listener.Addr().String(), transport)
	for n := range rapid.IntRange(2, 6).Draw(rt, "requests") {
		afterwards := append(slices.Sorted(maps.Keys(unasked)), "nothing", "nothing", "nothing", "end", "reset")
		s := step{
			status: rapid.SampledFrom([]int{200, 202, 410, 429, 500, 503}).Draw(rt, "status"),
			form:   rapid.SampledFrom(slices.Sorted(maps.Keys(forms))).Draw(rt, "form"),
			size:   rapid.SampledFrom([]int{2, 40 << 10}).Draw(rt, "size"),
			drop:   rapid.IntRange(0, 5).Draw(rt, "drop") == 5,
			pause:  rapid.Bool().Draw(rt, "pause"),
			after:  rapid.SampledFrom(afterwards).Draw(rt, "after"),
		}
		r.mu.Lock()
		r.steps = append(r.steps, s)
		r.mu.Unlock()
		attempt := sendEvent(t, o, &outbox.Event{ID: strconv.Itoa(n), Payload: make([]byte, s.size)}, 1).Attempts[0]
		got := map[bool]string{false: strconv.Itoa(attempt.Status), true: "no answer"}[attempt.Error != ""]
		r.mu.Lock()
		want := r.meant[n]
		r.mu.Unlock()
		if got != want {
			rt.Fatalf("request %d has the outcome %s, want %s", n, got, want)
		}
		if want != "no answer" {
			if err := r.disturb(s); err != nil {
				rt.Fatal(err)
			}
		}
	}
}

func Test408ThatEndsAKeptConnectionRepeatsTheRequest(t *testing.T) {
	const failed = "HTTP/1.1 503 No\r\nContent-Length: 0\r\n\r\n"
	for name, c := range map[string]struct {
		kept, fresh   string
		want, arrived int
	}{
		"408 that crosses the request":  {unasked["408"], failed, 503, 2},
		"408 on both connections":       {unasked["408"], unasked["408"], 408, 2},
		"408 that keeps the connection": {"HTTP/1.1 408 Slow\r\nContent-Length: 0\r\n\r\n", failed, 408, 1},
		"another status":                {failed, unasked["200"], 503, 1},
	} {
		t.Run(name, func(t *testing.T) {
			var connections, arrived atomic.Int64
			o := optionsFor(t, serveRaw(t, func(conn net.Conn, reader *bufio.Reader) {
				answer := c.fresh
				if connections.Add(1) == 1 && readRequest(reader) {
					_, _ = io.WriteString(conn, unasked["200"])
					answer = c.kept
				}
				if readRequest(reader) {
					arrived.Add(1)
					_, _ = io.WriteString(conn, answer)
				}
			}), nil)
			send(t, o, "opens the connection", 1)
			if got := send(t, o, "1", 1).Attempts[0]; got.Status != c.want || arrived.Load() != int64(c.arrived) {
				t.Errorf("got %+v after %d requests, want %d after %d", got, arrived.Load(), c.want, c.arrived)
			}
		})
	}
}
