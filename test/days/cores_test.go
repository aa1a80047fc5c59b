package days

import (
	"fmt"
	"os"
	"sync"
	"testing"
	"time"
)

// beginning lets one day at a time look at the cores, so that it sees the load of the day before it.
var beginning sync.Mutex

// awaitIdleCores delays a day while the cores are full. On full cores, chance decides which of the three programs waits
// for one, and the figures compare nothing. The wait is limited, because other work may keep the machine busy.
func awaitIdleCores(t *testing.T) {
	const maxSeconds, enoughCores = 20, 0.4
	beginning.Lock()
	defer beginning.Unlock()
	for range maxSeconds {
		before := idleSeconds(t)
		<-time.After(time.Second)
		if idleSeconds(t)-before >= enoughCores {
			return
		}
	}
	t.Log("the day begins although the cores are full")
}

// idleSeconds returns how long all cores together have been idle.
func idleSeconds(t *testing.T) float64 {
	var uptime, idle float64
	text, err := os.ReadFile("/proc/uptime")
	if err == nil {
		_, err = fmt.Sscan(string(text), &uptime, &idle)
	}
	if err != nil {
		t.Fatalf("read the idle time of the cores: %v", err)
	}
	return idle
}
