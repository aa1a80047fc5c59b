package outbox

// ErasedPayload replaces the payload of an erased row. A payload column is seldom nullable, and this text is valid in
// json, jsonb, text and bytea. It has the form in which Postgres prints jsonb.
const ErasedPayload = `{"cdc-relay": "erased"}`

// ErasedReason replaces the reason of an erased delivery, which may have quoted the payload.
const ErasedReason = "erased"

// HasErasedPayload reports whether the event looks erased. An application may write that payload too.
func (e *Event) HasErasedPayload() bool { return string(e.Payload) == ErasedPayload }

// Erase removes the texts that may quote the event, and keeps recorders from storing its content.
func (o *Outcome) Erase() {
	o.Erased, o.Reason = true, ErasedReason
	attempts := make([]Attempt, len(o.Attempts)) // The deliveries of a batch share the slice, so copy it.
	for i, a := range o.Attempts {
		a.Answer, a.Location = "", ""
		if a.Error != "" {
			a.Error = ErasedReason
		}
		attempts[i] = a
	}
	o.Attempts = attempts
}
