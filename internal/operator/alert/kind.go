package alert

// Kind is the type of failure that an alert reports. Its text is part of the alerts, and is stored.
type Kind string

// The kinds that are one message for each occurrence.
const (
	DeadLetters Kind = "dead_letters"
	Quarantined Kind = "quarantined"           // inbound events
	Released    Kind = "released_checkpoints"  // checkpoints whose held WAL was released
	Disabled    Kind = "disabled_destinations" // destinations that have failed for too long
	Lost        Kind = "lost_messages"         // messages that a lost slot held
	Forgotten   Kind = "stream_gaps"           // outbox rows that the stream lacks
	test        Kind = "tests"
)

// The kinds that last. Package lasting opens, repeats and resolves their alerts.
const (
	Stalled         Kind = "stalled_transactions" // transactions that the stream can't get past
	NotReady        Kind = "stalls"               // other stalls of a slot's relay
	Unmarked        Kind = "unmarked_rows"        // outbox rows that can't be marked as processed
	Invalid         Kind = "invalid_destinations" // rows that are not a valid destination
	Waiting         Kind = "waiting_outboxes"     // tables that should be an outbox, and that the relay can't read yet
	Down            Kind = "outages"              // static destinations, or the relay's own proxy or resolver
	Overdue         Kind = "overdue_jobs"         // periodic jobs that fail or hang
	Parking         Kind = "parking_warnings"     // parked events that approach parking.max_rows
	LateSlot        Kind = "late_slots"
	LateDestination Kind = "late_destinations"
	LatePartner     Kind = "late_partners"
	HandlerDown     Kind = "handler_outages"
	Unverified      Kind = "verification_failures"    // partners whose requests all fail verification
	Foreign         Kind = "foreign_readers"          // slots that are active, although no relay streams them
	ConfigsDiffer   Kind = "differing_configs"        // destinations on which the processes disagree
	Unsafe          Kind = "unsafe_database"          // checks that have found a provision.Hazard
	UnknownVersion  Kind = "unknown_payload_versions" // slots whose events wait for a version that the config lacks

	UnrepairedLetters Kind = "unrepaired_dead_letters" // new dead letters of a static destination
	UnrepairedInbound Kind = "unrepaired_quarantined"  // newly quarantined events of a partner
)

// kinds has the names that alerts use for each kind.
var kinds = map[Kind]struct {
	noun      string // in the summary; "" if the reason is a sentence that names the subject
	subject   string // the kind of subject
	alertname string
}{
	DeadLetters: {"dead letter(s)", "destination", "CdcRelayDeadLetters"},
	Quarantined: {"quarantined inbound event(s)", "partner", "CdcRelayQuarantined"},
	Released:    {"held checkpoint(s) released", "slot", "CdcRelayReleasedCheckpoints"},
	Disabled:    {"destination(s) disabled", "destination", "CdcRelayDisabledDestination"},
	Lost:        {"slot(s) lost with the messages that they held", "slot", "CdcRelayLostMessages"},
	Forgotten:   {"gap(s) in the stream", "slot", "CdcRelayForgottenRows"},
	test:        {"", "target", "CdcRelayTest"},

	Stalled:         {"transaction(s) that the stream can't get past", "slot", "CdcRelayStalled"},
	NotReady:        {"stall(s)", "slot", "CdcRelayStalled"},
	Unmarked:        {"outbox row(s) that can't be marked", "outbox", "CdcRelayUnmarkedRows"},
	Invalid:         {"row(s) of a destination that are not valid", "destination", "CdcRelayInvalidDestination"},
	Waiting:         {"table(s) that can't be added as an outbox", "outbox", "CdcRelayOutboxNotTakenUp"},
	Down:            {"outage(s)", "destination", "CdcRelayCircuitOpen"},
	Overdue:         {"overdue job(s)", "slot", "CdcRelayJobOverdue"},
	Parking:         {"warning(s) about parked events", "slot", "CdcRelayParkingFull"},
	LateSlot:        {"", "slot", "CdcRelayBehind"},
	LateDestination: {"", "destination", "CdcRelayBehind"},
	LatePartner:     {"", "partner", "CdcRelayBehind"},
	HandlerDown:     {"", "partner", "CdcRelayInboxHandlerDown"},
	Unverified:      {"", "partner", "CdcRelayInboxRefuses"},
	Foreign:         {"", "slot", "CdcRelayNotStreaming"},
	ConfigsDiffer:   {"", "destination", "CdcRelayConfigsDiffer"},
	Unsafe:          {"", "check", "CdcRelayUnsafeDatabase"},
	UnknownVersion:  {"", "slot", "CdcRelayUnknownPayloadVersion"},

	UnrepairedLetters: {"", "destination", "CdcRelayUnrepairedEvents"},
	UnrepairedInbound: {"", "partner", "CdcRelayUnrepairedEvents"},
}

// IsKnown is false for a kind that a later release has stored.
func (k Kind) IsKnown() bool { return kinds[k].alertname != "" }

// SubjectType says what the subject is, such as "slot".
func (k Kind) SubjectType() string { return kinds[k].subject }

// IsAboutInbox reports whether the subject is a partner.
func (k Kind) IsAboutInbox() bool { return kinds[k].subject == "partner" }

// Key identifies an alert at its targets, in every process.
type Key struct {
	Kind    Kind
	Subject string
}
