package queues

import (
	"context"
	"os/exec"
	"sync"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/brokers/natstest"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// Parallel tests start programs all the time, and each of those has a copy of the server's socket for a moment.
func TestNATSServerRestartsWhileProgramsStart(t *testing.T) {
	long.Test(t)
	b := natstest.UseNATS(t)
	ctx, stop := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer stop()
	for range 8 {
		starting.Go(func() {
			for ctx.Err() == nil {
				if err := exec.Command("true").Run(); err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	for i := range 200 {
		if err := b.Restart(ctx); err != nil {
			t.Fatalf("restart %d: %v", i+1, err)
		}
	}
}
