package signature

import (
	"errors"
	"maps"
	"net/http"
	"regexp"
	"testing"
	"time"
)

func TestResignedRequestVerifiesLater(t *testing.T) {
	t.Parallel()
	const secret = "00ff00ff"
	refused := map[string]error{
		"standard-ed25519": ErrPublicKey, "discord": ErrPublicKey, "sendgrid": ErrPublicKey,
		"square": ErrSignedURL, "hubspot": ErrSignedURL, "trello": ErrSignedURL, "mailgun": ErrInBody, "linear": ErrInBody,
	}
	schemes := map[string]Scheme{
		"bearer":             {Header: "Authorization", Form: Token, Prefix: "Bearer "},
		"pairs without time": {Header: "X-Sig", Form: KeyValue, Separator: ";", SignatureKey: "s", Template: "{body}"},
		"signed headers": {
			Header: "X-Sig", TimeHeader: "X-Time", Template: "{method}{header:x-time}{header:X-Topic}{json:a}{body}",
		},
	}
	maps.Copy(schemes, presets)
	for name, scheme := range schemes {
		resigner, err := NewResigner(scheme, secret)
		if !errors.Is(err, refused[name]) {
			t.Errorf("%s: error %v, want %v", name, err, refused[name])
		}
		if err != nil {
			continue
		}
		verifier, err := NewVerifier(scheme, []string{secret}, Limits{MaxAge: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		m := Message{Time: time.Now(), Method: "POST", Body: []byte(`{"a": 1}`), Header: http.Header{"X-Topic": {"t"}}}
		m.Header.Set(scheme.IDHeader, "id.1")
		m.Header.Set(scheme.TimeHeader, "1700000000")
		m.Header = resigner.Sign(m)
		if err := verifier.Verify(m); err != nil {
			t.Errorf("%s: %v: %v", name, m.Header, err)
		}
	}
}

func TestResignerKeepsTheSendersHeaderNames(t *testing.T) {
	t.Parallel()
	resigner, err := NewResigner(presets["standard"], "secret")
	if err != nil {
		t.Fatal(err)
	}
	got := resigner.Sign(Message{Time: time.Now(), Header: http.Header{"Svix-Id": {"msg.1"}}})
	if len(got) != 3 || got.Get("Svix-Id") != "msg.1" || got.Get("Svix-Signature") == "" {
		t.Errorf("headers %v, want the three of Svix", got)
	}
	if _, err := NewResigner(presets["standard"], "whpk_AAAA"); !errors.Is(err, ErrPublicKey) {
		t.Errorf("a public key: error %v", err)
	}
}

// Signers with equal schemes share their format. The test is not parallel, so that these two do.
func TestLayoutOfOneRequestChangesNoOtherSignature(t *testing.T) {
	scheme := Scheme{
		IsCustom: true, Header: "X-Sig", Form: KeyValue, Separator: ",", SignatureKey: "v1", TimeKey: "t",
		Template: "{timestamp}.{body}",
	}
	outbound, err := NewSigner(scheme, []string{"secret"})
	if err != nil {
		t.Fatal(err)
	}
	resigner, err := NewResigner(scheme, "secret")
	if err != nil {
		t.Fatal(err)
	}
	layout := func(header string) string { return regexp.MustCompile(`=\w+`).ReplaceAllString(header, "=1") }
	for _, received := range []string{"v1=1, t=1", "t=1,v1=1"} {
		m := Message{Time: time.Now(), Header: http.Header{"X-Sig": {received}}}
		if got := layout(resigner.Sign(m).Get("X-Sig")); got != received {
			t.Errorf("%q is signed again as %q", received, got)
		}
		if got := layout(outbound.Sign(Message{Time: time.Now()})[0].Value); got != "t=1,v1=1" {
			t.Errorf("after %q, a destination gets %q", received, got)
		}
	}
}
