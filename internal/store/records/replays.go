package records

import "github.com/cdc-relay/cdc-relay/internal/postgres/identity"

// A replay or recovery that is queued or running keeps the rows that it will read. It keeps no later rows, so that a
// job that waits for weeks doesn't make the tables grow.

// isNeededByJob returns the condition under which an open job j meets a condition. The array makes the server read the
// jobs once.
func isNeededByJob(condition string) string {
	return `EXISTS (SELECT FROM unnest(ARRAY(SELECT j FROM {schema}.replays j WHERE j.state IN ('QUEUED', 'RUNNING'))) j
		WHERE ` + condition + ` OFFSET 0)`
}

// isReplayedDelivery returns the condition of the deliveries d that a job needs.
//
// A replay needs its range of the log. The range doesn't apply to the deliveries of an earlier system. A job for missed
// events has listed its rows, and needs to know which of them were delivered since.
func isReplayedDelivery(schema string) string {
	return isNeededByJob(`CASE WHEN j.source = 'outbox'
		THEN d.commit_lsn < j.until_lsn AND d.delivered_at >= j.created_at - interval '1 minute'
		ELSE d.commit_lsn >= j.from_lsn AND d.commit_lsn < j.until_lsn
			OR NOT d.system_id = ANY (` + identity.Same(schema) + `) END`)
}

// IsReplayedEventSQL returns the condition of the expired outbox rows or messages that a job may need. at is the time
// from which their retention counts, and cutoff the time before which they have expired.
//
// A row may be marked after the job was created, because another destination is late. A customer's recovery delays a
// deletion by at most a day, because the rows may be those of other tenants.
func IsReplayedEventSQL(at, cutoff string) string {
	return isNeededByJob(at + ` BETWEEN coalesce(j.since, '-infinity') - interval '1 minute'
			AND j.created_at + interval '1 hour'
		AND (j.tenant IS NULL OR ` + at + ` > ` + cutoff + ` - interval '1 day')`)
}
