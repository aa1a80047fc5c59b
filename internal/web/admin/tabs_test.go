package admin_test

import "testing"

func TestEmptyListOfLettersHasAReason(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	s.Dead(t, "one", "SCHEDULED", 2)
	s.Dead(t, "two", "DELIVERED", 1)
	s.reads(t, "/dead-letters", "Dead letters 0 Parked 2 Delayed 0 Discarded 0 Delivered 1", "No dead letters.",
		"2 parked events", "!match")
	s.reads(t, "/dead-letters?state=SCHEDULED&destination=two", "Parked 0", "Without the filter there are 2.",
		"1 delivered event")
	s.reads(t, "/dead-letters?state=SCHEDULED&event_type=order.pay", "The latest have the type order.paid.")
	s.reads(t, "/dead-letters?state=SCHEDULED&after=1", "Parked 2", "No older parked events.")
	s.reads(t, "/dead-letters/causes?destination=two", "match the filter")

	s.Exec(t, `INSERT INTO cdc_relay.dead_letters (outbox_id, destination, state, reason, commit_lsn, tx_index,
		committed_at, payload_kind)
		SELECT n, 'two', 'SCHEDULED', '', '0/2', n, now(), 'json' FROM generate_series(1, 1001) n`)
	s.reads(t, "/dead-letters", "Dead letters 0 Parked 1,000+")
	// The count reads only the latest rows, so it can't claim that none matches.
	s.reads(t, "/dead-letters?state=SCHEDULED&destination=one", "Dead letters 0 Parked Delayed 0")
}

func TestEmptyInboxListHasAReason(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	s.Inbound(t, "PENDING", 1)
	s.Inbound(t, "PROCESSED", 251)
	s.reads(t, "/inbox", "Quarantined 0 Deferred 0 Pending 1 Processed 250+", "No quarantined or deferred events.",
		"1 pending event")
	s.reads(t, "/inbox?status=PENDING&event_type=pull", "Pending 0", "Without the filter there is 1.", "the type push")
	s.reads(t, "/inbox?status=PENDING&partner=hub", "Pending 1 Processed 250+")
}

func TestOtherEmptyListsHaveAReason(t *testing.T) {
	t.Parallel()
	s := setup(t, "", "")
	s.reads(t, "/events", "the outbox has no rows")
	s.reads(t, "/events?event_type=x", "matches the filter")
	s.reads(t, "/events?outbox_id=00000000-0000-0000-0000-000000000001", "has this id")
	s.reads(t, "/replays?actor=ada", "!No replays yet")
	s.reads(t, "/destinations/one", "!match")
}
