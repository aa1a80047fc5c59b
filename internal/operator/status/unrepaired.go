package status

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// Unrepaired counts the new dead letters of a destination, or the newly quarantined events of a partner.
//
// A failure is new for a day, unless it is older than the upgrade that brought this alert. Without the day, one dead
// letter that a team keeps would hold the alert open for ever, and no later one would page. All times are stored, so a
// restart or a takeover changes nothing.
//
// The statements that count letters and inbound events anyway read these figures too, and the age follows from the
// clock. So the alert costs no statement until it opens.
type Unrepaired struct {
	Count int       `json:"count"`
	Since time.Time `json:"since"` // when the oldest has failed
}

// repairWithin is the time that an operator has before the alert opens. CdcRelayUnrepairedEvents in
// deploy/prometheus/alerts.yaml has the same.
const repairWithin = 15 * time.Minute

// newSince is the time from which a failure is new. to_jsonb lets status read a schema that is not migrated yet.
const newSince = `(SELECT greatest(now() - interval '24 hours', max((to_jsonb(v) ->> 'critical_since')::timestamptz))
	FROM {schema}.schema_version v)`

// diedAt is when the letter d became dead. The cancel of a replay restores a dead letter with a new updated_at, so the
// last attempt counts for a letter that has its former reason.
const diedAt = `CASE WHEN d.reason = d.dead_reason
	THEN coalesce((d.attempts -> -1 ->> 'at')::timestamptz, d.created_at) ELSE d.updated_at END`

// newDeadLetters is the Unrepaired of a group of letters d, without those of dynamic destinations; null for none.
var newDeadLetters = fmt.Sprintf(unrepairedOf, diedAt, `d.state = 'DEAD' AND coalesce(d.destination_id, '') = ''`)

// unrepairedOf takes the time of a row's failure, and the condition of the rows that have failed.
const unrepairedOf = `nullif(jsonb_build_object(
	'count', count(*) FILTER (WHERE CASE WHEN %[2]s THEN %[1]s >= ` + newSince + ` END),
	'since', min(%[1]s) FILTER (WHERE CASE WHEN %[2]s THEN %[1]s >= ` + newSince + ` END)),
	'{"count": 0, "since": null}')`

// InboundCount counts the unprocessed events of one partner and status.
type InboundCount struct {
	Partner    string
	Status     inbox.Status
	Count      int
	Unrepaired *Unrepaired // nil without newly quarantined events
}

// CountInbound counts the unprocessed inbound events. The last entry in the history of a quarantined event is its
// quarantine.
func CountInbound(ctx context.Context, q catalog.Querier, table pgx.Identifier, schema string) ([]InboundCount, error) {
	unrepaired := fmt.Sprintf(unrepairedOf, `(i.history -> -1 ->> 'at')::timestamptz`, `i.status = 'QUARANTINED'`)
	return postgres.Select(ctx, q, "count inbound events", pgx.RowToStructByPos[InboundCount],
		`SELECT coalesce(i.partner_name, ''), i.status, count(*), `+postgres.Expand(schema, unrepaired)+`
		FROM `+table.Sanitize()+` i WHERE i.status IN ('PENDING', 'DEFERRED', 'QUARANTINED') GROUP BY 1, 2`)
}

// unrepairedTroubles returns the troubles of new dead letters and newly quarantined events. Their findings serve only
// the alerts: status already has a warning about these events, and programs rely on its exit code.
func (l Live) unrepairedTroubles(now time.Time) (found []Trouble) {
	for name, u := range l.NewDeadLetters {
		found = append(found, u.trouble(alert.Key{Kind: alert.UnrepairedLetters, Subject: name}, now,
			human.Plural(u.Count, "new dead letter", "new dead letters"), "dlq causes --destination"))
	}
	for name, u := range l.NewQuarantined {
		found = append(found, u.trouble(alert.Key{Kind: alert.UnrepairedInbound, Subject: name}, now,
			human.Plural(u.Count, "newly quarantined event", "newly quarantined events"),
			"inbox list --state quarantined --partner"))
	}
	return found
}

func (u Unrepaired) trouble(key alert.Key, now time.Time, events, command string) Trouble {
	age := now.Sub(u.Since)
	if age < tempo.Scale(repairWithin) {
		return Trouble{} // The repair of the older events ends the alert, and these can open it again.
	}
	t := newTrouble(key, Due, Finding{
		Level: Critical,
		Sentence: fmt.Sprintf("%s has %s, and the oldest has waited for %s. Retry or discard them; see cdc-relay %s %s",
			key.Subject, events, human.Age(age), command, terminal.Quote(key.Subject)),
	})
	t.Count, t.isOnlyAlert = u.Count, true
	return t
}
