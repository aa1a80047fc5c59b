package webhook

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/receivers"
)

// serveRaw calls serve for each connection, and returns the URL.
func serveRaw(t *testing.T, serve func(net.Conn, *bufio.Reader)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			serving.Go(func() {
				defer c.Close()
				serve(c, bufio.NewReader(c))
			})
		}
	})
	t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	return "http://" + listener.Addr().String() + "/hooks"
}

// readRequest reads one request, and reports whether it was complete.
func readRequest(r *bufio.Reader) bool {
	request, err := http.ReadRequest(r)
	if err == nil {
		_, err = io.Copy(io.Discard, request.Body)
	}
	return err == nil
}

// answering returns the URL of a server that answers a request with a text, and closes the connection.
func answering(t *testing.T, text string) string {
	return serveRaw(t, func(c net.Conn, r *bufio.Reader) {
		if readRequest(r) {
			_, _ = io.WriteString(c, text)
		}
	})
}

// outcomeOf returns the status and the response of a round's first attempt.
func outcomeOf(r sender.Result) string {
	if r.Attempts[0].Error != "" {
		return "failed"
	}
	return strings.TrimSpace(fmt.Sprint(r.Attempts[0].Status, " ", r.Attempts[0].Answer))
}

func TestBodiesOfAnySizeHaveTheirLengthAndShareAConnection(t *testing.T) {
	receivers.Each(t, func(t *testing.T, p receivers.Protocol) {
		r := receivers.Start(t, p, func(w http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			fmt.Fprint(w, r.URL.RequestURI(), " ", r.Header.Get("Content-Length"), " ", len(body), " ", r.ProtoMajor)
		})
		o, major := optionsFor(t, r.URL+"/a%20b?c=d", r.TLS), map[bool]int{false: 1, true: 2}[p == receivers.HTTP2]
		for _, size := range []int{0, 1, 5 << 10, 70 << 10, 1 << 20} {
			got := outcomeOf(sendEvent(t, o, &outbox.Event{ID: "1", Payload: make([]byte, size)}, 1))
			if want := fmt.Sprintf("200 /a%%20b?c=d %[1]d %[1]d %d", size, major); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		// net/http gives a connection up if its writer hasn't finished 50 ms after the response.
		if n := r.Connections(); n > 2 {
			t.Errorf("five requests took %d connections", n)
		}
	})
}

func TestFormsOfAResponse(t *testing.T) {
	const ok, length = "HTTP/1.1 200 OK\r\n", "Content-Length: 2\r\n\r\nok"
	const chunked = ok + "Transfer-Encoding: chunked\r\n\r\n"
	const hints = "HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\nHTTP/1.1 100 Continue\r\n\r\n"
	for name, c := range map[string]struct{ response, want string }{
		"length":            {ok + length, "200 ok"},
		"no content":        {"HTTP/1.1 204 No Content\r\n\r\n", "204"},
		"chunked":           {chunked + "2\r\nok\r\n0\r\n\r\n", "200 ok"},
		"trailer":           {chunked + "1;x=y\r\no\r\n1\r\nk\r\n0\r\nA: b\r\n\r\n", "200 ok"},
		"bad chunk":         {chunked + "zz\r\nok\r\n0\r\n\r\n", "200"},
		"until the end":     {ok + "\r\nok", "200 ok"},
		"HTTP/1.0":          {"HTTP/1.0 200 OK\r\n" + length, "200 ok"},
		"early hints first": {hints + ok + length, "200 ok"},
		"endless hints":     {strings.Repeat(hints, 2000) + ok + length, "failed"},
		"bare line ends":    {"HTTP/1.1 200 OK\nContent-Length: 2\n\nok", "200 ok"},
		"no reason":         {"HTTP/1.1 200\r\n" + length, "200 ok"},
		"long header":       {ok + "X: " + strings.Repeat("x", 60<<10) + "\r\n" + length, "200 ok"},
		"too long a header": {ok + "X: " + strings.Repeat("x", 70<<10) + "\r\n" + length, "failed"},
		"no HTTP":           {"SSH-2.0-OpenSSH_9.2\r\n", "failed"},
		"bad length":        {ok + "Content-Length: two\r\n\r\nok", "failed"},
		"two lengths":       {ok + "Content-Length: 3\r\n" + length + "!", "failed"},
		"bad status":        {"HTTP/1.1 OK\r\n\r\n", "failed"},
		"bad header":        {ok + "no colon\r\n\r\n", "failed"},
		"nothing":           {"", "failed"},
		"more than asked":   {ok + length + "HTTP/1.1 500 No\r\n\r\n", "200 ok"},
	} {
		if got := outcomeOf(send(t, optionsFor(t, answering(t, c.response), nil), "1", 1)); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestSwitchOfProtocolsIsAFailureThatHoldsNoWorker(t *testing.T) {
	url := serveRaw(t, func(c net.Conn, r *bufio.Reader) {
		if readRequest(r) {
			_, _ = io.WriteString(c, "HTTP/1.1 101 Up\r\nUpgrade: x\r\nConnection: upgrade\r\nContent-Length: 5\r\n\r\n")
			_, _ = io.Copy(io.Discard, c)
		}
	})
	if result := send(t, optionsFor(t, url, nil), "1", 1); result.Verdict.Delivered || outcomeOf(result) != "101" {
		t.Errorf("got %+v, want a failure with the status 101", result)
	}
}

func TestResponseCountsOnceItsHeaderIsComplete(t *testing.T) {
	const header, body = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n", "abcde"
	for n := range len(header+body) + 1 {
		result := send(t, optionsFor(t, answering(t, (header + body)[:n]), nil), "1", 1)
		if want := n >= len(header); result.Verdict.Delivered != want {
			t.Errorf("cut after %d bytes: %+v, want delivered %t", n, result, want)
		}
		if text := result.Attempts[0].Error; n == 0 && !strings.Contains(text, "without a response") {
			t.Errorf("no response is recorded as %q", text)
		}
	}
}

func TestServerThatClosesWithoutNoticeGetsEachRequestOnce(t *testing.T) {
	var requests atomic.Int64
	o := optionsFor(t, serveRaw(t, func(c net.Conn, r *bufio.Reader) {
		if readRequest(r) {
			requests.Add(1)
			_, _ = io.WriteString(c, unasked["200"])
		}
	}), nil)
	for n := range 50 {
		if result := send(t, o, "1", 1); !result.Verdict.Delivered {
			t.Fatalf("request %d: %+v", n, result)
		}
	}
	if n := requests.Load(); n != 50 {
		t.Errorf("%d requests arrived, want 50", n)
	}
}

func TestRefusalBeforeTheWholeRequestIsRecorded(t *testing.T) {
	for name, lingers := range map[string]bool{"the server waits": true, "the server closes": false} {
		t.Run(name, func(t *testing.T) {
			o := optionsFor(t, serveRaw(t, func(c net.Conn, r *bufio.Reader) {
				_, _ = http.ReadRequest(r)
				_, _ = io.WriteString(c, "HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
				if lingers {
					<-t.Context().Done()
				}
			}), nil)
			event := &outbox.Event{ID: "1", Payload: make([]byte, 32<<20)}
			for range 30 {
				if result := sendEvent(t, o, event, 1); outcomeOf(result) != "413" {
					t.Fatalf("got %+v, want 413", result.Attempts)
				}
			}
		})
	}
}

func TestTimeoutAndContextEndAnAttemptAtAnyByte(t *testing.T) {
	const header = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\n"
	for _, n := range []int{0, 5, 20, len(header) - 1} {
		ctx, cancel := context.WithCancel(t.Context())
		var cancels atomic.Bool
		o := optionsFor(t, serveRaw(t, func(c net.Conn, r *bufio.Reader) {
			if readRequest(r) {
				_, _ = io.WriteString(c, header[:n])
				if cancels.Load() {
					cancel()
				}
				_, _ = io.Copy(io.Discard, c)
			}
		}), nil)
		hasty := o
		hasty.Timeout = 50 * time.Millisecond
		if attempt := send(t, hasty, "1", 1).Attempts[0]; attempt.Failure != outbox.TimedOut {
			t.Errorf("silence after %d bytes: %+v", n, attempt)
		}
		cancels.Store(true)
		_, err := NewSender(o).Send(ctx, sender.Round{Event: &outbox.Event{ID: "1"}, First: 1, Attempts: 3})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("cancelled after %d bytes: %v", n, err)
		}
	}
}

func TestUnknownCertificateFailsTheAttempt(t *testing.T) {
	for _, p := range []receivers.Protocol{receivers.TLS, receivers.HTTP2} {
		r := receivers.Start(t, p, func(http.ResponseWriter, *http.Request) {})
		if got := send(t, optionsFor(t, r.URL, nil), "1", 1).Attempts[0].Error; !strings.Contains(got, "certificate") {
			t.Errorf("%s: the error is %q", p, got)
		}
	}
}
