// Package delivery tests requests, receivers that fail, and dynamic destinations.
package delivery

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
