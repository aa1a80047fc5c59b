package erasure

import (
	"context"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxkey"
)

// findInbound adds the inbound events that match by their own id, their partner's id or their entity key. Inbound
// events have only their partner's tenants, which are not those of the outbox.
func (s *Store) findInbound(ctx context.Context, tx pgx.Tx, p *Plan) error {
	if s.o.Inbox == nil || p.Outbox != "" || p.kind() == byTenant {
		return nil
	}
	args := p.args()
	args["partner"], args["keys"] = p.Partner, inboxkey.EntityKey.Forms(p.rule.Keys...)
	matches := `entity_key = ANY (@keys::text[])`
	if p.kind() == byEvent {
		matches, args["keys"] = `partner_event_id = ANY (@keys::text[])`, inboxkey.EventID.Forms(p.rule.Keys...)
		if id, err := uuid.Parse(p.Event); err == nil {
			matches, args["id"] = matches+` OR id = @id::text::uuid`, id.String()
		}
	}
	found, err := postgres.Select(ctx, tx, "read the inbox", pgx.RowToStructByPos[struct{ ID, Partner string }],
		`SELECT id::text, coalesce(partner_name, '') FROM `+s.o.Inbox.Sanitize()+`
		WHERE (`+matches+`) AND @partner::text IN ('', partner_name) ORDER BY id`, args)
	for _, e := range found {
		p.inboxIDs, p.origins[origin{inbound: true, partner: e.Partner}] = append(p.inboxIDs, e.ID), true
	}
	if err != nil || len(found) == 0 {
		return err
	}
	p.Tables = append(p.Tables, Count{strings.Join(s.o.Inbox, "."), len(found)})
	return s.findVariants(ctx, tx, p)
}

const variantsOfEvents = `{schema}.inbox_variants WHERE event_id = ANY ($1::text[]::uuid[])`

// findVariants counts the variants of the plan's inbound events. An inbox of release 0.5.0 has no table of them.
func (s *Store) findVariants(ctx context.Context, tx pgx.Tx, p *Plan) error {
	const operation = "read the variants of inbound events"
	exists, err := postgres.Get[bool](ctx, tx, operation, `SELECT to_regclass($1) IS NOT NULL`,
		postgres.Expand(s.o.Schema, "{schema}.inbox_variants"))
	if !exists {
		return err
	}
	count := postgres.Expand(s.o.Schema, `SELECT count(*) FROM `+variantsOfEvents)
	n, err := postgres.Get[int](ctx, tx, operation, count, p.inboxIDs)
	if n > 0 {
		p.Tables = append(p.Tables, Count{s.o.Schema + ".inbox_variants", n})
	}
	return err
}

func (s *Store) eraseInbound(ctx context.Context, tx pgx.Tx, p *Plan) error {
	if len(p.inboxIDs) == 0 {
		return nil
	}
	return s.o.EraseInbound(ctx, tx, p.inboxIDs)
}
