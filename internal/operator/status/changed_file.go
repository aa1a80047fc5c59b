package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
)

// ChangedFile says how the config file of a process differs from what the process has loaded.
type ChangedFile struct {
	Since        time.Time `json:"since"`
	Reloadable   []string  `json:"reloadable_keys,omitempty"`
	NeedRestart  []string  `json:"restart_keys,omitempty"`
	Destinations []string  `json:"destinations,omitempty"` // the static ones that are added, changed or removed
	Error        string    `json:"error,omitempty"`        // why the file can't be used
}

// CheckOfFile is the name under which doctor reports a changed file.
const CheckOfFile = "config file"

// rolloutTime is how long a changed file is only a notice. In a rolling deploy, the file changes first.
const rolloutTime = 10 * time.Minute

// maxNamed is how many keys, hosts or customers a sentence names.
const maxNamed = 3

// fileFindings returns a finding for each kind of change, with the processes that have it. Its level is OK during
// rolloutTime.
func (s Snapshot) fileFindings() (found []Finding) {
	var hosts [][]string
	for _, p := range s.Processes {
		file := p.Live.ChangedFile
		if file == nil {
			continue
		}
		f := file.finding()
		at := slices.IndexFunc(found, func(known Finding) bool { return known.subject == f.subject })
		if at < 0 {
			at, found, hosts = len(found), append(found, f), append(hosts, nil)
		}
		hosts[at] = append(hosts[at], p.Host)
		if s.Now.Sub(file.Since) >= tempo.Scale(rolloutTime) {
			found[at].Level = Warning
		}
	}
	for i := range found {
		who := "The process on %s still has"
		if len(hosts[i]) > 1 {
			who = "The processes on %s still have"
		}
		names := slices.Compact(slices.Sorted(slices.Values(hosts[i])))
		found[i].Sentence = fmt.Sprintf(who, human.List(names, maxNamed)) + found[i].Sentence
	}
	return found
}

// finding returns the finding without the beginning of its sentence.
func (c *ChangedFile) finding() Finding {
	f := Finding{Level: OK, Sentence: " the older config", Step: StepStream, affects: c.Destinations}
	switch {
	case c.Error != "":
		f.Sentence += ", and the new file is invalid: " + c.Error
		f.NextStep, f.Command = "Correct the file, then apply it", "cdc-relay reload"
	case len(c.NeedRestart) > 0:
		f.NextStep = "Restart the relay, because a reload can't apply " + human.List(c.NeedRestart, maxNamed)
	default:
		f.NextStep, f.Command = "Apply the change of "+human.List(c.Reloadable, maxNamed), "cdc-relay reload"
	}
	return f.about(CheckOfFile + f.Sentence + f.NextStep).checkedAs(CheckOfFile)
}

// afterChange replaces the next step of a destination that fails with a definition which the file no longer has. A test
// would use the new definition and pass, and a retry would use the old one and fail.
func (c *Condition) afterChange(files []Finding) {
	for _, f := range files {
		if slices.Contains(f.affects, c.Destination) && c.Level != OK && c.State != Paused {
			c.Step, c.NextStep, c.Command = f.Step, f.NextStep, f.Command
			c.IsOutdated = true
		}
	}
}
