// Package guides tests the manual's steps as they are written, and the vendors' SDKs.
package guides

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
