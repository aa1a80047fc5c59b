package faults

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/test/long"
)

// The last checks of a run fail if a slot that no checkpoint names stays behind.
func TestInterruptedHoldLeavesNoSlot(t *testing.T) {
	long.Test(t)
	t.Parallel()
	hold := scenario{name: "hold", play: func(r *run) {
		r.startRelay()
		r.arm()
		r.holdCheckpoint("held")
	}}
	const copySlot = `pg_copy_logical_replication_slot`
	playAimed(t, hold, at(dropReply, byCommand, copySlot), at(killAfter, byCommand, copySlot))
}

// The relay looks for old slots when it finishes the reshard, and again before it starts the new shards.
func TestInterruptedCleanUpLeavesNoOldSlot(t *testing.T) {
	long.Test(t)
	t.Parallel()
	look := at(closeBefore, byRelay, `^SELECT t.slot_name::text FROM \S+slot_state t`)
	playAimed(t, reshard, look, look, look)
}
