package tempo

import (
	"testing"
	"time"
)

func TestOnlyAValidFactorShortensIntervals(t *testing.T) {
	for text, want := range map[string]struct {
		interval time.Duration
		isValid  bool
	}{
		"":     {time.Minute, true},
		"5":    {12 * time.Second, true},
		"0":    {time.Minute, false},
		"0.5":  {time.Minute, false},
		"1000": {time.Minute, false},
	} {
		factor = 1
		t.Setenv(Variable, text)
		err := Load()
		if got := Scale(time.Minute); got != want.interval || (err == nil) != want.isValid {
			t.Errorf("with the factor %q, a minute takes %s, want %s; error: %v", text, got, want.interval, err)
		}
	}
}
