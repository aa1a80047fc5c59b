// Package queues tests the program with brokers, and with stand-ins for the clouds' services.
package queues

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
