package redacted

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/redact"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxkey"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
)

// The inbox copies four keys from each request: its id, type, entity and tenant. A key that comes from a redacted field
// is redacted too. For example, Stripe's preset takes the tenant from "account". With the path $.account, lists, the
// overview and the audit log hide the tenant of that partner's events, and a filter can't confirm a guess of it.

// keys is a set of the keys of an inbound event.
type keys uint8

const (
	eventID keys = 1 << iota
	eventType
	entityKey
	tenant
)

// hiddenKeys has the hidden keys of each configured partner.
type hiddenKeys map[string]keys

func (r Reader) hiddenKeys() hiddenKeys {
	if r.redact.IsEmpty() {
		return nil
	}
	hidden := make(hiddenKeys)
	for _, p := range r.ops.Inbound.Partners() {
		var own keys
		for key, sources := range map[keys][]string{
			eventID: p.EventID, eventType: p.EventType, entityKey: p.EntityKey, tenant: p.TenantKey,
		} {
			if slices.ContainsFunc(strings.Split(strings.Join(sources, "+"), "+"), r.hidesSource) {
				own |= key
			}
		}
		hidden[p.Name] = own
	}
	return hidden
}

// hidesSource reports whether a source such as json:data.id or header:X-Shop may read a redacted value.
func (r Reader) hidesSource(source string) bool {
	switch kind, path, _ := strings.Cut(source, ":"); kind {
	case "header":
		return r.redact.MayHide([]string{http.CanonicalHeaderKey(path)})
	case "json":
		return r.redact.MayHideIn(path)
	}
	return false
}

// ofPattern returns the keys that are hidden for any partner that a pattern selects; "" selects all.
func (h hiddenKeys) ofPattern(pattern string) (all keys) {
	for partner, own := range h {
		if selects, err := regexp.MatchString(listing.Regexp(pattern), partner); selects || err != nil {
			all |= own
		}
	}
	return all
}

// hide replaces the keys of an event, and returns their values.
func (k keys) hide(e *inbox.Stored) (values []string) {
	// The id of a tenant's event may begin with the tenant. After an erasure, only the id has it.
	if _, id, found := strings.Cut(e.EventID, "/"); found && k&(tenant|eventID) == tenant &&
		(e.Outcome == "ERASED" || e.EventID == inboxkey.OfTenant(e.Tenant, id)) {
		e.EventID = redact.Hidden + "/" + id
	}
	for key, field := range keysOf(e) {
		if k&key != 0 && *field != "" {
			values, *field = append(values, *field), redact.Hidden
		}
	}
	return values
}

func keysOf(e *inbox.Stored) map[keys]*string {
	return map[keys]*string{eventID: &e.EventID, eventType: &e.EventType, entityKey: &e.EntityKey, tenant: &e.Tenant}
}

// revealedBy returns the keys that a value of this key can reveal. An id such as acme/17 may begin with the tenant.
func (k keys) revealedBy(value string) keys {
	if k == eventID && strings.Contains(value, "/") {
		return k | tenant
	}
	return k
}

// ErrRedactedKey is returned for a filter by a hidden key, whose result would reveal the value.
var ErrRedactedKey = errors.New("admin.redact hides this key of a partner's events; " +
	"name another partner, or use the role admin or the command line")

// CheckInbound returns ErrRedactedKey if a filter selects by a hidden key.
func (r Reader) CheckInbound(f inbox.Filter) error {
	hidden := r.hiddenKeys().ofPattern(f.Partner)
	for key, values := range map[keys][]string{
		eventID: append(f.EventIDs, f.EventID), eventType: {f.EventType},
		entityKey: append(f.EntityKeys, f.EntityKey), tenant: append(f.Tenants, f.Tenant),
	} {
		if all := strings.Join(values, ""); all != "" && hidden&key.revealedBy(all) != 0 {
			return ErrRedactedKey
		}
	}
	return nil
}

// Tallies adds up the counts of a partner's types if these are hidden.
func (r Reader) Tallies(all []inbox.Tally) []inbox.Tally {
	hidden, merged := r.hiddenKeys(), []inbox.Tally{}
	for _, t := range all {
		if hidden[t.Partner]&eventType != 0 {
			t.EventType = redact.Hidden
		}
		at := slices.IndexFunc(merged, func(known inbox.Tally) bool {
			return known.Partner == t.Partner && known.EventType == t.EventType && known.Status == t.Status
		})
		if at < 0 {
			merged = append(merged, t)
		} else {
			merged[at].Count += t.Count
		}
	}
	return merged
}

// auditedKeys has the members of an action's detail that can have the key of an inbound event.
var auditedKeys = map[string]keys{
	"partner_event_id": eventID, "partner_event_ids": eventID, "event_type": eventType, "entity_key": entityKey,
	"entity_keys": entityKey, "tenant": tenant, "tenants": tenant,
	"event": eventID, "aggregate": entityKey, // of an erasure
}

// hideInAction removes the hidden keys by which an action has selected inbound events.
func (h hiddenKeys) hideInAction(a *operator.Action) {
	var detail map[string]any
	isInbound := a.Action == "erase" || strings.HasPrefix(a.Action, "inbox.")
	if !isInbound || json.Unmarshal(a.Detail, &detail) != nil || detail["outbox"] != nil {
		return
	}
	partner, _ := detail["partner"].(string)
	hidden := h.ofPattern(partner)
	if a.Action == "erase" && partner == "" {
		hidden &^= tenant // It is an outbox's.
	}
	var texts []string
	for name, value := range detail {
		if hidden&auditedKeys[name].revealedBy(fmt.Sprint(value)) == 0 {
			continue
		}
		detail[name] = redact.Hidden
		if text, isText := value.(string); isText {
			texts = append(texts, text)
		} else {
			detail[name] = []string{redact.Hidden}
		}
		a.Detail, _ = json.Marshal(detail) // Encoding decoded JSON can't fail.
	}
	// One value can be a part of another, as the tenant 1 is of the entity 17.
	slices.SortFunc(texts, func(a, b string) int { return len(b) - len(a) })
	for _, text := range texts {
		a.Subject = strings.TrimSuffix(strings.ReplaceAll(a.Subject+" ", " "+text+" ", " "+redact.Hidden+" "), " ")
	}
}

// hidesTenant also hides the tenants of a partner that this process doesn't know, if anything is redacted.
func (h hiddenKeys) hidesTenant(partner string) bool {
	own, isKnown := h[partner]
	return own&tenant != 0 || h != nil && !isKnown
}
