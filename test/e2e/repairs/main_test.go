// Package repairs tests what an operator replays, cancels, erases and copies.
package repairs

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
