// Package screens tests what people read on a terminal. The files in testdata have the screens of the everyday commands
// in the everyday states. After a change, write them again, and read them as a stranger would:
//
//	go test ./test/e2e/screens -update
package screens

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }
