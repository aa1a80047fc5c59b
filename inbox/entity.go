package inbox

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// An entity is a key and an owner. The owner is the event's tenant, so that two shops can each have an order 17. It is
// "" if the event has no tenant, or if the partner's tenants share their entities. An event without an owner keeps its
// order with all events of its key.

// globalIDs has, for each preset, the patterns of the sources that name the same object in all tenants. Any other
// source may repeat, such as Shopify's order_number or a merchant's own reference in Stripe's metadata.
var globalIDs = map[string]string{
	"adyen":    "json:pspReference json:originalReference",
	"docusign": "json:data.envelopeId",
	"github":   "json:*.id json:*.node_id json:repository.full_name",
	"linear":   "json:data.id json:data.issueId",
	"razorpay": "json:payload.*.entity.id json:payload.*.entity.order_id json:payload.*.entity.payment_id",
	"shopify":  "json:id json:order_id json:customer.id json:admin_graphql_api_id",
	"square":   "json:data.id",
	"stripe": "json:id json:related_object.id json:data.object.id json:data.object.charge json:data.object.customer " +
		"json:data.object.invoice json:data.object.payment_intent json:data.object.subscription",
	"twilio": "json:MessageSid json:SmsSid json:CallSid",
	"xero":   "json:resourceId",
	"zoom":   "json:payload.object.uuid",
}

// sharesEntities reports whether an entity key names the same entity in all of the partner's tenants.
func (p Partner) sharesEntities() bool {
	isGlobal := func(part string) bool {
		return slices.ContainsFunc(strings.Fields(globalIDs[p.Preset]), func(pattern string) bool {
			matches, _ := path.Match(pattern, part) // The patterns are valid.
			return matches
		})
	}
	mayRepeat := func(source string) bool { return !slices.ContainsFunc(strings.Split(source, "+"), isGlobal) }
	return p.SharedEntities || len(p.EntityKey) > 0 && !slices.ContainsFunc(p.EntityKey, mayRepeat)
}

// SeparatesEntities reports whether equal entity keys of two tenants name two entities.
func (p Partner) SeparatesEntities() bool {
	p = p.WithPreset()
	return len(p.EntityKey) > 0 && len(p.TenantKey) > 0 && !p.sharesEntities()
}

// hasChosenID matches the event types of the Stripe objects whose id an account can choose, such as the coupon SUMMER.
// Stripe keeps such an id unique only within the account.
const hasChosenID = `^(v1[.])?(coupon|plan|price|product)[.]`

// hasChosenIDs reports whether the partner's events that match hasChosenID are an exception to sharesEntities.
func (p Partner) hasChosenIDs() bool {
	return p.Preset == "stripe" && !p.SharedEntities && p.TenantSecrets == nil
}

// owners writes the SQL for the owners of entities. Its lists have SQL literals.
type owners struct {
	// sharing has the partners that share their entities. It is for the rows that lack the sharedHeader: they were
	// stored before the partner had that setting, or by another program.
	sharing []string
	// stripe has the partners among them whose events are an exception if they match hasChosenID.
	stripe []string
}

func ownersOf(partners []Partner) (o owners) {
	for _, p := range partners {
		if !p.sharesEntities() {
			continue
		}
		o.sharing = append(o.sharing, catalog.Literal(p.Name))
		if p.hasChosenIDs() {
			o.stripe = append(o.stripe, catalog.Literal(p.Name))
		}
	}
	return o
}

// of returns the expression for the owner of a row's entity.
func (o owners) of(row string) string {
	isOf := func(partners []string) string { return row + `.partner_name IN (` + strings.Join(partners, ", ") + `)` }
	isShared := row + `.headers ->> '` + sharedHeader + `' IS NOT NULL`
	if len(o.sharing) > 0 {
		isShared = isOf(o.sharing) + ` OR ` + isShared
	}
	if len(o.stripe) > 0 {
		isChosen := isOf(o.stripe) + ` AND ` + row + `.event_type ~ '` + hasChosenID + `'`
		isShared = `(` + isShared + `) AND (` + isChosen + `) IS NOT TRUE`
	}
	return `CASE WHEN ` + isShared + ` THEN '' ELSE left(coalesce(` + row + `.headers ->> '` + TenantHeader +
		`', ''), 255) END`
}

// entitySQL has the expressions for the key and the owner of an entity.
type entitySQL struct{ key, owner string }

// includes returns the condition that an event e with the entity's key keeps its order with the entity's events.
func (o owners) includes(of entitySQL) string {
	return `(` + of.owner + ` = '' OR ` + o.of("e") + ` IN ('', ` + of.owner + `))`
}

// entityName joins a key and its owner for the scheduler. Neither can have a zero byte.
func entityName(key, owner string) string {
	if key == "" || owner == "" {
		return key
	}
	return key + "\x00" + owner
}

// addEntities sets the parameters of isAtFront from some results of entityName.
func addEntities(args pgx.NamedArgs, names ...string) {
	keys, owners := make([]string, len(names)), make([]string, len(names))
	for i, name := range names {
		keys[i], owners[i], _ = strings.Cut(name, "\x00")
	}
	args["entities"], args["owners"] = keys, owners
}

// lockEntity is needed because a deferred event and a new one of the same entity can both be claimed. The entities of
// tenants share the lock of their key, which an event without an owner takes alone.
//
// COMPAT: 0.9.0 takes the lock of the key for each event, so its text must not change.
func lockEntity(ctx context.Context, tx pgx.Tx, c claim) error {
	const operation = "lock the entity"
	key := "cdc-relay inbox " + c.EntityKey
	switch {
	case c.EntityKey == "":
		return nil
	case c.owner == "":
		return postgres.Exec(ctx, tx, operation, `SELECT pg_advisory_xact_lock(hashtextextended($1, 0))`, key)
	}
	return postgres.Exec(ctx, tx, operation, `SELECT pg_advisory_xact_lock_shared(hashtextextended($1, 0)),
		pg_advisory_xact_lock(hashtextextended($1, hashtextextended($2, 0)))`, key, c.owner)
}
