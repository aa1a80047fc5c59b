package webhook

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
)

// renegotiatingServer is `openssl s_server`, since Go's server can't renegotiate.
type renegotiatingServer struct {
	t           *testing.T
	input       io.Writer
	output      *bufio.Scanner
	url         string
	certificate tls.Certificate
}

func startRenegotiatingServer(t *testing.T) *renegotiatingServer {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	certificate, key := filepath.Join(t.TempDir(), "certificate"), filepath.Join(t.TempDir(), "key")
	if out, err := exec.CommandContext(ctx, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
		"ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=the-relay", "-addext", "subjectAltName=IP:127.0.0.1",
		"-out", certificate, "-keyout", key).CombinedOutput(); err != nil {
		t.Fatalf("create a certificate with openssl: %v: %s", err, out)
	}
	server := exec.CommandContext(ctx, "openssl", "s_server", "-tls1_2", "-accept", "127.0.0.1:0",
		"-cert", certificate, "-key", key, "-CAfile", certificate)
	output, written, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer written.Close()
	server.Stdout, server.Stderr = written, written
	s := &renegotiatingServer{t: t, output: bufio.NewScanner(output)}
	if s.input, err = server.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if s.certificate, err = tls.LoadX509KeyPair(certificate, key); err != nil {
		t.Fatal(err)
	}
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Wait() // the end of the test's context kills it
		output.Close()
	})
	s.url = "https://" + s.await("ACCEPT ")
	return s
}

// await returns what follows a text in the next line of output that has it.
func (s *renegotiatingServer) await(text string) string {
	for s.output.Scan() {
		if _, rest, found := strings.Cut(s.output.Text(), text); found {
			return rest
		}
	}
	return ""
}

// request starts a delivery, and has the server ask for a client certificate once the request has arrived.
func (s *renegotiatingServer) request(certificates ...tls.Certificate) <-chan sender.Result {
	roots := x509.NewCertPool()
	roots.AddCert(s.certificate.Leaf)
	o := optionsFor(s.t, s.url, &tls.Config{RootCAs: roots, Certificates: certificates})
	result := make(chan sender.Result, 1)
	go func() { result <- send(s.t, o, "1", 1) }()
	s.await("Content-Length")
	_, _ = io.WriteString(s.input, "R\n")
	return result
}

func TestServerMayAskForTheClientCertificateByRenegotiation(t *testing.T) {
	s := startRenegotiatingServer(t)
	result := s.request(s.certificate)
	if subject := s.await("depth=0"); !strings.Contains(subject, "the-relay") {
		t.Fatalf("the server got no client certificate: %+v", <-result)
	}
	_, _ = io.WriteString(s.input, "HTTP/1.1 204 No Content\r\n\r\n")
	if got := <-result; !got.Verdict.Delivered {
		t.Errorf("not delivered: %+v", got)
	}
}

func TestRenegotiationIsRefusedWithoutAClientCertificate(t *testing.T) {
	got := <-startRenegotiatingServer(t).request()
	if !strings.Contains(got.Attempts[0].Error, "no renegotiation") {
		t.Errorf("got %+v, want a refused renegotiation", got)
	}
}
