package telemetry

import (
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

// RowsLabel stands for all dynamic destinations in the metrics. A static one of that name shares their series.
const RowsLabel = "rows"

// RegisterDelays registers the gauges that say how far a process's slots, destinations and partners are behind.
func RegisterDelays(registry prometheus.Registerer, self func() status.Instance, now func() time.Time) {
	example := status.Instance{Live: status.Live{
		Slots:        []status.LiveSlot{{IsWatched: true, Behind: status.AlertFactor, LateAfter: 1}},
		Destinations: []status.LiveDestination{{}}, Partners: []status.LivePartner{{}},
		NewQuarantined: map[string]status.Unrepaired{},
	}}
	registry.MustRegister(collector{
		example: func(emit emitter) { exportDelays(emit, example, time.Time{}) },
		current: func(emit emitter) { exportDelays(emit, self(), now()) },
	})
}

func exportDelays(emit emitter, self status.Instance, now time.Time) {
	if len(self.Live.Slots) > 0 { // A standby knows of no delay.
		exportRelayDelays(emit, self.Live)
	}
	exportUnrepaired(emit, self.Live, now)
	troubles := status.Assess(status.Snapshot{Processes: []status.Instance{self}, Now: now}).Troubles
	isDue := func(key alert.Key) bool { return troubles[key].Stage == status.Due }
	for _, p := range self.Live.Partners {
		name := label{"partner", p.Name}
		emit("cdc_relay_inbox_behind_seconds", "Age of a partner's oldest pending event, without intended waits.",
			float64(p.Behind), name)
		emit("cdc_relay_inbox_handler_down", "1 while a partner's HTTP handler is down.", oneIf(!p.DownSince.IsZero()), name)
		emit("cdc_relay_inbox_unverified",
			"1 while a partner's signed requests have all failed for 15 minutes, or verified ones are refused.",
			oneIf(isDue(alert.Key{Kind: alert.Unverified, Subject: p.Name})), name)
	}
	due := make(map[alert.Kind]float64)
	for key := range troubles {
		due[key.Kind] += oneIf(isDue(key))
	}
	emit("cdc_relay_foreign_slots", "Slots that have been in use for 30 s, although no relay streams them.",
		due[alert.Foreign])
	emit("cdc_relay_config_differences", "Destinations on which the processes' configs have differed for ten minutes.",
		due[alert.ConfigsDiffer])
	emit("cdc_relay_unsafe_findings", "Checks that find the database unsafe, such as by a public right to write events.",
		due[alert.Unsafe])
	emit("cdc_relay_unknown_payload_versions", "Slots whose events wait for a payload version that the config lacks.",
		due[alert.UnknownVersion])
	for key, t := range troubles {
		if t.Behind > 0 && isDue(key) && !slices.ContainsFunc(t.CoveredBy, isDue) {
			emit("cdc_relay_late_seconds",
				"How far a slot, destination or partner is behind, only while that is five times its late_after or more. "+
					"Tenants' destinations, and the effects of an outage or a stall, are left out.",
				float64(t.Behind), label{"what", key.Kind.SubjectType()}, label{"name", key.Subject})
		}
	}
}

// exportUnrepaired exports nothing before the first count, because a zero would end the alert.
func exportUnrepaired(emit emitter, live status.Live, now time.Time) {
	export := func(what string, names []string, counted map[string]status.Unrepaired) {
		if counted == nil {
			return
		}
		names = slices.AppendSeq(names, maps.Keys(counted))
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			emit("cdc_relay_unrepaired_seconds",
				"Age of a static destination's oldest new dead letter, or of a partner's oldest newly quarantined event; "+
					"0 for none. A failure is new for a day.",
				float64(status.Age(counted[name].Since, now)), label{"what", what}, label{"name", name})
		}
	}
	var destinations, partners []string
	for _, d := range live.Destinations {
		if !d.Dynamic {
			destinations = append(destinations, d.Name)
		}
	}
	for _, p := range live.Partners {
		partners = append(partners, p.Name)
	}
	export("destination", destinations, live.NewDeadLetters)
	export("partner", partners, live.NewQuarantined)
}

func exportRelayDelays(emit emitter, live status.Live) {
	stream := live.StreamBehind()
	emit("cdc_relay_slot_behind_seconds", "Age of the oldest WAL that the stream hasn't read; with shards, the most.",
		float64(stream))
	isWatched := slices.ContainsFunc(live.Slots, func(s status.LiveSlot) bool { return s.IsWatched })
	behind := make(map[string]status.Seconds)
	for _, d := range live.Destinations {
		if d.Dynamic {
			d.Name = RowsLabel
		} else if isWatched {
			emit("cdc_relay_destination_unproven",
				"1 while a static destination has waiting events, and has not answered this leader yet.",
				oneIf(d.IsUnproven), label{"destination", d.Name})
		}
		if d.FlowState != string(status.Paused) {
			d.Behind = max(d.Behind, stream)
		}
		behind[d.Name] = max(behind[d.Name], d.Behind)
	}
	for name, seconds := range behind {
		emit("cdc_relay_destination_behind_seconds",
			"Age of a destination's oldest unfinished event, wherever it waits, without intended waits.",
			float64(seconds), label{"destination", name})
	}
}
