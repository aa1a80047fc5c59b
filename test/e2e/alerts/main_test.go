// Package alerts tests status, alerts and metrics.
package alerts

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
