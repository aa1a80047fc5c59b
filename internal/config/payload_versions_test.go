package config

import (
	"strings"
	"testing"
)

const twoVersions = minimal + `
event_types: [ { name: order.paid, example: { total: { amount: 1 } } } ]
payload_versions:
  - name: 1.10
  - name: 2027-01
    changes: [ { event_types: [ order.paid ], down: .total = .total.amount, schema_before: { required: [ total ] } } ]
current_payload_version: 2027-01
`

func TestWrongVersionIsNamed(t *testing.T) {
	t.Parallel()
	if cfg, err := load(t, twoVersions); err != nil || strings.Join(cfg.Versions().Names(), " ") != "1.10 2027-01" {
		t.Fatalf("the versions are %v: %v", cfg.Versions().Names(), err)
	}
	const change = "payload_versions[1].changes[0]"
	for _, c := range []struct{ old, wrong, want string }{
		{".total.amount", ".total.", change + ".down"},
		{".total.amount", ".total.amount.value", "fails for the example of order.paid"},
		{"down: .total = .total.amount", "down: del(.total)", "does not fit schema_before"},
		{"down: .total = .total.amount, ", "", change + ": has no down"},
		{"event_types: [ order.paid ]", "event_types: [ order.payed ]", `"order.payed", which matches none`},
		{"event_types: [ order.paid ], ", "", change + ".event_types: is empty"},
		{"event_types: [ order.paid ]", `event_types: [ "order.*" ]`, "describes one type"},
		{"  - name: 1.10\n", "", "the first version has no version before it"},
		{"name: 1.10", "name: latest", "is reserved"},
		{"name: 1.10", "name: 2027-01", "two versions are called 2027-01"},
		{"name: 1.10", "name: June 2026", "not 1 to 63 letters"},
		{"version: 2027-01", "version: 2027-02", `current_payload_version: is "2027-02"`},
		{"name: billing", "name: billing, payload_version: v1", `payload_version: is "v1", not 1.10, 2027-01 or latest`},
	} {
		if _, err := load(t, strings.Replace(twoVersions, c.old, c.wrong, 1)); err == nil ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%q instead of %q: got %v, want %q", c.wrong, c.old, err, c.want)
		}
	}
}

func TestDefaultsThatWouldLeakOrMisleadAreRefused(t *testing.T) {
	t.Parallel()
	for defaults, want := range map[string]string{
		"headers: { authorization: Bearer x }": "one credential to every customer",
		"headers: { X-Key_file: /etc/passwd }": "one credential to every customer",
		"headers: { Idempotency-Key: x }":      "reserved",
		"content_type: json":                   "not a type such as application/json",
		"tls: { cert_file: only.pem }":         "only one is set",
	} {
		_, err := load(t, minimal+"destinations_table: { enabled: true, defaults: { "+defaults+" } }\n")
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", defaults, err, want)
		}
	}
}
