// Package chaos injects overlapping faults into relays, their Postgres, their receiver and their queue, in a seeded
// random order. It then compares committed with received events, and acknowledged with applied webhooks. For a long
// run: `make chaos DURATION=20m SEED=7`.
package chaos

import (
	"cmp"
	"context"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/hurry"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// window is small enough to fill during an outage, and has room for a bulk, but not for an import.
const window = 1000

func TestMain(m *testing.M) {
	hurry.Up() // Otherwise few relays would live long enough to delete expired rows.
	os.Exit(inOwnNamespaces(m))
}

func TestChaos(t *testing.T) {
	duration := durationSetting(t, "CDC_RELAY_CHAOS_DURATION", "25s")
	runSeed := seed.Value(t)
	t.Logf("repeat: make chaos SEED=%d DURATION=%s", runSeed, duration)
	w := newWorld(t, runSeed)

	// The cleanups stop Postgres, so a run that fails early must not wait for these goroutines.
	var writers, watchers sync.WaitGroup
	writing, stopWriting := context.WithCancel(t.Context())
	defer stopWriting()
	for n := range uint64(numberSetting(t, "CDC_RELAY_CHAOS_WRITERS", "4")) {
		writers.Go(func() { w.newWriter(evenLoad, rand.New(rand.NewPCG(runSeed, 10+n))).write(writing) })
		writers.Go(func() { w.partner.send(writing, rand.New(rand.NewPCG(runSeed, 20+n))) })
	}
	writers.Go(func() { w.partner.sendBursts(writing, importingTenant, 1000, 20*time.Second) })
	writers.Go(func() { w.partner.sendBursts(writing, brokenTenant, 5, 2*time.Second) })
	writers.Go(func() { w.partner.sendAsShops(writing, t, w.server.URL, rand.New(rand.NewPCG(runSeed, 19))) })
	for _, s := range []*session{w.bulk, w.importer, w.hot} {
		writers.Go(func() { s.write(writing) })
	}
	watching, stopWatching := context.WithCancel(t.Context())
	defer stopWatching()
	var violations []string
	watchers.Go(func() { violations = w.history.watchConfirmed(watching, w.server.URL, w.receiver.arrivals) })
	watchers.Go(func() { w.queue.consume(watching) })
	watchers.Go(func() { w.partner.ageProcessed(watching, w.server.URL) })
	watchers.Go(func() { w.endpoints.watch(watching, w.server.URL) })
	watchers.Go(func() { w.noteSlowStatements(watching) })

	w.awaitStart()
	var round []incident
	for end := time.Now().Add(duration); time.Now().Before(end); round = round[1:] {
		if len(round) == 0 {
			round = w.planRound()
		}
		w.play(round[0])
		w.awaitRecovery()
		w.awaitWebhooks()
		w.timeline.Recovered()
	}
	w.awaitRetention()
	stopWriting()
	writers.Wait()
	w.awaitRecovery()
	w.repairBrokenTenant()
	w.verifyAlerts()
	stopWatching()
	watchers.Wait()

	t.Logf("%d faults, of which %d began during another: %v", w.faults.total, w.faults.overlapping, w.faults.byName)
	silenced, _ := w.proxy.Silenced()
	t.Logf("%d connections were silenced; commands that succeeded: %v", silenced, w.commands)
	if len(violations) > 0 {
		t.Errorf("the confirmed position passed %d unsettled events, the first: %s", len(violations), violations[0])
	}
	for _, a := range w.destinations() {
		w.logRecords(w.history.verify(t, a, w.deadLetterIDs(a.destination)))
		w.verifyDuplicates(a)
	}
	w.verifyEndpoints()
	w.verifyInbox()
}

func durationSetting(t *testing.T, variable, fallback string) time.Duration {
	t.Helper()
	duration, err := time.ParseDuration(cmp.Or(os.Getenv(variable), fallback))
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return duration
}

func numberSetting(t *testing.T, variable, fallback string) int {
	t.Helper()
	number, err := strconv.Atoi(cmp.Or(os.Getenv(variable), fallback))
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return number
}
