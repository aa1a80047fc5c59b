package guides

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
	"github.com/cdc-relay/cdc-relay/test/long"
)

const ownFormat = `
signatures:
  - name: acme
    scheme: { header: X-ACME-Signature, prefix: "sha256=", template: "{body}", type_header: X-Acme-Event }
`

func hexHMAC(key, text string) string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(text))
	return hex.EncodeToString(mac.Sum(nil))
}

func TestG1RowWaitsForItsSignatureFormat(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, "")
	b.Exec(t, b.Register("named")+`; UPDATE cdc_relay.destinations
		SET settings = settings || '{"signature": ["acme", "standard"]}';`+b.Register("inherits"))
	relay := b.Start(t)
	const event = `INSERT INTO outbox_events (id, event_type, payload) VALUES (gen_random_uuid(), 'order.paid', '{}')`
	b.Exec(t, event)
	b.Receiver.Await(1)
	await.For(t, "the parked event", func() bool {
		return database.One[bool](t, b.Database, `SELECT EXISTS (TABLE cdc_relay.dead_letters)`)
	})
	b.AddConfig(t, ownFormat)
	b.ReplaceConfig(t, "enabled: true", "enabled: true, signature: [ acme, standard ]")
	relay.Cmd.Process.Signal(syscall.SIGHUP)
	b.Receiver.Await(2)
	b.Exec(t, event)
	for _, r := range b.Receiver.Await(4)[1:] {
		if !slices.Equal(r.Header["X-Acme-Signature"], []string{"sha256=" + hexHMAC(Secret, r.Body)}) ||
			r.Header.Get("X-Acme-Event") != "order.paid" {
			t.Errorf("a request has the headers %v", r.Header)
		}
	}
	if bad := b.Receiver.BadSignatures(); len(bad) > 0 {
		t.Errorf("signatures of Standard Webhooks that don't verify: %v", bad)
	}
}

func TestPortalExplainsTheFormatAndWarnsOfARotation(t *testing.T) {
	long.Test(t)
	t.Parallel()
	u := browser.OpenPortal(t, func(b *Testbed) {
		b.AddConfig(t, ownFormat)
		b.ReplaceConfig(t, "prefix:", "secret_encoding: hex, prefix:")
		b.ReplaceConfig(t, "enabled: true", "enabled: true, signature: [ acme, standard ]")
	})
	verifyShownSecret := func(n int) {
		t.Helper()
		u.AwaitText("shown only once", "format-secret")
		key, _ := hex.DecodeString(regexp.MustCompile(`[0-9a-f]{64}`).FindString(u.InFrame("document.body.innerText")))
		u.Tap("Done")
		u.Commit("acme")
		if got := u.Received(n); got.Header.Get("X-Acme-Signature") != "sha256="+hexHMAC(string(key), got.Body) {
			t.Errorf("request %d doesn't verify with the secret that the portal has shown", n)
		}
	}
	u.Tap("Add endpoint")
	u.InFrame(fmt.Sprintf(`document.querySelector('[name=url]').value = %q`, u.Env.Receiver.URL))
	u.Tap("Add")
	verifyShownSecret(1)
	u.Tap("How to verify")
	u.AwaitText("sha256={signature}", "format")
	u.Tap("Done", "Rotate secret")
	u.AwaitText("stops working at once", "format-rotate")
	u.Await("the form to need consent", `!document.querySelector('dialog[open] form').checkValidity()`)
	u.InFrame(`document.querySelector('[name=force]').click()`)
	u.Tap("Rotate")
	verifyShownSecret(2)
	u.AwaitText("but only for Standard Webhooks", "format-rotated")
}

func TestG11MistakeInAFormatLosesNoEvents(t *testing.T) {
	t.Parallel()
	b := SetupRows(t, ownFormat)
	b.Exec(t, b.Register("inherits"))
	b.ReplaceConfig(t, "enabled: true", "enabled: true, signature: acme")
	b.ReplaceConfig(t, "prefix:", "secret_encoding: hex, prefix:")
	b.Exec(t, `INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '{}')`)
	relay := b.Start(t)
	b.AwaitConfirmed(t)
	relay.Stop(t)
	if parked := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters`); parked != 1 {
		t.Fatalf("%d events are parked, want 1", parked)
	}
	b.ReplaceConfig(t, "secret_encoding: hex, ", "")
	b.Start(t)
	b.Receiver.Await(1)
}
