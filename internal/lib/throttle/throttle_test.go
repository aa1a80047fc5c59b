package throttle_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/throttle"
)

func TestThrottleScansForAHundredthOfTheTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var limit throttle.Scans
		scans, failure := 0, errors.New("refused")
		scan := func() error {
			scans++
			time.Sleep(time.Second)
			return failure
		}
		if err := limit.Do(scan); !errors.Is(err, failure) || scans != 1 {
			t.Errorf("the first call scans %d times and returns %v, want the error of one scan", scans, err)
		}
		time.Sleep(98 * time.Second)
		if err := limit.Do(scan); err != nil || scans != 1 {
			t.Errorf("98 seconds after a scan of one second there are %d scans, %v, want 1", scans, err)
		}
		time.Sleep(time.Second)
		if _ = limit.Do(scan); scans != 2 {
			t.Errorf("99 seconds after a scan of one second there are %d scans, want 2", scans)
		}
	})
}
