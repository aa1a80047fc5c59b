package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
)

// show returns err if there is one. Otherwise it prints the result, as JSON with --output json, or else with text.
func show[T any](c *call, result T, err error, text func(*terminal.Screen, T)) error {
	if err != nil {
		return err
	}
	if c.json {
		return terminal.WriteJSON(c.OutOrStdout(), result)
	}
	text(c.out, result)
	return nil
}

// each returns a function that prints the items of a list.
func each[T any](one func(*terminal.Screen, T)) func(*terminal.Screen, []T) {
	return func(s *terminal.Screen, all []T) {
		for _, item := range all {
			one(s, item)
		}
	}
}

// result is the end of a command's text: what has happened, to how many, and what is left to do.
type result struct {
	sentence string // without a full stop
	next     []step
}

// step is a next step. Its command helps in the present state.
type step struct{ text, command string }

// then adds a next step.
func (r result) then(text, command string) result {
	r.next = append(r.next, step{text, command})
	return r
}

// finish is show for a command whose text is only a result.
func (c *call) finish(json any, err error, r result) error {
	return show(c, json, err, func(*terminal.Screen, any) { c.print(r) })
}

// finishCount is finish for a command that has changed some rows.
func (c *call) finishCount(done string, n int, err error, r result) error {
	return c.finish(map[string]int{done: n}, err, r)
}

func (c *call) print(r result) {
	if !strings.HasSuffix(r.sentence, "?") {
		r.sentence += "."
	}
	c.out.Say(r.sentence)
	for _, next := range r.next {
		c.out.Next(next.text, next.command)
	}
}

// printMore ends a list that may have further rows.
func (c *call) printMore(after any, r result) {
	r.sentence = cmp.Or(r.sentence, "There may be more")
	c.print(r.then("For the next page, add", fmt.Sprint("--after ", after)))
}

// note prints lines to standard error.
func (c *call) note(texts ...string) {
	for _, text := range texts {
		c.errs.Say(terminal.Prose(text))
	}
}

// briefCommands leave out details unless they get --verbose.
var briefCommands = []string{
	"status", "doctor", "destination list", "destination show", "dlq list", "dlq show", "event", "event list",
	"event show", "inbox list", "replay", "replay list", "replay show", "recover", "erase", "config show",
	"inbox tenant list", "delivery list", "audit list",
}

func addVerbose(root *cobra.Command) {
	for _, path := range briefCommands {
		command, _, _ := root.Find(strings.Fields(path)) // A wrong path would add the flag to the root, which a test finds.
		command.Flags().Bool("verbose", false, "show all details")
	}
}

// ifSet returns the words in front of a value, with the value; "" for an empty value.
func ifSet(words, value string) string {
	if value == "" {
		return ""
	}
	return words + value
}

// joinSet joins the parts that are not empty.
func joinSet(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), separator)
}

// commandFor returns a command line whose last argument is a name.
func commandFor(words, name string) string {
	if strings.Contains(words, " --") {
		return "cdc-relay " + words + " " + terminal.Quote(name)
	}
	return "cdc-relay " + words + " " + terminal.Argument(name)
}

// showLine is show for a line that is never wrapped, such as a link.
func (c *call) showLine(json any, err error, line string) error {
	return show(c, json, err, func(s *terminal.Screen, _ any) { s.Printf("%s\n", line) })
}
