package eventtypes

import (
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"
)

// ErrTooCostly means that a check was given up. The payload may or may not fit its schema.
var ErrTooCostly = errors.New("the check takes too much work")

// A step applies one subschema to one value. Ordinary schemas need a few steps for each value, but a recursive oneOf
// can double them with each level of the payload. Steps give the same result on every machine, and bound the memory
// for errors. The time limit covers steps that are slow, such as a pattern on a long text.
const (
	stepsPerPayload = 1000
	stepsPerByte    = 4
	// A payload may take maxExtraSteps more, as long as the Checker's reserve lasts. So a thousand costly payloads take
	// no longer than ten, and the ordinary ones between them are still checked.
	maxExtraSteps = 100_000
	reserveSteps  = 10 * maxExtraSteps
	// Each error has a copy of its value's path, so steps count once more for every levelsPerStep of the payload.
	levelsPerStep = 64
	// maxExponent bounds numbers, because the library computes all digits of 1e999999, and panics beyond that.
	maxExponent = 10_000

	checkerTime = 5 * time.Second // for all payloads of a Checker together
)

// budget is the work that a Checker may still do.
type budget struct {
	reserve int
	time    time.Duration

	// These are about the current payload.
	steps    int
	deadline time.Time
}

func newBudget() *budget { return &budget{reserve: reserveSteps, time: checkerTime} }

// exhausted is the value of the panic that ends a validation. The library has no other way to interrupt one.
type exhausted struct{}

// step counts one step of the current payload.
func (b *budget) step() {
	b.steps--
	if b.steps < 0 || time.Now().After(b.deadline) {
		panic(exhausted{})
	}
}

// spend calls validate, whose schema calls step, for a payload of a size in bytes. It returns ErrTooCostly if it has
// interrupted validate, or not called it.
func (b *budget) spend(payload any, size int, validate func()) (err error) {
	depth, hasHugeNumber := measure(payload)
	if hasHugeNumber || b.time <= 0 {
		return ErrTooCostly
	}
	own, weight := stepsPerPayload+stepsPerByte*size, 1+depth/levelsPerStep
	granted := (own + min(b.reserve, maxExtraSteps)) / weight
	b.steps, b.deadline = granted, time.Now().Add(b.time)
	defer func() {
		b.time = time.Until(b.deadline)
		b.reserve -= max(0, (granted-max(0, b.steps))*weight-own)
		switch cause := recover(); cause {
		case nil:
		case exhausted{}:
			err = ErrTooCostly
		default:
			panic(cause)
		}
	}()
	validate()
	return nil
}

// measure returns the levels of a JSON value, and whether it has a number beyond maxExponent.
func measure(value any) (depth int, hasHugeNumber bool) {
	add := func(child any) {
		below, huge := measure(child)
		depth, hasHugeNumber = max(depth, below+1), hasHugeNumber || huge
	}
	switch value := value.(type) {
	case map[string]any:
		for _, child := range value {
			add(child)
		}
	case []any:
		for _, child := range value {
			add(child)
		}
	case json.Number:
		if at := strings.IndexAny(string(value), "eE"); at >= 0 {
			exponent, _ := strconv.Atoi(string(value[at+1:])) // Beyond its range, it returns the nearest int.
			return 0, exponent > maxExponent || exponent < -maxExponent
		}
	}
	return depth, hasHugeNumber
}
