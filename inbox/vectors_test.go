package inbox

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/crc32"
	"math/big"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// vector is a request that a partner has signed.
type vector struct {
	Preset  string            `json:"preset"`
	Name    string            `json:"name"` // what is special about it
	Secret  string            `json:"secret"`
	Method  string            `json:"method"`
	URL     string            `json:"url"`
	Headers map[string]string `json:"headers"`
	Body    string            `json:"body"`
	NowUnix *int64            `json:"now_unix"`
	Types   string            `json:"types"` // of its events
	Key     json.RawMessage   `json:"key"`   // that Plaid's API returns

	topics []string
	fetch  signature.Fetch
}

func (v vector) received() signature.Message {
	h := make(http.Header)
	for name, value := range v.Headers {
		h.Set(name, value)
	}
	now := time.Unix(1_700_000_000, 0)
	if v.NowUnix != nil {
		now = time.Unix(*v.NowUnix, 0)
	}
	return signature.Message{Method: v.Method, URL: v.URL, Header: h, Body: []byte(v.Body), Time: now}
}

func (v vector) partner(secrets ...string) Partner {
	return Partner{
		Name: v.Preset, Preset: v.Preset, Secrets: secrets, Topics: v.topics,
		ClientID: "client", KeyURL: "https://keys.example",
	}
}

func (v vector) options() Options {
	return Options{Fetch: v.fetch, Transport: &plaidStandIn{secret: v.Secret, key: string(v.Key)}}
}

func (v vector) verifier(t testing.TB, secrets ...string) signature.Verifier {
	t.Helper()
	p := v.partner(append(secrets, v.Secret)...)
	verifier, err := p.verifierOf(v.options())
	if err != nil {
		t.Fatal(err)
	}
	return verifier
}

// vectors returns signed requests for all presets. None is signed by the code under test.
func vectors(t testing.TB) []vector {
	t.Helper()
	return slices.Concat(
		readVectors(t, "vectors.json"), readVectors(t, "computed.json"), readVectors(t, "libraries.json"),
		plainVectors(), edVectors(t), certificateVectors(t),
	)
}

func readVectors(t testing.TB, file string) []vector {
	t.Helper()
	text, err := os.ReadFile("testdata/" + file)
	if err != nil {
		t.Fatal(err)
	}
	var list []vector
	if err := json.Unmarshal(text, &list); err != nil {
		t.Fatal(err)
	}
	return list
}

func sum256(key, content string) []byte {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(content))
	return mac.Sum(nil)
}

func plainVectors() []vector {
	body := `{"type":"t","data":{"id":"1"},"webhookEvent":"e"}`
	hub := func(preset string) vector {
		return vector{Preset: preset, Secret: "s3cret", Body: body, Headers: map[string]string{
			"X-Hub-Signature": "sha256=" + hex.EncodeToString(sum256("s3cret", body)),
		}}
	}
	return []vector{
		hub("bitbucket"), hub("jira"),
		{Preset: "adyen-platform", Secret: hex.EncodeToString([]byte("key")), Body: body, Headers: map[string]string{
			"hmacsignature": base64.StdEncoding.EncodeToString(sum256("key", body)),
		}},
		{Preset: "gitlab-token", Secret: "token", Body: body, Headers: map[string]string{"X-Gitlab-Token": "token"}},
		{Preset: "cloudevents", Secret: "token", Body: body, Headers: map[string]string{"Authorization": "Bearer token"}},
	}
}

func edVectors(t testing.TB) []vector {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	now, body := int64(1_700_000_000), `{"type":2}`
	stamp, key := fmt.Sprint(now), "whpk_"+base64.StdEncoding.EncodeToString(public)
	sum := ed25519.Sign(private, []byte("m-1."+stamp+"."+body))
	return []vector{
		{Preset: "discord", Secret: hex.EncodeToString(public), Body: body, NowUnix: &now, Headers: map[string]string{
			"X-Signature-Timestamp": stamp, "X-Signature-Ed25519": hex.EncodeToString(ed25519.Sign(private, []byte(stamp+body))),
		}},
		{Preset: "standard-ed25519", Secret: key, Body: body, NowUnix: &now, Headers: map[string]string{
			"webhook-id": "m-1", "webhook-timestamp": stamp,
			"webhook-signature": "v1a," + base64.StdEncoding.EncodeToString(sum),
		}},
	}
}

func certificateVectors(t testing.TB) []vector {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	fetch := func(_ context.Context, address string) ([]byte, error) {
		if !strings.HasPrefix(address, "https://sns.eu-west-1.amazonaws.com/") &&
			!strings.HasPrefix(address, "https://api.paypal.com/") {
			return nil, errors.New("not to be fetched: " + address)
		}
		return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), nil
	}
	sign := func(algorithm crypto.Hash, content string) string {
		digest := algorithm.New()
		digest.Write([]byte(content))
		sum, err := rsa.SignPKCS1v15(rand.Reader, key, algorithm, digest.Sum(nil))
		if err != nil {
			t.Fatal(err)
		}
		return base64.StdEncoding.EncodeToString(sum)
	}
	now, at, topic := int64(1_700_000_000), "2023-11-14T22:13:20Z", "arn:aws:sns:eu-west-1:1:mine"
	sns := func(version string, algorithm crypto.Hash) vector {
		body, _ := json.Marshal(map[string]string{
			"Type": "Notification", "MessageId": "m-" + version, "TopicArn": topic, "Subject": "s", "Message": "hello",
			"Timestamp": at, "SignatureVersion": version,
			"Signature": sign(algorithm, "Message\nhello\nMessageId\nm-"+version+"\nSubject\ns\nTimestamp\n"+at+
				"\nTopicArn\n"+topic+"\nType\nNotification\n"),
			"SigningCertURL": "https://sns.eu-west-1.amazonaws.com/SimpleNotificationService-abc.pem",
		})
		return vector{Preset: "aws-sns", Body: string(body), NowUnix: &now, topics: []string{topic}, fetch: fetch}
	}
	body := `{"event_type":"x"}`
	checksum := crc32.ChecksumIEEE([]byte(body))
	paypal := vector{Preset: "paypal", Secret: "webhook-id", Body: body, fetch: fetch, Headers: map[string]string{
		"Paypal-Transmission-Id": "t-1", "Paypal-Transmission-Time": at, "Paypal-Auth-Algo": "SHA256withRSA",
		"Paypal-Cert-Url":         "https://api.paypal.com/v1/notifications/certs/CERT-1",
		"Paypal-Transmission-Sig": sign(crypto.SHA256, fmt.Sprintf("t-1|%s|webhook-id|%d", at, checksum)),
	}}
	return []vector{sns("1", crypto.SHA1), sns("2", crypto.SHA256), paypal}
}
