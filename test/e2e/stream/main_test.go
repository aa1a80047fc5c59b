// Package stream tests the path from a commit to an event, and gaps in it.
package stream

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
