package convert

import (
	"cmp"
	"fmt"
	"sync"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Conversions has an event in the versions that its destinations have asked for. It converts once for each version,
// however many destinations have that version. It is safe for concurrent use.
type Conversions struct {
	Event *outbox.Event

	once      sync.Once
	stated    string
	statedErr error

	mu    sync.Mutex
	known map[Pin]conversion // A reload can bring other Versions while the event is in flight.
}

type conversion struct {
	event *outbox.Event
	err   error
}

// In returns the event as a destination gets it, with its PayloadVersion. If no change touches the event, it keeps its
// bytes. The error may be an UnknownError.
func (p Pin) In(e *outbox.Event) (*outbox.Event, error) { return (&Conversions{Event: e}).In(p) }

// In is Pin.In.
func (c *Conversions) In(p Pin) (*outbox.Event, error) {
	if !p.IsSet() {
		return c.Event, nil
	}
	from, to, err := c.places(p)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	result := c.convert(p.Versions, from, min(from, to))
	return result.event, result.err
}

// Check returns the errors of In that need no conversion.
func (c *Conversions) Check(p Pin) (err error) {
	if p.IsSet() {
		_, _, err = c.places(p)
	}
	return err
}

// CheckShape returns an error if the event is older than the destination's version, and a change in between touches it.
// A filter that was written for the destination's version may then miss the event.
func (c *Conversions) CheckShape(p Pin) error {
	if !p.IsSet() {
		return nil
	}
	from, to, err := c.places(p)
	if err != nil || from >= to || !p.Versions.touches(c.Event.EventType, from, to) {
		return err
	}
	return fmt.Errorf("it is false, but was written for payload version %s, and the event has the older version %s",
		p.Versions.All[to].Name, p.Versions.All[from].Name)
}

// places returns the indexes of the event's and the destination's version. For Latest, they are equal, and -1 if the
// event's version is unknown: such a destination needs no conversion, so it needn't wait for one.
func (c *Conversions) places(p Pin) (from, to int, _ error) {
	c.once.Do(func() { c.stated, c.statedErr = Stated(c.Event) })
	switch {
	case c.statedErr != nil:
		return 0, 0, c.statedErr
	case p.Versions == nil:
		return 0, 0, UnknownError{p.Name}
	}
	from, to = p.Versions.index(c.stated), p.Versions.index(p.Name)
	switch {
	case p.Name == Latest:
		return from, from, nil
	case to < 0:
		return 0, 0, UnknownError{p.Name}
	case from < 0:
		return 0, 0, UnknownError{c.stated}
	}
	return from, to, nil
}

// convert returns the event in a version that is at most its own. The caller holds mu.
func (c *Conversions) convert(v *Versions, from, to int) conversion {
	key := Pin{v, cmp.Or(c.stated, v.All[0].Name)}
	if to < from {
		key.Name = v.All[to].Name
	}
	if known, exists := c.known[key]; exists {
		return known
	}
	result := conversion{event: new(*c.Event)}
	result.event.PayloadVersion = key.Name
	if to < from {
		result.event.Payload, result.err = v.down(from, to, c.Event.Payload, message.Variable(c.Event))
	}
	if c.known == nil {
		c.known = make(map[Pin]conversion)
	}
	c.known[key] = result
	return result
}
