package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// checker collects the first problem of a configuration, so that its rules can be written as a list.
type checker struct {
	group string // the key that contains the checked ones; "" at the top level
	first *problem
}

// problem describes an invalid key. The zero value means that there is none.
type problem struct{ key, text string }

func newChecker() checker { return checker{first: &problem{}} }

func (v checker) failed() bool { return v.first.text != "" }

// in returns the checker of the keys inside a key.
func (v checker) in(key string) checker { return checker{strings.Trim(v.group+"."+key, "."), v.first} }

// rejectIf reports a problem of a key, or of the whole group if key is "".
func (v checker) rejectIf(wrong bool, key, format string, args ...any) {
	if wrong && !v.failed() {
		*v.first = problem{v.in(key).group, fmt.Sprintf(format, args...)}
	}
}

func (v checker) noError(key string, err error) { v.rejectIf(err != nil, key, "%v", err) }

func (v checker) notEmpty(key, text string) { v.rejectIf(text == "", key, "is empty") }

func (v checker) atLeastOne(key string, n int) { v.rejectIf(n < 1, key, "must be 1 or more") }

func (v checker) positive(key string, d time.Duration) { v.rejectIf(d <= 0, key, "must be above 0") }

func (v checker) schedule(key string, waits []time.Duration) {
	for i, wait := range waits {
		v.positive(indexed(key, i), wait)
	}
}

func (v checker) networks(key string, texts []string) {
	for i, text := range texts {
		v.rejectIf(errorOf(netip.ParsePrefix(text)) != nil, indexed(key, i),
			"is %q, not a network such as 10.20.0.0/16, or 10.20.0.5/32 for one address", text)
	}
}

func (v checker) oneOf(key, text string, choices ...string) {
	last := len(choices) - 1
	v.rejectIf(!slices.Contains(choices, text), key,
		"is %q, not %s or %s", text, strings.Join(choices[:last], ", "), choices[last])
}

func (v checker) optionalURL(key, text string) {
	if text != "" {
		v.noError(key, checkURL(text))
	}
}

// errorOf drops the result of a function that is called only for its checks.
func errorOf[T any](_ T, err error) error { return err }
