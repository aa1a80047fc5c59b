// Package pages tests the admin page, the portal and their APIs.
package pages

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
