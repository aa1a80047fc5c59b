package e2e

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
	b := setupRows(t, "")
	b.Exec(t, b.register("named")+`; UPDATE cdc_relay.destinations
		SET settings = settings || '{"signature": ["acme", "standard"]}';`+b.register("inherits"))
	relay := b.start(t)
	const event = `INSERT INTO outbox_events (id, event_type, payload) VALUES (gen_random_uuid(), 'order.paid', '{}')`
	b.Exec(t, event)
	b.receiver.await(1)
	await.For(t, "the parked event", func() bool {
		return database.One[bool](t, b.Database, `SELECT EXISTS (TABLE cdc_relay.dead_letters)`)
	})
	b.addConfig(t, ownFormat)
	b.replaceConfig(t, "enabled: true", "enabled: true, signature: [ acme, standard ]")
	relay.cmd.Process.Signal(syscall.SIGHUP)
	b.receiver.await(2)
	b.Exec(t, event)
	for _, r := range b.receiver.await(4)[1:] {
		if !slices.Equal(r.header["X-Acme-Signature"], []string{"sha256=" + hexHMAC(secret, r.body)}) ||
			r.header.Get("X-Acme-Event") != "order.paid" {
			t.Errorf("a request has the headers %v", r.header)
		}
	}
	if bad := b.receiver.badSignatures(); len(bad) > 0 {
		t.Errorf("signatures of Standard Webhooks that don't verify: %v", bad)
	}
}

func TestPortalExplainsTheFormatAndWarnsOfARotation(t *testing.T) {
	long.Test(t)
	t.Parallel()
	u := openPortal(t, func(b *testbed) {
		b.addConfig(t, ownFormat)
		b.replaceConfig(t, "prefix:", "secret_encoding: hex, prefix:")
		b.replaceConfig(t, "enabled: true", "enabled: true, signature: [ acme, standard ]")
	})
	verifyShownSecret := func(n int) {
		t.Helper()
		u.awaitText("shown only once", "format-secret")
		key, _ := hex.DecodeString(regexp.MustCompile(`[0-9a-f]{64}`).FindString(u.inFrame("document.body.innerText")))
		u.tap("Done")
		u.commit("acme")
		if got := u.received(n); got.header.Get("X-Acme-Signature") != "sha256="+hexHMAC(string(key), got.body) {
			t.Errorf("request %d doesn't verify with the secret that the portal has shown", n)
		}
	}
	u.tap("Add endpoint")
	u.inFrame(fmt.Sprintf(`document.querySelector('[name=url]').value = %q`, u.env.receiver.URL))
	u.tap("Add")
	verifyShownSecret(1)
	u.tap("How to verify")
	u.awaitText("sha256={signature}", "format")
	u.tap("Done", "Rotate secret")
	u.awaitText("stops working at once", "format-rotate")
	u.await("the form to need consent", `!document.querySelector('dialog[open] form').checkValidity()`)
	u.inFrame(`document.querySelector('[name=force]').click()`)
	u.tap("Rotate")
	verifyShownSecret(2)
	u.awaitText("but only for Standard Webhooks", "format-rotated")
}

func TestG11MistakeInAFormatLosesNoEvents(t *testing.T) {
	t.Parallel()
	b := setupRows(t, ownFormat)
	b.Exec(t, b.register("inherits"))
	b.replaceConfig(t, "enabled: true", "enabled: true, signature: acme")
	b.replaceConfig(t, "prefix:", "secret_encoding: hex, prefix:")
	b.Exec(t, `INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '{}')`)
	relay := b.start(t)
	b.awaitConfirmed(t)
	relay.stop(t)
	if parked := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters`); parked != 1 {
		t.Fatalf("%d events are parked, want 1", parked)
	}
	b.replaceConfig(t, "secret_encoding: hex, ", "")
	b.start(t)
	b.receiver.await(1)
}
