package service

import (
	"context"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/relay/job"
)

// runPeriodicJobs runs the periodic jobs of the relays, and waits for the deliveries that follow from them.
//
// Some jobs take two steps, and the streams must pass the first: a sweep takes its horizon before it searches, and a
// secret is encrypted before its plain text leaves the history.
func (d *drain) runPeriodicJobs(ctx context.Context) {
	if d.catchUp(ctx) {
		if err := d.awaitSlots(ctx); err != nil && ctx.Err() == nil {
			d.log.Warn().Err(err).Msg("could not wait for the slots; some cleanup may be left to the next run")
		}
		d.catchUp(ctx)
		d.wait(ctx)
		if ctx.Err() != nil {
			d.log.Warn().Msg("stopped during the periodic jobs; cleanup and new outbox tables may be left to the next run")
		}
	}
	for _, r := range d.fleet.relays() {
		r.RunStage(ctx, job.Housekeeping)
	}
}

// catchUp begins with the last shard, because the sweep of the first needs the saved positions of all.
func (d *drain) catchUp(ctx context.Context) (streams bool) {
	for _, r := range slices.Backward(d.fleet.relays()) {
		streams = streams || ctx.Err() == nil && r.IsStreaming()
		r.RunStage(ctx, job.CatchUp)
	}
	return streams
}

// awaitSlots waits until the slots are confirmed up to the server's current position.
func (d *drain) awaitSlots(ctx context.Context) error {
	now, err := d.serverPosition(ctx)
	if err != nil {
		return err
	}
	for {
		behind, err := wiring.Shards(d.cfg, d.watching).ConfirmedBefore(ctx, d.fleet.shards, now)
		if behind == "" || err != nil {
			return err
		}
		if err := backoff.Sleep(ctx, drainInterval); err != nil {
			return err
		}
	}
}
