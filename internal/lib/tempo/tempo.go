// Package tempo lets tests shorten the program's intervals by one factor, so that they don't wait for the clock.
//
// The factor is for times whose end starts some work: a periodic job, a report, the takeover of a claim. It is not for
// times that the user configures, nor for time-outs, which would then fail on a busy machine.
package tempo

import (
	"fmt"
	"os"
	"strconv"
	"time"
)

// Variable is the environment variable that has the factor.
const Variable = "CDC_RELAY_TEST_TEMPO"

var factor = time.Duration(1)

// Load sets the factor from the environment. Call it before any goroutine calls Scale.
func Load() error {
	text := os.Getenv(Variable)
	if text == "" {
		return nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > 100 {
		return fmt.Errorf("%s: %q is not a whole number from 1 to 100", Variable, text)
	}
	factor = time.Duration(n)
	return nil
}

// Scale returns an interval divided by the factor. Outside tests, that is the interval itself.
func Scale(interval time.Duration) time.Duration { return interval / factor }
