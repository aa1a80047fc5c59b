package growth

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// exception allows each call of some statements to grow in proportion to the tables, but no faster.
type exception struct {
	reason     string
	where      string   // a regular expression for SCENARIO/VARIANT/PHASE; "" for all
	statements []string // regular expressions, for the text without schemas and quotes
	passes     float64  // replaces fewPasses
}

var exceptions = []exception{
	{
		reason:     "a probe of a destination that is down compares up to 5,000 letters",
		statements: []string{`d.rounds = 0 ORDER BY d.next_attempt_at DESC`},
	},
	{
		reason:     "the search for the log's end passes the entries of a batch that is not committed yet",
		statements: []string{`<= greatest\(\(SELECT max\(commit_lsn\)`},
		passes:     0.25,
	},
	{
		reason:     "disabling an endpoint reads its letters once, to find where its recovery begins",
		statements: []string{`^INSERT INTO destination_gaps`},
	},
	{
		reason: "counts are exact; jobs repeat a large one only after many changes, see deadletter.Recounter",
		statements: []string{
			`^SELECT coalesce\(nullif\(d.destination_id, ''\), d.destination\), count\(\*\) FROM dead_letters`,
			`^SELECT destination AS name, count\(\*\) FILTER`,
			`^SELECT destination, count\(\*\), .* WHERE state = 'DELAYED'`,
			`^SELECT count\(\*\).* FROM outbox_events o WHERE o.processed_at IS NULL`,
		},
	},
	{
		reason: "metrics count a backlog and the inbox's unprocessed events",
		where:  "backlog$|^inbox",
		statements: []string{
			`^SELECT s.backlog_rows, \(SELECT count`, `count\(\*\) FROM webhook_inbox`, `^SELECT partner, coalesce\(min`,
			`^SELECT coalesce\(i.partner_name, ''\), i.status, count`,
		},
	},
	{
		reason:     "init and doctor count the rows that retention keeps, for at most 5 s",
		where:      "/commands$",
		statements: []string{`^SELECT count\(\*\) AS history `},
	},
	{
		reason:     "a receiver's return makes each waiting letter due once, and timing decides how many still wait",
		where:      "/return$",
		statements: []string{`^WITH waiting AS .* SET next_attempt_at = `},
	},
	{
		reason: "once after its start, a relay reads the parked lanes, and the letters of disabled destinations",
		statements: []string{
			`^SELECT coalesce\(nullif\(d.destination_id, ''\), d.destination\), d.lane, bool_or`,
			`^SELECT recipient, lane FROM \( SELECT DISTINCT ON`,
			`^SELECT d.id FROM dead_letters d .* ORDER BY d.lane DESC`, `^UPDATE dead_letters d SET commit_lsn = .* r.rank`,
		},
	},
	{
		reason: "retention scans for at most a hundredth of the time; an index would cost more, for every event",
		statements: []string{
			`^DELETE FROM dead_letters WHERE ctid`, `^WITH expired AS \(SELECT d.tableoid`,
			`FROM outbox_events o WHERE o.processed_at < now\(\)`, `^DELETE FROM settled s WHERE coalesce\(s.outbox`,
			`^SELECT (DISTINCT|max).* FROM (settled|withdrawn_events) s`,
		},
	},
	{
		reason:     "retention, and each action once, read the letters of unfinished retries to keep their results",
		statements: []string{`^UPDATE retries r SET result`},
	},
	{
		reason:     "before a repair gives up, it reads the last 10 s of the log, which here have all deliveries",
		statements: []string{`max\(d.delivered_at\) FROM deliveries d WHERE d.delivered_at > `},
	},
	{
		reason:     "the search for missed rows checks each unmarked row, for about a hundredth of the time",
		statements: []string{`WITH next AS MATERIALIZED .* FROM facts`},
		passes:     maxPasses, // It looks each row up in several tables, at a moment that a timer decides.
	},
	{
		reason: "the inbox runs in its user's sessions, which scan a small table, and keep that plan until an ANALYZE",
		where:  "^inbox/empty",
		statements: []string{
			`UPDATE webhook_inbox .* ANY \(ARRAY\(`, `^INSERT INTO webhook_inbox`, `webhook_inbox i .*WHERE (i\.)?id = \$`,
			`^\(SELECT false, i.seq.* i.id = ANY \(ARRAY\(`,
		},
	},
	{
		reason:     "the inbox's sweep reads all open events, in chunks and in a twentieth of the time",
		where:      "^inbox/.*/process",
		statements: []string{`^\(SELECT false, i.seq`},
	},
	{
		reason:     "each batch of a retry reads the later events, and grows with their number; see operator.retryBatch",
		where:      "^inbox/.*/process",
		statements: []string{`^WITH changed AS \( UPDATE webhook_inbox i SET status = 'PENDING'`},
	},
	{
		reason:     "a search from the inbox's end passes the index entries that an old snapshot keeps",
		where:      "^inbox/snapshot/process",
		statements: []string{`ORDER BY i.seq DESC LIMIT 1`},
	},
	{
		reason:     "the search for an operator's retry reads the letters that became due within the last minute",
		statements: []string{`^SELECT o.recipient, last.retried_at`, `d.retried_at IS NOT NULL ORDER BY`},
	},
	{
		reason: "a poll passes the claimed letters, a few thousand at most, and index entries that await a vacuum",
		where:  "^(short-lanes|unordered|dead-letters|delayed|lost-slot|operator)",
		statements: []string{
			`^WITH RECURSIVE each \((recipient|turn, at)\)`, `\), due AS \(SELECT d.\*`, `^WITH expired AS \(SELECT letter_id`,
			`SELECT c.letter_id, coalesce`, `retried_at = .* ORDER BY d.next_attempt_at LIMIT 1`,
		},
	},
	{
		reason:     "beside an old snapshot, a lane's search passes the letters of its last claim, at most 1,024",
		where:      "^long-lanes/snapshot/return",
		statements: []string{` firsts AS `, `SELECT c.letter_id, coalesce`},
		passes:     0.2,
	},
	{
		reason: "while letters end, these jobs pass the claimed ones, and index entries that await a vacuum",
		where:  "(return|retry|discard|release|bulk)$|^lost-slot/snapshot",
		statements: []string{
			`^WITH RECURSIVE each \(recipient, name`, ` AS parked, .* AS replays`, `INTO pause_ends`,
			`^SELECT r.id, json_build_object\( 'since'`,
		},
	},
	{
		reason:     "a replay looks up each event of a batch, and timing decides whether these have letters",
		statements: []string{`^SELECT count\(\*\) > 0 .* outbox_id = ANY`},
	},
	{
		reason:     "the check for discards looks up the letters in memory, a few thousand at most",
		statements: []string{`^SELECT unnest\(.* EXCEPT SELECT d.id`},
	},
	{
		reason:     "each batch of an action passes the dead letters that are left in its lanes",
		where:      "^dead-letters/.*/(discard|retry)",
		statements: []string{` firsts AS `, `^SELECT h.id AS head`},
	},
	{
		reason: "status, pages and previews count and group all waiting events",
		statements: []string{
			`^WITH (errors|by_type|readings) AS`, `^SELECT state, coalesce\(event_type, ''\), count`,
			`^SELECT extract\(epoch FROM now\(\) - min\(.* FROM outbox_events o WHERE o.processed_at IS NULL`,
			`^SELECT d.destination, coalesce\(d.event_type, ''\), d.state, count`,
			`^SELECT min\(greatest\(committed_at, deliver_at\)\)`,
		},
	},
	{
		reason: "these read a sample, a step or a range of blocks, whose limit is above the larger run",
		where:  "^(operator|parked-backlog)",
		statements: []string{
			`count\(\*\) FILTER \(WHERE is_stale\)`,
			`^SELECT coalesce\(o.id::text, ''\), coalesce\(o.aggregate_type`, `^SELECT d.system_id, \(d.commit_lsn - `,
			`^SELECT d.commit_lsn, d.tx_index FROM deliveries`, `^SELECT coalesce\(outbox, ''\), outbox_id, destination, commit`,
			`^SELECT DISTINCT coalesce\(event_type`, `AS last_delivered FROM deliveries`, `^SELECT inserted::bigint`,
			`^WITH share AS`, `^WITH letters AS \(SELECT d.destination`,
			`^SELECT coalesce\(d.outbox, ''\), d.outbox_id, .* FROM deliveries d`, `^UPDATE deliveries d SET response = NULL`,
		},
	},
	{
		reason: "no index has the order of these lists, or the keys that init and erase look for in the inbox",
		where:  "^operator",
		statements: []string{
			`^SELECT d.id, d.outbox_id, d.destination, d.state, .* ORDER BY d.id`, `^SELECT d.id, d.system_id, d.commit_lsn`,
			`^SELECT system_id, commit_lsn::text AS lsn`, `max\(seq\) FROM webhook_inbox`,
			`AND \(i.partner_event_id = ANY`,
		},
	},
}

var withoutSchemas = strings.NewReplacer(`"cdc_relay".`, "", `"public".`, "", `"`, "")

// exceptionOf returns the exception that lets a statement grow; nil if there is none.
func exceptionOf(statement, where string) *exception {
	i := slices.IndexFunc(exceptions, func(e exception) bool {
		return e.covers(strings.Join(e.statements, "|"), statement, where)
	})
	if i < 0 {
		return nil
	}
	return &exceptions[i]
}

// usage has the patterns of the list that have matched a statement. It is safe for concurrent use.
type usage struct{ matched sync.Map }

func (u *usage) note(statement, where string) {
	for _, e := range exceptions {
		for _, pattern := range e.statements {
			if e.covers(pattern, statement, where) {
				u.matched.Store(pattern, true)
			}
		}
	}
}

// check fails for each entry that no longer applies. All scenarios must have run in all variants.
func (u *usage) check(t *testing.T) {
	for _, e := range exceptions {
		for _, pattern := range e.statements {
			if _, isUsed := u.matched.Load(pattern); !isUsed {
				t.Errorf("no statement matches %s; hint: remove it from listed_test.go", pattern)
			}
		}
	}
}

func (e exception) covers(pattern, statement, where string) bool {
	return regexp.MustCompile(e.where).MatchString(where) &&
		regexp.MustCompile(pattern).MatchString(withoutSchemas.Replace(statement))
}
