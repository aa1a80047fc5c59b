package outbox

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
)

// Receipt says what a sender has sent in a successful attempt, and where to.
type Receipt struct {
	// BodySHA256 is the hash of the request's or message's body. In a batch, it is that of the event's item.
	BodySHA256 [sha256.Size]byte
	Target     *Target // nil if the sender has none, as for a test event
}

// Target is one version of a destination: its address, and all that turns an event into a body. The delivery log stores
// each Target once, so that a body can be rebuilt after the destination has changed or is gone.
type Target struct {
	ID      int64  // see WithID
	Address string // without secrets
	Body    string // the key body, such as payload or cloudevents
	IsBatch bool
	Source  string // of CloudEvents

	// Transform is the program of a dynamic destination, whose row has it anyway. The program of a static destination may
	// have secrets of the config, so only its TransformSHA256 is stored. Both are "" without a transform.
	Transform, TransformSHA256 string

	PayloadVersion string // "" without versions
	Conversions    []byte // see convert.Pin.Stored
}

// WithID returns the Target with the id that follows from its fields. So all processes agree without a lookup.
func (t Target) WithID() *Target {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %t %q %q %q %q %q",
		t.Address, t.Body, t.IsBatch, t.Source, t.Transform, t.TransformSHA256, t.PayloadVersion, t.Conversions))
	t.ID = int64(binary.BigEndian.Uint64(sum[:]))
	return &t
}

// TransformSHA256 returns the Target.TransformSHA256 of a program.
func TransformSHA256(program string) string {
	if program == "" {
		return ""
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(program)))
}

// MaxEarlierStatuses bounds the statuses of a receipt. A delivery that outlasts an outage can have many more attempts.
const MaxEarlierStatuses = 50

// EarlierStatuses returns the statuses of the latest attempts before the last, the oldest first. An attempt without a
// response has the status 0.
func (o *Outcome) EarlierStatuses() []int16 {
	all := o.RecordedStatuses[:len(o.RecordedStatuses):len(o.RecordedStatuses)]
	for _, a := range o.Attempts[:max(0, len(o.Attempts)-1)] {
		all = append(all, int16(a.Status))
	}
	return all[max(0, len(all)-MaxEarlierStatuses):]
}
