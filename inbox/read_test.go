package inbox

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// countedBody is a JSON string of a size, and counts the bytes that were read from it.
func countedBody(size int, read *atomic.Int64) io.Reader {
	return io.TeeReader(io.MultiReader(strings.NewReader(`"`), io.LimitReader(letters{}, int64(size-2)),
		strings.NewReader(`"`)), counter{read})
}

type letters struct{}

func (letters) Read(to []byte) (int, error) {
	for i := range to {
		to[i] = 'x'
	}
	return len(to), nil
}

type counter struct{ *atomic.Int64 }

func (c counter) Write(b []byte) (int, error) {
	c.Add(int64(len(b)))
	return len(b), nil
}

func twoPartners(t *testing.T, db Database) *Receiver {
	t.Helper()
	p, q := open(""), open("")
	p.MaxBody, q.MaxBody, q.Name = 25<<20, 25<<20, "q"
	receiver, err := NewReceiver(Options{Database: db, Tables: testTables, Partners: []Partner{p, q}})
	if err != nil {
		t.Fatal(err)
	}
	return receiver
}

func TestG7BodiesAreBoundedWhileTheDatabaseStalls(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		requests, size int
		isChunked      bool
		most           int64
	}{
		"large":          {16, 20 << 20, false, 20 << 20},
		"large, chunked": {16, 3 << 20, true, 12 << 20},
		"medium":         {1000, 500 << 10, false, 8 << 20},
		"small":          {3000, 30 << 10, false, 32 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				receiver := twoPartners(t, silentDatabase{})
				var read atomic.Int64
				var requests sync.WaitGroup
				defer requests.Wait()
				for range c.requests {
					requests.Go(func() {
						request := httptest.NewRequest(http.MethodPost, "/webhooks/p", countedBody(c.size, &read))
						if !c.isChunked {
							request.ContentLength = int64(c.size)
						}
						response := httptest.NewRecorder()
						receiver.ServeHTTP(response, request)
						wants(t, response, http.StatusServiceUnavailable, "try again later")
					})
				}
				synctest.Wait()
				if got := read.Load(); got > c.most || got < int64(c.size) {
					t.Errorf("%d bytes are in memory, want one body or more, and at most %d", got, c.most)
				}
			})
		})
	}
}

func TestBodyOfUnknownLengthIsReadUpToItsLimit(t *testing.T) {
	t.Parallel()
	partner := open("")
	partner.MaxBody = 2 << 20
	d := newFixture(t, partner)
	for size, want := range map[int]int{
		2: 200, smallBody: 200, smallBody + 1: 200, mediumBody + 1: 200, 2 << 20: 200, 2<<20 + 1: 413,
	} {
		for _, declared := range []int64{-1, 0, 2, int64(size)} {
			request := httptest.NewRequest(http.MethodPost, "/webhooks/p", countedBody(size, new(atomic.Int64)))
			request.ContentLength = declared
			response := httptest.NewRecorder()
			d.receiver.ServeHTTP(response, request)
			if response.Code != want {
				t.Errorf("%d bytes, declared as %d, got %d, want %d", size, declared, response.Code, want)
			}
		}
	}
	wantRow(t, d.Database, `SELECT sum(length(body)) FROM webhook_inbox`, fmt.Sprint(2+2*smallBody+1+mediumBody+1+2<<20))
	for _, class := range d.receiver.classes {
		if class.used != 0 {
			t.Errorf("%d bytes were not returned to the budget of bodies up to %d", class.used, class.upTo)
		}
	}
}

func TestCompressedBodyCountsWithItsLargestSize(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		receiver := twoPartners(t, silentDatabase{})
		d, bomb := fixture{receiver: receiver}, gzipped(list("1", 2<<20))
		var requests sync.WaitGroup
		defer requests.Wait()
		requests.Go(func() { d.ask("POST", "/webhooks/p", bomb, "Content-Encoding", "gzip") })
		synctest.Wait()
		large := receiver.classes[2]
		large.mu.Lock()
		defer large.mu.Unlock()
		if large.used < 4<<20 {
			t.Errorf("a body that expands to 4 MiB counts as %d bytes", large.used)
		}
	})
}

func TestG6StalledBodyGivesWayOnlyToAWaitingRequest(t *testing.T) {
	t.Parallel()
	d := newFixture(t)
	receiver := twoPartners(t, d.receiver.o.Database)
	server := httptest.NewServer(receiver)
	defer server.Close()
	announce := func(size int) net.Conn {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "POST /webhooks/p HTTP/1.1\r\nHost: inbox\r\nContent-Length: %d\r\n\r\n\"", size)
		return conn
	}
	status := func(conn net.Conn) int {
		defer conn.Close()
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		return response.StatusCode
	}
	slow, stalled := announce(2), announce(25<<20)
	await.For(t, "the stalled request to have its budget", func() bool {
		large := receiver.classes[2]
		large.mu.Lock()
		defer large.mu.Unlock()
		return large.used > 0
	})
	large := announce(8 << 20)
	io.WriteString(large, strings.Repeat("x", 8<<20-2)+`"`)
	io.WriteString(slow, `"`) // It has been silent for as long as the stalled one.
	if got := fmt.Sprint(status(stalled), status(large), status(slow)); got != "503 200 200" {
		t.Errorf("the stalled, the waiting and a slow small request got %s, want 503 200 200", got)
	}
}

func TestG6FloodDelaysNoOtherPartner(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flooding []string
		size     int
		want     time.Duration // A commit takes a second.
	}{
		"small requests":  {[]string{"p"}, 10, time.Second},
		"medium requests": {[]string{"p"}, 900 << 10, time.Second},
		"two floods":      {[]string{"p", "q"}, 10, 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				partners := []Partner{open(""), open(""), open("")}
				partners[1].Name, partners[2].Name = "q", "payments"
				receiver, err := NewReceiver(Options{Database: slowPool{inUse: make(chan struct{}, 12)}, Partners: partners})
				if err != nil {
					t.Fatal(err)
				}
				d, body := fixture{receiver: receiver}, `"`+strings.Repeat("x", c.size)+`"`
				var flood sync.WaitGroup
				defer flood.Wait()
				for _, partner := range c.flooding {
					for range 40 {
						flood.Go(func() { d.ask("POST", "/webhooks/"+partner, body) })
					}
					synctest.Wait()
				}
				began := time.Now()
				wants(t, d.ask("POST", "/webhooks/payments", body), 200, "")
				if took := time.Since(began); took != c.want {
					t.Errorf("the other partner's request took %s, want %s", took, c.want)
				}
			})
		})
	}
}

func TestPartnersTakeTurnsAtABudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, order := newBudget(10, 0, 100), ""
		release, _ := b.take(t.Context(), "a", 10)
		gone, cancel := context.WithCancel(t.Context())
		for _, partner := range "xaaabb" {
			ctx := map[bool]context.Context{true: gone, false: t.Context()}[partner == 'x']
			go func() {
				if release, err := b.take(ctx, string(partner), 25); err == nil {
					order += string(partner)
					release()
				}
			}()
			synctest.Wait()
		}
		cancel()
		synctest.Wait()
		release()
		synctest.Wait()
		if order != "babaa" || b.used != 0 || b.isContended() {
			t.Errorf("the order is %s, want babaa; %d are still used", order, b.used)
		}
	})
}

func TestRateLimitCountsOnlyVerifiedRequests(t *testing.T) {
	t.Parallel()
	d := newFixture(t, Partner{Name: "p", Preset: "github", Secrets: []string{"s"}, RateLimit: 0.001})
	var got []int
	for n, secret := range []string{"wrong", "wrong", "s", "s", "wrong"} {
		got = append(got, d.ask("POST", "/webhooks/p", `{}`, "X-GitHub-Delivery", fmt.Sprint(n),
			"X-Hub-Signature-256", fmt.Sprintf("sha256=%x", sum256(secret, `{}`))).Code)
	}
	if fmt.Sprint(got) != "[401 401 200 429 401]" {
		t.Errorf("the requests got %v, want 401 401 200 429 401", got)
	}
}

// pipes is a listener whose connections are in memory, so that a test can use them in virtual time.
type pipes struct {
	net.Listener
	accepted chan net.Conn
}

func (p pipes) Accept() (net.Conn, error) {
	if conn, isOpen := <-p.accepted; isOpen {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (p pipes) Close() error   { close(p.accepted); return nil }
func (p pipes) Addr() net.Addr { return &net.UnixAddr{} }

// paced is a body that arrives at 20 kB/s.
type paced struct{ io.Reader }

func (p paced) Read(to []byte) (int, error) {
	n, err := p.Reader.Read(to[:min(len(to), 2000)])
	<-time.After(time.Duration(n) * time.Second / 20_000)
	return n, err
}

// upload sends bodies at once, each at 20 kB/s, to a server with the service's time limits. It counts the statuses.
func upload(t *testing.T, receiver *Receiver, requests, size int, isChunked bool) map[int]int {
	listener := pipes{accepted: make(chan net.Conn)}
	server := &http.Server{Handler: receiver, ReadTimeout: 30 * time.Second, WriteTimeout: time.Minute}
	go server.Serve(listener)
	defer server.Shutdown(t.Context())
	var senders sync.WaitGroup
	answers := make(chan int, requests)
	for range requests {
		senders.Go(func() {
			own, other := net.Pipe()
			defer own.Close()
			listener.accepted <- other
			request, _ := http.NewRequest(http.MethodPost, "http://inbox/webhooks/p",
				paced{countedBody(size, new(atomic.Int64))})
			if !isChunked {
				request.ContentLength = int64(size)
			}
			senders.Go(func() { _ = request.Write(own) }) // It fails if the server answers early.
			status := 0
			if response, err := http.ReadResponse(bufio.NewReader(own), request); err == nil {
				status = response.StatusCode
			}
			answers <- status
		})
	}
	senders.Wait()
	statuses := make(map[int]int)
	for range requests {
		statuses[<-answers]++
	}
	return statuses
}

func TestSlowBodiesThatKeepArrivingAreStored(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		requests, size int
		isChunked      bool
	}{
		"without a length":                 {12, 100_000, true},
		"after a long wait for memory":     {30, 340_000, false},
		"without a length, after the wait": {12, 340_000, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				receiver := twoPartners(t, slowPool{inUse: make(chan struct{}, 100)})
				if got := upload(t, receiver, c.requests, c.size, c.isChunked); got[http.StatusOK] != c.requests {
					t.Errorf("the answers are %v, want only 200", got)
				}
			})
		})
	}
}

func TestG15BodyThatIsNotReadIsLoggedAndCounted(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ requests, size, status int }{
		"it is too slow for the server":    {1, 700_000, http.StatusRequestTimeout},
		"it is too slow while others wait": {12, 1_000_000, http.StatusServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				receiver := twoPartners(t, slowPool{inUse: make(chan struct{}, 100)})
				var logged, counted atomic.Int64
				receiver.o.Log = zerolog.New(io.Discard).Hook(zerolog.HookFunc(func(*zerolog.Event, zerolog.Level, string) {
					logged.Add(1)
				}))
				receiver.o.Answered = func(_ string, status int, _ time.Duration) {
					if status == c.status {
						counted.Add(1)
					}
				}
				upload(t, receiver, c.requests, c.size, false)
				if counted.Load() == 0 || logged.Load() != int64(c.requests) {
					t.Errorf("%d of %d requests were logged, and %d counted with %d",
						logged.Load(), c.requests, counted.Load(), c.status)
				}
			})
		})
	}
}
