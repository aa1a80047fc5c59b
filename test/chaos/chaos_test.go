// Package chaos injects overlapping faults into relays, their Postgres, their receiver and their queue, in a seeded
// random order. It then compares committed with received events, and acknowledged with applied webhooks. For a long
// run: `make chaos DURATION=20m SEED=7`.
package chaos

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/hurry"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// window is kept small, so that the bound on duplicates is meaningful.
const window = 500

func TestMain(m *testing.M) {
	hurry.Up() // Otherwise few relays would live long enough to delete expired rows.
	os.Exit(inOwnMountNamespace(m))
}

func TestChaos(t *testing.T) {
	duration, err := time.ParseDuration(cmp.Or(os.Getenv("CDC_RELAY_CHAOS_DURATION"), "25s"))
	if err != nil {
		t.Fatalf("CDC_RELAY_CHAOS_DURATION: %v", err)
	}
	runSeed := seed.Value(t)
	t.Logf("repeat: make chaos SEED=%d DURATION=%s", runSeed, duration)
	w := newWorld(t, runSeed)

	// The cleanups stop Postgres, so a run that fails early must not wait for these goroutines.
	var writers, watchers sync.WaitGroup
	writing, stopWriting := context.WithCancel(t.Context())
	defer stopWriting()
	for n := range uint64(4) {
		writers.Go(func() { w.history.write(writing, w.server.URL, rand.New(rand.NewPCG(runSeed, 10+n))) })
		writers.Go(func() { w.partner.send(writing, rand.New(rand.NewPCG(runSeed, 20+n))) })
	}
	watching, stopWatching := context.WithCancel(t.Context())
	defer stopWatching()
	var violations []string
	watchers.Go(func() { violations = w.history.watchConfirmed(watching, w.server.URL, w.receiver.arrivals) })
	watchers.Go(func() { w.queue.consume(watching) })
	watchers.Go(func() { w.partner.ageProcessed(watching, w.server.URL) })

	for end := time.Now().Add(duration); time.Now().Before(end) && !t.Failed(); {
		w.playRound()
		w.awaitRecovery()
		w.awaitWebhooks()
	}
	if !t.Failed() {
		w.awaitRetention()
	}
	stopWriting()
	writers.Wait()
	if t.Failed() {
		t.Log("the run ends early, so work that is under way counts as lost below")
	} else {
		w.awaitRecovery()
	}
	stopWatching()
	watchers.Wait()

	t.Logf("%d faults, of which %d began during another: %v", w.faults.total, w.faults.overlapping, w.faults.byName)
	if len(violations) > 0 {
		t.Errorf("the confirmed position passed %d unsettled events, the first: %s", len(violations), violations[0])
	}
	for _, a := range w.destinations() {
		w.logRecords(w.history.verify(t, a, w.deadLetterIDs(a.destination), w.faults.total*window*w.shards))
	}
	w.verifyInbox()
}
