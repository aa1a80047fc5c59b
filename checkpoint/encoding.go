package checkpoint

import (
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// escapeTexts makes a part recordable that has a character outside the database's encoding, such as an emoji in a
// response under WIN1252. It reports whether it has changed anything.
//
// The texts of failures are only read by people, so those of the whole part are escaped at once. Searches compare an
// event's type, aggregate and tenant, which can have such a character only in a message. These are escaped only once
// the outcome is alone, and never for a dead letter, which a retry sends as it is stored.
func escapeTexts(part []outbox.Outcome) (changed bool) {
	escape := func(texts ...*string) {
		for _, text := range texts {
			escaped := postgres.InAnyEncoding(*text)
			changed = changed || escaped != *text
			*text = escaped
		}
	}
	for i := range part {
		o := &part[i]
		o.Attempts = slices.Clone(o.Attempts)
		escape(&o.Reason)
		for j := range o.Attempts {
			escape(&o.Attempts[j].Error, &o.Attempts[j].Answer, &o.Attempts[j].Location)
		}
	}
	if o := &part[0]; !changed && len(part) == 1 && o.Result == outbox.Delivered {
		o.Event = new(*o.Event)
		escape(&o.Event.EventType, &o.Event.AggregateType, &o.Event.AggregateID, &o.Event.Tenant)
	}
	return changed
}
