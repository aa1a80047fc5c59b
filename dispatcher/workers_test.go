package dispatcher

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// TestWorkersAreFair: of four workers, a tenant whose receivers hang has two at most, however
// many destinations it has; the others' deliveries take turns on the rest, tenant by tenant.
func TestWorkersAreFair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		of := newWorkerPool(4)
		var mu sync.Mutex
		var done []string
		release := make(chan struct{})
		hanging := 0
		make := func(tenant string, takes time.Duration) *lanes {
			l := testLanes(flow.Settings{Ceiling: 10}, of, func(d *delivery) step {
				if takes == 0 {
					mu.Lock()
					hanging++
					mu.Unlock()
					<-release
				} else {
					time.Sleep(takes)
				}
				mu.Lock()
				defer mu.Unlock()
				done = append(done, tenant)
				return step{}
			}, func(outbox.Outcome) {})
			l.configure(flow.Settings{Ceiling: 10}, tenant)
			return l
		}
		push := func(l *lanes, deliveries int) {
			for i := range deliveries {
				l.push(testDelivery(fmt.Sprint(i), i))
			}
		}
		dead := []*lanes{make("dead", 0), make("dead", 0), make("dead", 0)}
		for _, l := range dead {
			push(l, 20)
		}
		synctest.Wait()
		if hanging != 2 {
			t.Errorf("%d of four workers hang for one tenant, want two", hanging)
		}
		busy, quiet := make("busy", time.Second), make("quiet", time.Second)
		push(busy, 20)
		push(quiet, 4)
		time.Sleep(4*time.Second + time.Millisecond)
		mu.Lock()
		counts := map[string]int{}
		for _, tenant := range done {
			counts[tenant]++
		}
		mu.Unlock()
		if counts["quiet"] < 3 || counts["busy"] < 4 {
			t.Errorf("of eight deliveries of two workers in turn, there were %v", counts)
		}
		close(release)
		time.Sleep(time.Minute)
		for _, l := range append(dead, busy, quiet) {
			l.close()
		}
		of.Close()
		if len(done) != 84 {
			t.Errorf("%d of 84 deliveries were made", len(done))
		}
		if of.Contended() {
			t.Error("a tenant waits in the end")
		}
	})
}
