// Package ports gives tests addresses for the programs that they start.
package ports

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
)

// Free returns a loopback address on which nothing listens, and that no other test gets.
func Free(t testing.TB) string {
	t.Helper()
	address, err := freeport.Address()
	if err != nil {
		t.Fatal(err)
	}
	return address
}
