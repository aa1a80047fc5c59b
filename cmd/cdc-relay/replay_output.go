package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
)

// printNotSent prints the events that a replay can't send, and why.
func printNotSent(s *terminal.Screen, p replay.Plan) {
	printExceptions(s, p.NotSent)
	if p.Unlogged > 0 {
		s.Labelled("warning      ", fmt.Sprintf("%d are older than the delivery log, and may be repeats; "+
			"a discard by a release before 0.7.0 may be forgotten too", p.Unlogged))
	}
	if older := p.LeftOut; older != nil {
		s.Labelled("left out     ", fmt.Sprintf("%d: they were committed earlier, but delivered since then; "+
			"to include them, start with --delivered-since %s instead",
			older.Count, older.DeliveredSince.Local().Format(time.RFC3339)))
	}
}

// printExceptions leaves out on a terminal what a destination has already: a reader would follow the advice, and send
// duplicates.
func printExceptions(s *terminal.Screen, all []replay.Exception) {
	for _, e := range all {
		if e.IsDelivered() && s.IsBrief() {
			continue
		}
		s.Labelled("not sent     ", terminal.Escape(fmt.Sprintf("%d: %s", e.Count, e.Reason)))
		if e.Command != "" {
			s.Labelled("             ", "to send them: "+e.Command)
		}
	}
}

// showDetached shows the ids of the jobs that a command doesn't wait for.
func (c *call) showDetached(started replay.Started, err error) error {
	shown := map[string]any{"replay_id": started.ID}
	if len(started.Jobs) > 0 {
		shown["jobs"] = started.Jobs
	}
	return show(c, shown, err, func(*terminal.Screen, map[string]any) {
		for _, j := range started.Each() {
			r := nothingToSend(j.Source, j.Filter, j.NotSent)
			if n := j.Total + j.Retried; n > 0 || j.Source == replay.FromWAL {
				r = result{sentence: fmt.Sprintf("The %s of %s is queued", kindOfJob(j), human.Counted(n, "event"))}
				r.sentence += ifSet(", and waits for job ", j.Behind)
				r = r.then("See how far it has got", "cdc-relay replay show "+j.ID)
			} else if j.WasRefused() {
				r = result{sentence: "Nothing is sent: " + j.Reason}
			}
			r.line = "replay " + j.ID
			c.print(r)
		}
	})
}

// nothingToSend says why a job has no events.
func nothingToSend(source replay.Source, f replay.Filter, notSent []replay.Exception) result {
	who, delivered := human.List(f.Destinations, maxNamed), int64(0)
	for _, e := range notSent {
		if e.IsDelivered() {
			delivered += e.Count
		}
	}
	since := ""
	if start := cmp.Or(f.DeliveredSince, f.Since); start != nil && start.Unix() > 0 {
		since = " since " + human.Clock(*start, time.Now())
	}
	switch {
	case slices.ContainsFunc(notSent, func(e replay.Exception) bool { return !e.IsDelivered() }):
		return result{sentence: "No event can be sent" + ifSet(" to ", who) + ", for the reasons above"}
	case source != replay.FromOutbox:
		sentence := "There is nothing to replay: no selected event was delivered" + ifSet(" to ", who) + since
		return result{sentence: sentence, isNews: true}
	case delivered == 0:
		return result{sentence: "There is nothing to recover: the outbox has no selected event" + since, isNews: true}
	case len(f.Destinations) > 1:
		return result{sentence: who + " lack nothing: they have all events" + since, isNews: true}
	case delivered == 1:
		return result{sentence: who + " lacks nothing: it has the only event" + since, isNews: true}
	}
	return result{sentence: who + " lacks nothing: it has all " + human.Counted(delivered, "event") + since, isNews: true}
}

// printEnd prints how a replay or a recovery has ended, or how far it had got at an interrupt.
func (c *call) printEnd(started replay.Started, wasInterrupted bool) {
	if started.WasRefused() || wasEmpty(started.Job) {
		r, verb := nothingToSend(started.Source, started.Filter, started.NotSent), "replayed"
		if started.Source == replay.FromOutbox {
			verb = "recovered"
		}
		if started.WasRefused() {
			r = result{sentence: "Nothing was " + verb + ": " + started.Reason}
		}
		r.line = "Nothing was " + verb + ": no event can be sent " + started.Describe(time.Local)
		c.print(r)
		return
	}
	for _, j := range slices.DeleteFunc(slices.Clone(started.Each()), wasEmpty) {
		goesOn := wasInterrupted || !j.Over()
		c.print(result{line: lineOfJob(j)})
		c.printWaitsOfJob(j)
		if goesOn {
			c.print(result{line: "the relay continues the replay; to stop it: cdc-relay replay cancel " + j.ID})
		}
		r := c.resultOfJob(j)
		if goesOn {
			r = r.then("The relay continues the "+kindOfJob(j)+". To stop it", "cdc-relay replay cancel "+j.ID)
		}
		c.print(r)
	}
}

func wasEmpty(j replay.Job) bool { return j.State == replay.Done && j.Total+j.Skipped+j.Retried == 0 }

func (c *call) resultOfJob(j replay.Job) result {
	r := c.resultOf(repairOfJob(j))
	switch kind := kindOfJob(j); {
	case j.WasRefused(), wasEmpty(j):
		r.sentence = human.Capital(describeJob(j))
	case j.State == replay.Queued:
		r.sentence = "The " + kind + " " + describeJob(j)
	case j.State == replay.Running:
		r.sentence = "The " + kind + " is running: " + describeJob(j)
	case j.State == replay.Cancelled:
		r.sentence = "The " + kind + " was cancelled. " + r.sentence
	case j.State == replay.Failed:
		r.sentence = "The " + kind + " has failed: " + j.Reason + ". " + r.sentence
	default:
		r.sentence += ifSet(". ", j.Reason)
	}
	return r
}

// printReplayPlan prints the preview of a replay.
func (c *call) printReplayPlan(s *terminal.Screen, p replay.Plan) {
	table := &terminal.Table{
		Format: "%-24s %-30s %s", Header: c.errs,
		Columns: []terminal.Column{{Name: "DESTINATION"}, {Name: "TYPE"}, {Name: "COUNT", Use: terminal.Number}},
	}
	var to []string
	for _, n := range p.Counts {
		table.Add(n.Destination, n.EventType, terminal.Count(n.Deliveries))
		if !slices.Contains(to, n.Destination) {
			to = append(to, n.Destination)
		}
	}
	s.Table(table)
	if p.First != nil && p.Last != nil {
		printEdge(s, "first", p.First)
		printEdge(s, "last", p.Last)
	}
	printNotSent(s, p)
	if p.BeginsAt != nil {
		s.Printf("recorded     only since %s\n", terminal.Time(p.BeginsAt.UTC(), time.RFC3339))
	}
	if p.Source == replay.FromOutbox {
		c.printRecoveryAnswer(p)
	} else {
		c.printReplayAnswer(p, to)
	}
}

const withoutDryRun = "; to do that, leave out --dry-run"

func (c *call) printRecoveryAnswer(p replay.Plan) {
	to := strings.Join(p.Destinations, " or ")
	if p.Retried > 0 {
		c.print(result{line: fmt.Sprintf("%d are parked or dead at %s and would be retried now", p.Retried, to)})
	}
	r := nothingToSend(p.Source, p.Filter, p.NotSent)
	if n := p.Total + p.Retried; n > 0 {
		r = result{sentence: human.Counted(n, "event") + " would be sent to " + human.List(p.Destinations, maxNamed)}
		if p.Retried > 0 {
			r.sentence += ", of which " + human.Plural(p.Retried, "is", "are") + " parked or dead"
		}
		r.sentence += withoutDryRun
	}
	if p.Total > 0 || p.Retried == 0 {
		r.line = fmt.Sprintf("%d were never delivered to %s and would be sent, read from the outbox", p.Total, to)
	}
	c.print(r)
}

func (c *call) printReplayAnswer(p replay.Plan, to []string) {
	from, total, events := "the table", fmt.Sprint(p.Total), human.Counted(p.Total, "event")
	if p.Source == replay.FromWAL {
		from = "the WAL that slot " + p.HeldSlot + " holds"
	}
	if p.Uncounted {
		total = "the delivery log is disabled: an unknown number"
		events = "The delivery log is disabled, so an unknown number of events"
	}
	c.print(result{line: fmt.Sprintf("%s would be sent again, from LSN %s on, read from %s", total, p.FromLSN, from)})
	if p.Total == 0 && !p.Uncounted {
		c.print(nothingToSend(p.Source, p.Filter, p.NotSent))
		return
	}
	if c.out.IsTerminal() && (c.out.Verbose || p.Source == replay.FromWAL) {
		c.out.Labelled("source       ", from+", from LSN "+p.FromLSN+" on")
	}
	c.out.Labelled("note         ",
		"a receiver that ignores known ids repairs nothing; see docs/incident.md#recover-from-a-receivers-bug")
	c.print(result{sentence: events + " would be sent again" + ifSet(" to ", human.List(to, maxNamed)) + withoutDryRun})
}

func printEdge(s *terminal.Screen, which string, e *replay.Edge) {
	s.Labelled(fmt.Sprintf("%-12s ", which), terminal.Escape(e.ID)+s.Text(terminal.Detail(ifSet(" at ", e.LSN)))+
		", committed "+s.Text(terminal.Time(e.CommittedAt, time.RFC3339Nano)))
}

func (c *call) printReplayList(s *terminal.Screen, jobs []replay.Job) {
	const forPeople = terminal.OnlyTerminal
	table := &terminal.Table{Format: "%-36s  %-9s  %s", Header: c.errs, Columns: []terminal.Column{
		{Name: "ID", Use: terminal.Whole},
		{Name: "KIND", Use: forPeople},
		{Name: "STATE", Use: terminal.Whole},
		{Name: "DETAILS", Use: terminal.OnlyPipe},
		{Name: "STARTED", Use: forPeople | terminal.Whole},
		{Name: "BY", Use: forPeople | terminal.IfSet},
		{Use: forPeople | terminal.Below},
		{Use: forPeople | terminal.Below | terminal.OnlyVerbose},
	}}
	for _, j := range jobs {
		table.Add(j.ID, kindOfJob(j), terminal.Either(j.State, stateOfJob(j)), detailsOfJob(j), terminal.Ago(j.CreatedAt, ""),
			j.Actor, describeJob(j), j.Describe(time.Local))
	}
	s.Table(table)
}

func (c *call) printJob(s *terminal.Screen, j replay.Job) {
	inPipe := func(v any) any { return terminal.Either(v, nil) }
	s.Fields("id", j.ID, "kind", terminal.Either(nil, kindOfJob(j)), "state", terminal.Either(j.State, stateOfJob(j)),
		"reason", inPipe(j.Reason), "source", inPipe(j.Origin()), "selection", j.Describe(time.Local),
		"delivered", inPipe(fmt.Sprintf("%d of %d", j.Delivered, j.Total)), "parked", inPipe(j.Parked),
		"dead", inPipe(j.Dead), "skipped", inPipe(j.Skipped), "retried", inPipe(describeRetried(j)), "by", j.Actor,
		"created", &j.CreatedAt, "started", terminal.Detail(j.StartedAt), "ended", j.EndedAt)
	if s.IsTerminal() && s.Verbose && j.Source != replay.FromOutbox && j.Source != replay.FromLetters {
		s.Fields("source", j.Origin())
	}
	printExceptions(s, j.NotSent)
	c.printWaitsOfJob(j)
	if s.IsTerminal() {
		s.Say("")
	}
	c.print(c.resultOfJob(j))
}

func (c *call) printWaitsOfJob(j replay.Job) {
	c.printWaits(j.Waiting, j.ID)
	c.printWaits(j.RetriedLetters.Waiting, replay.RetryID(j.ID))
	const heldUp = "it waits for an earlier job, whose events are parked: cdc-relay replay show "
	c.print(result{line: ifSet(heldUp, j.HeldUpBy)})
}

func describeRetried(j replay.Job) string {
	if j.Retried == 0 {
		return ""
	}
	p := j.RetriedLetters
	return fmt.Sprintf("%d of %d delivered, %d parked, %d dead", p.Delivered, j.Retried, p.Scheduled, p.Dead)
}

// lineOfJob returns a job as a pipe gets it.
func lineOfJob(j replay.Job) string {
	return fmt.Sprintf("%s  %-9s  %s", j.ID, j.State, detailsOfJob(j))
}

func detailsOfJob(j replay.Job) string {
	counts := fmt.Sprintf("%d of %d delivered, %d parked, %d dead, %d skipped",
		j.Delivered, j.Total, j.Parked, j.Dead, j.Skipped)
	return joinSet("  ", counts, j.Origin(), j.CreatedAt.Format(time.RFC3339), j.Describe(time.Local),
		ifSet("by ", j.Actor), j.Reason, ifSet("retried: ", describeRetried(j)))
}
