package faults

import "net/http"

// park writes events whose receiver fails, and waits until they are parked.
func (r *run) park(aggregate string, count int) []*event {
	r.t.Helper()
	r.ledger.respond(aggregate, http.StatusInternalServerError)
	events := r.write(aggregate, count)
	r.awaitLetters("SCHEDULED", events...)
	return events
}

// reject writes events that the receiver rejects, and waits until they are dead letters.
func (r *run) reject(aggregate string, count int) []*event {
	r.t.Helper()
	r.ledger.respond(aggregate, http.StatusGone)
	events := r.write(aggregate, count)
	r.awaitLetters("DEAD", events...)
	return events
}

// accept repairs the receiver for the aggregate of the events, and waits for them.
func (r *run) accept(events ...*event) {
	r.t.Helper()
	r.ledger.respond(events[0].aggregate, http.StatusOK)
	r.awaitDelivered(events...)
}

// endStream makes the relay reconnect.
func (r *run) endStream() {
	r.Exec(r.t, `SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1`, r.Name)
}

func (r *run) holdCheckpoint(name string) {
	r.t.Helper()
	r.commandUnless(func() bool {
		r.dropCheckpoint(name) // An interrupted command may have saved it without its WAL.
		return false
	}, "checkpoint", "save", name, "--hold")
}

// dropCheckpoint drops a checkpoint if it exists.
func (r *run) dropCheckpoint(name string) {
	r.t.Helper()
	isGone := func() bool { return r.isTrue(`NOT EXISTS (SELECT FROM cdc_relay.checkpoints WHERE name = $1)`, name) }
	if !isGone() {
		r.commandUnless(isGone, "checkpoint", "drop", name)
	}
}
