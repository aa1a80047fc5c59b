// Package jq runs jq programs that make the payload of a request.
//
// A program in the config file is the operator's own and runs in this process. A customer's program, of a dynamic
// destination, runs in a child process unless it is plain: one native function of gojq can ask for gigabytes, or
// compute for hours, and nothing inside a Go process can stop it.
//
//	Program.Run ─┬─► gojq                                  (operator's and plain programs)
//	             └─► workers.run ─► child: serve ─► gojq   (other programs of customers)
//
// The child is the same executable under another name. It has no secrets, opens nothing, and ends with its standard
// input.
package jq

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/itchyny/gojq"
)

// These limits apply to each program.
const (
	runTime    = time.Second // This is the time for one event. A child counts processor time.
	resultSize = 16 << 20    // bytes of one result
	sourceSize = 8 << 10     // bytes of a customer's program
)

// Program is a compiled program. It is safe for concurrent use.
type Program struct {
	source  string
	code    *gojq.Code // It is nil if the program runs only in a child.
	limited bool
	fields  int // A limited program names this many fields of the payload.
}

// Compile compiles a program. A limited one is a customer's: it is rejected if it is too long, and runs in a child
// process.
func Compile(source string, limited bool) (*Program, error) {
	if limited && len(source) > sourceSize {
		return nil, fmt.Errorf("has %d bytes; a dynamic destination may have %d", len(source), sourceSize)
	}
	query, err := gojq.Parse(source)
	if err != nil {
		return nil, err
	}
	p := &Program{source: source, limited: limited}
	// A customer may have written the program, so it has no access to the environment, or to files.
	noEnvironment := gojq.WithEnvironLoader(func() []string { return nil })
	if p.code, err = gojq.Compile(query, noEnvironment, gojq.WithVariables([]string{"$event"})); err != nil {
		return nil, err
	}
	if limited && !isPlain(query, &p.fields) {
		p.code = nil // The child compiles it again.
	}
	return p, nil
}

// Event is the value of $event in a program.
type Event map[string]string

// Run returns the program's result for a payload. Numbers that it doesn't compute with keep their digits.
func (p *Program) Run(ctx context.Context, payload []byte, event Event) ([]byte, error) {
	if p.limited && (p.code == nil || p.fields*len(payload) > resultSize) {
		return customers.run(ctx, event["tenant"], request{Program: p.source, Payload: payload, Event: event})
	}
	limited, cancel := context.WithTimeoutCause(ctx, runTime, errTime)
	defer cancel()
	return run(limited, p.code, payload, event)
}

// ErrLimit means that a program exceeds its limits for an event.
var ErrLimit = errors.New("the program exceeds its limits")

var errTime = fmt.Errorf("%w: it takes longer than %s", ErrLimit, runTime)

// Chain runs an operator's programs in turn, each on the result of the one before. That saves encoding and parsing the
// results in between. After an error, it also returns the index of the program.
func Chain(ctx context.Context, programs []*Program, payload []byte, event Event) (_ []byte, failed int, _ error) {
	limited, cancel := context.WithTimeoutCause(ctx, time.Duration(len(programs))*runTime, errTime)
	defer cancel()
	value, err := parse(payload)
	if err != nil {
		return nil, 0, err
	}
	variable := event.variable()
	for i, p := range programs {
		value, err = evaluate(limited, p.code, value, variable)
		if err != nil {
			return nil, i, err
		}
	}
	body, err := encode(value)
	return body, len(programs) - 1, err
}

func run(ctx context.Context, code *gojq.Code, payload []byte, event Event) ([]byte, error) {
	value, err := parse(payload)
	if err == nil {
		value, err = evaluate(ctx, code, value, event.variable())
	}
	if err != nil {
		return nil, err
	}
	return encode(value)
}

func (e Event) variable() map[string]any {
	variable := make(map[string]any, len(e))
	for name, text := range e {
		variable[name] = text
	}
	return variable
}

// failOnPanic makes a panic in gojq fail only one event.
func failOnPanic(err *error) {
	if fault := recover(); fault != nil {
		*err = fmt.Errorf("jq failed: %s", WithoutValues(fmt.Sprint(fault)))
	}
}

// evaluate returns the one value of a program.
func evaluate(ctx context.Context, code *gojq.Code, value, variable any) (_ any, err error) {
	defer failOnPanic(&err)
	results := code.RunWithContext(ctx, value, variable)
	result, found := results.Next()
	if !found {
		return nil, errors.New("the program returns no value; to leave out events, use match.expression")
	}
	if err, failed := result.(error); failed {
		return nil, reason(ctx, err)
	}
	if next, more := results.Next(); more {
		if err, failed := next.(error); failed {
			return nil, reason(ctx, err)
		}
		return nil, errors.New("the program returns more than one value; enclose it in [ … ] to get a list")
	}
	return result, nil
}

func encode(result any) (body []byte, err error) {
	defer failOnPanic(&err)
	body, err = gojq.Marshal(result)
	if err == nil && len(body) > resultSize {
		err = fmt.Errorf("the result has more than %d MB", resultSize>>20)
	}
	return body, err
}

// reason returns why a program failed. A text that it has passed to the function error stays as it is.
func reason(ctx context.Context, err error) error {
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return context.Cause(ctx)
	}
	var raised gojq.ValueError
	if !errors.As(err, &raised) {
		return errors.New(WithoutValues(err.Error()))
	}
	if text, is := raised.Value().(string); is {
		return errors.New(text)
	}
	return errors.New("the program raised an error that is not a string")
}

// quotedValue matches a number, or a quoted string, which the message may have truncated.
var quotedValue = regexp.MustCompile(`"(?:[^"\\]|\\.)*"?|-?\b[0-9][0-9.eE+-]*`)

// WithoutValues replaces the values that an error message quotes: they may be from a payload, and the reason of a dead
// letter is in logs and alerts too.
func WithoutValues(message string) string { return quotedValue.ReplaceAllString(message, "…") }
