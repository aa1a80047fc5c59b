package status

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
)

// Seconds is a duration in whole seconds, so that the figures of a healthy process don't change.
type Seconds int64

// Age returns the time since a moment; 0 if that is zero or still to come.
func Age(since, now time.Time) Seconds {
	if since.IsZero() {
		return 0
	}
	return Seconds(max(0, now.Sub(since)/time.Second))
}

// Ceil rounds a duration up.
func Ceil(d time.Duration) Seconds { return Seconds((d + time.Second - 1) / time.Second) }

// Duration converts the seconds.
func (s Seconds) Duration() time.Duration { return time.Duration(s) * time.Second }

// String returns a text such as 6m40s.
func (s Seconds) String() string { return s.Duration().String() }

// Delay says how far a destination, a partner or a slot is behind. The figure decides whether it is late; known causes
// only explain that.
type Delay struct {
	// Behind is the age of the oldest unfinished event. It restarts at the end of an intended wait: deliver_at, a pause,
	// a deferral, or the event's own scheduled retry.
	Behind Seconds `json:"behind_seconds"`
	// Idle is for how long an event has been free to go while nothing was delivered.
	Idle      Seconds `json:"idle_seconds,omitempty"`
	LateAfter Seconds `json:"late_after_seconds"` // 0 for never
}

// AlertFactor is the multiple of late_after from which lateness is alerted, and can be critical.
const AlertFactor = 5

// IsLate reports whether the delay is beyond late_after.
func (d Delay) IsLate() bool { return d.LateAfter > 0 && d.Behind >= d.LateAfter }

// add adds the delay of another process or shard. If either delivers, the whole is not idle.
func (d *Delay) add(other Delay) {
	switch {
	case d.Behind == 0:
		d.Idle = other.Idle
	case other.Behind > 0:
		d.Idle = min(d.Idle, other.Idle)
	}
	d.Behind, d.LateAfter = max(d.Behind, other.Behind), max(d.LateAfter, other.LateAfter)
}

// trouble sets the level of a finding, and the stage of its alert.
func (d Delay) trouble(key alert.Key, f Finding) Trouble {
	if !d.IsLate() {
		return Trouble{}
	}
	stage := Present
	if d.Behind >= AlertFactor*d.LateAfter {
		stage = Due
	}
	if d.Idle >= AlertFactor*d.LateAfter {
		f.Level = Critical
	}
	t := newTrouble(key, stage, f)
	t.Behind, t.Patience = d.Behind, d.LateAfter.Duration()
	return t
}

const unknownCause = "the cause is unknown"

// LiveSlot is a slot as the process sees it that streams it, or tries to.
type LiveSlot struct {
	Name   string `json:"name"`
	Shards int    `json:"shards,omitempty"`
	// IsWatched means that the process streams the slot, and has read the stored state that its figures need.
	IsWatched bool `json:"watched"`
	// Delay is that of the events that no destination has got yet, including the WAL that the stream hasn't read.
	Delay
	Cause string `json:"cause,omitempty"`
}

// stallKeys returns the alerts that say that a slot's events don't move.
func (s LiveSlot) stallKeys() []alert.Key {
	return []alert.Key{{Kind: alert.Stalled, Subject: s.Name}, {Kind: alert.NotReady, Subject: s.Name}}
}

// lateness is the one trouble for all lateness that the relay itself causes.
func (s LiveSlot) lateness(all Live) Trouble {
	for _, d := range all.Destinations {
		if d.Bound == string(flow.ByWorkers) && d.IsLate() && d.Behind > s.Behind {
			s.Delay, s.Cause = d.Delay, "dispatcher.concurrency is used up"
		}
	}
	sentence := fmt.Sprintf("The relay is %s behind in slot %s: %s", s.Behind, s.Name, cmp.Or(s.Cause, unknownCause))
	t := s.trouble(alert.Key{Kind: alert.LateSlot, Subject: s.Name},
		streamFinding(Warning, sentence).about("slot "+s.Name))
	t.CoveredBy = s.stallKeys()
	return t
}

// StreamBehind returns the delay of the slot that is furthest behind. Each destination is at least so far behind.
func (l Live) StreamBehind() (behind Seconds) {
	for _, s := range l.Slots {
		behind = max(behind, s.Behind)
	}
	return behind
}

func (d LiveDestination) lateness(all Live, now time.Time) Trouble {
	if d.FlowState == string(Paused) {
		return Trouble{}
	}
	cause, next := d.explain(now)
	stream := all.StreamBehind()
	byRelay := d.Bound == string(flow.ByWorkers) || 2*stream > d.Behind
	if 2*stream > d.Behind {
		cause, next = "the stream is behind", "Check the slot and the processes"
	}
	cause += d.BusyWith.Clause()
	d.Behind = max(d.Behind, stream)
	t := d.trouble(alert.Key{Kind: alert.LateDestination, Subject: d.Name},
		destinationFinding(Warning, d.Name, fmt.Sprintf("%s is %s behind%s: %s", d.Name, d.Behind, d.trend(), cause), next))
	t.CoveredBy = d.outageKeys()
	for _, s := range all.Slots {
		t.CoveredBy = append(t.CoveredBy, s.stallKeys()...)
	}
	switch {
	case byRelay && slices.ContainsFunc(all.Slots, func(s LiveSlot) bool { return s.lateness(all).Stage >= t.Stage }):
		t.Stage = min(t.Stage, Possible)
	case d.HasTenant:
		t.Stage, t.Finding.Level = min(t.Stage, Present), Warning
	}
	return t
}

func (d LiveDestination) trend() string {
	switch {
	case d.Arriving > 1.1*d.Delivering:
		return ", and falling back"
	case d.Delivering > 1.1*d.Arriving:
		return ", and catching up"
	}
	return ""
}

// explain returns the most likely cause of a delay, and the next step.
func (d LiveDestination) explain(now time.Time) (cause, next string) {
	rates := func(format string, allowed float64) string {
		return fmt.Sprintf(format+" events/s, and %s arrive", formatRate(allowed), formatRate(d.Arriving))
	}
	switch bound := flow.Bound(d.Bound); {
	case !d.DownSince.IsZero():
		return "it is down", "Check the receiver"
	case d.FlowState == string(Throttled), d.HeldUntil != nil && d.HeldUntil.After(now):
		return rates("the receiver's rate limit allows %s", d.Delivering), "Raise the receiver's rate limit"
	case bound == flow.ByRateLimit:
		return rates("rate_limit allows %s", d.RateLimit), "Raise its rate_limit, if the receiver can take more"
	case bound == flow.ByConcurrency:
		return rates("concurrency "+strconv.Itoa(d.Ceiling)+" allows %s", d.Delivering),
			"Raise its concurrency, or make the receiver faster"
	case bound == flow.ByWorkers:
		return "other destinations use up dispatcher.concurrency", "Raise dispatcher.concurrency"
	case bound == flow.ByOrder:
		return rates("the order of few aggregates allows %s", d.Delivering),
			"Make the receiver faster, or set ordering: none if it needs no order"
	case d.IsFailing(), d.IsBlocked:
		return "events wait behind failed events of their aggregates", "Look at the causes, then retry or discard these"
	case bound == flow.ByReceiver, d.Busy > 0:
		return rates("the receiver takes %s", d.Delivering), "Make the receiver faster, or give it more capacity"
	}
	return unknownCause, "Look at its parked events, and at the log of the leader"
}

func formatRate(perSecond float64) string {
	if perSecond >= 10 {
		return human.Count(int64(perSecond + 0.5))
	}
	return strconv.FormatFloat(perSecond, 'g', 2, 64)
}
