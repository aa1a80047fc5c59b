package status

import (
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
)

// Level says how urgent a Finding is.
type Level string

// The levels.
const (
	OK       Level = "ok"
	Warning  Level = "warning"
	Critical Level = "critical"
)

// Rank orders levels: a more urgent one has a higher rank.
func (l Level) Rank() int { return map[Level]int{Warning: 1, Critical: 2}[l] }

// Step names the next step, so that a page can offer its button or link.
type Step string

// The steps.
const (
	StepTest        Step = "test"
	StepResume      Step = "resume"
	StepInspect     Step = "inspect"      // Look at the destination.
	StepDeadLetters Step = "dead_letters" // Look at the causes of failures.
	StepStream      Step = "stream"       // Look at the slot and the processes.
	StepInbox       Step = "inbox"
)

// Finding is one sentence about a destination or the installation, with the next step. The sentence about a
// destination quotes no error and no response, so it needs no redaction.
type Finding struct {
	Level       Level  `json:"level"`
	Destination string `json:"destination,omitempty"`
	Sentence    string `json:"sentence"` // without a full stop
	Step        Step   `json:"step,omitempty"`
	NextStep    string `json:"next_step,omitempty"` // a sentence without a full stop
	Command     string `json:"command,omitempty"`   // the command that begins the next step

	// Check names the check of doctor that covers the finding, if there is one.
	Check string `json:"-"`
	// Of the findings about one subject, an Assessment has only the most urgent. It also leaves out those about a subject
	// that an earlier finding explains.
	subject  string
	explains []string
	affects  []string // the destinations of a finding that is about several
	// The finding of a partner can name one of its tenants.
	partner, tenant string
}

// FailsDoctor reports whether doctor fails because of the finding. It shows the others as warnings, even critical ones:
// a late destination, for example, must not stop the deployment that repairs it.
func (f Finding) FailsDoctor() bool { return f.Level == Critical && f.Check != "" }

// Concerns reports whether a view of a destination begins with the finding: it is about that destination, or it says
// that no events flow at all.
func (f Finding) Concerns(destination string) bool {
	if f.affects != nil {
		return slices.Contains(f.affects, destination)
	}
	stopsAll := f.Level == Critical && f.Step == StepStream || f.subject == string(alert.Parking)
	return stopsAll || f.Destination == destination
}

// about returns the finding with its subject, and with those that it explains.
func (f Finding) about(subject string, explains ...string) Finding {
	f.subject, f.explains = subject, explains
	return f
}

func (f Finding) checkedAs(name string) Finding {
	f.Check = name
	return f
}
