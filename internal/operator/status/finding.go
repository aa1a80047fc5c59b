package status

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
	// The finding of a partner can name one of its tenants.
	partner, tenant string
}

// FailsDoctor reports whether doctor fails because of the finding. It shows the others as warnings, even critical ones:
// a late destination, for example, must not stop the deployment that repairs it.
func (f Finding) FailsDoctor() bool { return f.Level == Critical && f.Check != "" }

// about returns the finding with its subject, and with those that it explains.
func (f Finding) about(subject string, explains ...string) Finding {
	f.subject, f.explains = subject, explains
	return f
}

func (f Finding) checkedAs(name string) Finding {
	f.Check = name
	return f
}
