// Package inbound tests the inbox.
package inbound

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
