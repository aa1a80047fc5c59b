package alert

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// Type is the form of an alert's body.
type Type string

// The types of target.
const (
	Generic      Type = "generic"      // type, timestamp and data, as Standard Webhooks recommends
	Slack        Type = "slack"        // an incoming webhook of Slack, or of a compatible service
	PagerDuty    Type = "pagerduty"    // Events API v2
	Alertmanager Type = "alertmanager" // /api/v2/alerts
)

// ParseType reads a type; "" is Generic.
func ParseType(name string) (Type, error) {
	switch t := Type(name); t {
	case "":
		return Generic, nil
	case Generic, Slack, PagerDuty, Alertmanager:
		return t, nil
	default:
		return "", fmt.Errorf("is %q; must be generic, slack, pagerduty or alertmanager", name)
	}
}

// Kind is the type of failure that a notice reports.
type Kind int

// The kinds of notice.
const (
	DeadLetters Kind = iota
	Quarantined      // inbound events
	Released         // checkpoints whose held WAL was released
	Stalled          // transactions that the stream can't get past
	NotReady         // other stalls of a slot's relay
	Unmarked         // outbox rows that can't be marked as processed
	Invalid          // rows that are not a valid destination
	Disabled         // destinations that have failed for too long
	Lost             // messages that a lost slot held
	Waiting          // tables that should be an outbox, and that the relay can't read yet
	Down             // static destinations that stay down, or the relay's own proxy or resolver
	Forgotten        // outbox rows that the stream lacks
	Overdue          // periodic jobs that fail or hang
	Parking          // parked events that approach parking.max_rows
)

// kinds has the names that alerts use for each kind.
var kinds = [...]struct {
	noun      string // in the summary
	name      string // of the type, and of the count
	subject   string // the kind of subject
	alertname string
}{
	DeadLetters: {"dead letter(s)", "dead_letters", "destination", "CdcRelayDeadLetters"},
	Quarantined: {"quarantined inbound event(s)", "quarantined", "partner", "CdcRelayQuarantined"},
	Released:    {"held checkpoint(s) released", "released_checkpoints", "slot", "CdcRelayReleasedCheckpoints"},
	Stalled:     {"transaction(s) that the stream can't get past", "stalled_transactions", "slot", "CdcRelayStalled"},
	NotReady:    {"stall(s)", "stalls", "slot", "CdcRelayStalled"},
	Unmarked:    {"outbox row(s) that can't be marked", "unmarked_rows", "outbox", "CdcRelayUnmarkedRows"},
	Invalid: {
		"row(s) of a destination that are not valid", "invalid_destinations", "destination", "CdcRelayInvalidDestination",
	},
	Disabled:  {"destination(s) disabled", "disabled_destinations", "destination", "CdcRelayDisabledDestination"},
	Lost:      {"slot(s) lost with the messages that they held", "lost_messages", "slot", "CdcRelayLostMessages"},
	Waiting:   {"table(s) that can't be added as an outbox", "waiting_outboxes", "outbox", "CdcRelayOutboxNotTakenUp"},
	Down:      {"outage(s)", "outages", "destination", "CdcRelayCircuitOpen"},
	Forgotten: {"gap(s) in the stream", "stream_gaps", "slot", "CdcRelayForgottenRows"},
	Overdue:   {"overdue job(s)", "overdue_jobs", "slot", "CdcRelayJobOverdue"},
	Parking:   {"warning(s) about parked events", "parking_warnings", "slot", "CdcRelayParkingFull"},
}

// details returns the fields for the formats that have room for them.
func (g Group) details() map[string]any {
	w := kinds[g.Last.Kind]
	d := map[string]any{
		w.subject: g.Last.Subject, w.name: g.Count, "since": g.Since.UTC(),
		"last_event_id": g.Last.EventID, "last_event_type": g.Last.EventType, "last_reason": g.Last.Reason,
	}
	if g.Last.Status != 0 {
		d["last_status"] = g.Last.Status
	}
	return d
}

// chatEscaper keeps text from becoming a link or a mention. Slack marks those with angle brackets. Compatible
// services use Markdown and a plain @, which a zero-width space disables.
var chatEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@\u200b", "](", "]\u200b(")

// pagerDutySummary is the maximum length of a summary in PagerDuty.
const pagerDutySummary = 1024

// truncate shortens a text to a number of bytes, without cutting a character in two.
func truncate(text string, size int) string {
	return strings.ToValidUTF8(text[:min(len(text), size)], "")
}

func (t Target) body(g Group, now time.Time) ([]byte, error) {
	w := kinds[g.Last.Kind]
	var content any
	switch t.Type {
	case Slack:
		content = map[string]string{"text": chatEscaper.Replace(g.Summary())}
	case PagerDuty:
		content = map[string]any{
			"routing_key": t.RoutingKey, "event_action": "trigger",
			"dedup_key": "cdc-relay/" + strings.ReplaceAll(w.name, "_", "-") + "/" + g.Last.Subject,
			"payload": map[string]any{
				"summary": truncate(g.Summary(), pagerDutySummary), "source": "cdc-relay", "severity": "error",
				"component": g.Last.Subject,
				"timestamp": now.UTC().Format(time.RFC3339), "custom_details": g.details(),
			},
		}
	case Alertmanager:
		content = []map[string]any{{
			"labels":      map[string]string{"alertname": w.alertname, w.subject: g.Last.Subject, "severity": "warning"},
			"annotations": map[string]string{"summary": g.Summary(), "last_event_id": g.Last.EventID},
			"startsAt":    g.Since.UTC().Format(time.RFC3339),
		}}
	default:
		content = map[string]any{
			"type": "cdc-relay." + w.name, "timestamp": now.UTC().Format(time.RFC3339), "data": g.details(),
		}
	}
	return json.Marshal(content)
}
