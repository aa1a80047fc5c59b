// Package hurry shortens the intervals of the program under test; see internal/lib/tempo.
package hurry

import (
	"os"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
)

// Up makes the intervals five times shorter, in this process and in those that it starts. Call it from TestMain.
// CDC_RELAY_TEST_TEMPO=1 keeps the real times.
func Up() {
	if os.Getenv(tempo.Variable) == "" {
		os.Setenv(tempo.Variable, "5")
	}
	if err := tempo.Load(); err != nil {
		panic(err)
	}
}
