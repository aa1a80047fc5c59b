package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
)

// selector is a flag that narrows what a command shows or changes. An empty value doesn't narrow it, and is usually a
// variable that a script hasn't set; see checkSelectors.
type selector struct {
	pflag.Value
	values   []string // without empty ones
	hasEmpty bool
}

// markSelectors makes selectors of some flags of a command.
func markSelectors(command *cobra.Command, names ...string) {
	for _, name := range names {
		flag := command.Flags().Lookup(name)
		flag.Value, flag.DefValue = &selector{Value: flag.Value}, strings.TrimSuffix(flag.DefValue, "[]")
	}
}

func (s *selector) Set(text string) error {
	_, isList := s.Value.(*parse.ListFlag)
	_, isRepeated := s.Value.(*repeatedValue)
	if !isList && !isRepeated && s.Type() != "stringArray" { // Only the last value counts.
		s.values, s.hasEmpty = nil, false
	}
	if text == "" || isList && len(parse.List(text)) == 0 {
		s.hasEmpty = true
	} else if !slices.Contains(s.values, text) {
		s.values = append(s.values, text)
	}
	return s.Value.Set(text)
}

// checkSelectors refuses a selector without a value if the command gives events up, and otherwise warns of it. For
// example, `inbox discard --partner shops --tenant "$SHOP"` must not discard the events of all shops.
func checkSelectors(command *cobra.Command) (err error) {
	command.Flags().Visit(func(flag *pflag.Flag) {
		s, isSelector := flag.Value.(*selector)
		switch {
		case !isSelector || !s.hasEmpty:
		case len(s.values) > 0:
			command.PrintErrf("warning: an empty value of --%s is ignored\n", flag.Name)
		case givesEventsUp(command):
			err = usagef("--%s is empty, so nothing was changed; give it a value, or leave it out", flag.Name)
		default:
			command.PrintErrf("warning: --%s is empty, so it doesn't narrow the selection\n", flag.Name)
		}
	})
	return err
}

func givesEventsUp(command *cobra.Command) bool {
	dismisses, _ := command.Flags().GetBool("dismiss") // It is false for a command without the flag.
	return dismisses || slices.Contains([]string{"discard", "erase", "cancel", "remove", "drop"}, command.Name())
}

// registerSelector adds a selector that selects all its values if it is repeated.
func registerSelector(command *cobra.Command, list *[]string, name, usage string) {
	command.Flags().Var(&repeatedValue{set: func(values []string) { *list = values }}, name, usage)
	markSelectors(command, name)
}

// registerPatterns is registerSelector for globs that go to one text, as listing.Condition.Matches reads it.
func registerPatterns(command *cobra.Command, text *string, name, usage string) {
	command.Flags().Var(&repeatedValue{set: func(values []string) { *text = strings.Join(values, ",") }}, name, usage)
	markSelectors(command, name)
}
