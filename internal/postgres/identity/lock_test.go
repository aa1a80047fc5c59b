package identity_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
)

func TestLockKeysDifferBySchemaAndDefaultIsUnchanged(t *testing.T) {
	t.Parallel()
	const lock = 0x6364632d
	if identity.Lock("cdc_relay", lock) != lock || identity.Locks("cdc_relay", lock) != lock {
		t.Error("the usual schema has other locks than it had")
	}
	if a, b := identity.Lock("a", lock), identity.Lock("b", lock); a == b || a == lock || b == lock ||
		identity.Lock("a", lock+1) == a {
		t.Errorf("the locks are %x and %x", a, b)
	}
	if identity.Locks("a", lock) == identity.Locks("b", lock) {
		t.Error("two installations have the same locks of groups")
	}
}
