package inbox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxkey"
)

// In these statements, OFFSET 0 makes Postgres look up each id in the unique index.

// insertUnlessRepeat is insert for a partner that may repeat an event under a new id; see preset.repeatID.
//
// The table has no unique column for a second id, so the primary key serves as one: the row's id is derived from it. A
// repeat takes the event id of the first request, and is then an ordinary duplicate. A stored row with a random id is
// found by its body.
func (s *store) insertUnlessRepeat(ctx context.Context, a arrival) (int, error) {
	repeatID := ""
	if len(a.events) == 1 && a.partner.preset.repeatID != "" {
		repeatID = sourceValue(a.partner.preset.repeatID, nil, []byte(a.events[0].payload))
	}
	if repeatID == "" {
		return s.insert(ctx, a)
	}
	e := &a.events[0]
	random, derived := e.row, uuid.NewSHA1(uuid.Nil, []byte(a.partner.Name+"/"+repeatID)).String()
	for tries := 1; ; tries++ {
		first, err := postgres.Select(ctx, s.db, "look for duplicates", pgx.RowTo[string], `SELECT partner_event_id FROM `+
			s.table+` WHERE (id = $1::text::uuid OR body_sha256 = $2::bytea) AND coalesce(partner_name = $3::text, false)
				AND partner_event_id IS NOT NULL`, derived, e.digest, a.partner.Name)
		if err != nil {
			return 0, err
		}
		e.row = derived
		if len(first) > 0 {
			e.row, e.id = random, first[0]
		}
		inserted, err := s.insert(ctx, a)
		if tries > 1 || postgres.Code(err) != pgerrcode.UniqueViolation { // The repeat arrived at the same moment.
			return inserted, err
		}
	}
}

// insertIfDistinct inserts a request's only event under a longer id, if its id belongs to an event with another
// subject. See preset.subject.
func (s *store) insertIfDistinct(ctx context.Context, a arrival) (int, error) {
	e, sources := &a.events[0], strings.Fields(a.partner.preset.subject)
	header, _ := parseStoredHeader([]byte(a.header))
	subject := firstValue(sources, header, []byte(e.payload))
	if subject == "" {
		return 0, nil
	}
	isInHeader := firstValue(sources, header, nil) != "" // Otherwise an equal body has an equal subject.
	var first Event
	err := readContent(ctx, s.db, &first, s.table+` i
		WHERE partner_name = $1::text AND partner_event_id = $2::text AND (body_sha256 <> $3::bytea OR $4::boolean)`,
		a.partner.Name, e.id, e.digest, isInHeader)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) && !errors.Is(err, errUnreadable) {
		return 0, fmt.Errorf("read the event with the same id: %w", err)
	}
	if err := s.restoreOriginal(ctx, &first, a.partner.Name, e.id); err != nil {
		return 0, err
	}
	firstSubject := firstValue(sources, first.Header, first.Payload)
	if firstSubject == "" || firstSubject == subject {
		return 0, nil
	}
	e.id = inboxkey.EventID.Stored(e.id + "." + subject)
	if a.partner.tenant != "" { // The stored id may be a hash, which doesn't begin with the tenant.
		e.id = inboxkey.EventID.Stored(inboxkey.OfTenant(a.partner.tenant, e.givenID+"."+subject))
	}
	return s.insert(ctx, a)
}

// restoreOriginal gives a corrected event the payload that its partner has sent. A correction of the subject would
// otherwise turn the partner's repeat into a new event.
func (s *store) restoreOriginal(ctx context.Context, e *Event, partner, eventID string) error {
	if e.Payload == nil {
		return nil
	}
	corrected, err := postgres.Select(ctx, s.db, "look for a correction", pgx.RowTo[string], `SELECT id::text FROM `+
		s.table+` i WHERE partner_name = $1::text AND partner_event_id = $2::text AND `+isCorrected, partner, eventID)
	if err != nil || len(corrected) == 0 {
		return err
	}
	original, err := s.variants.original(ctx, s.db, corrected[0])
	if original != nil {
		e.Payload = original.payload
	}
	return err
}

// selectTakenIDs finds the events whose ids belong to another tenant's event with another body.
const selectTakenIDs = `SELECT e.n - 1
	FROM unnest($2::text[], $3::bytea[], $4::text[]) WITH ORDINALITY AS e (event_id, digest, tenant, n),
		LATERAL (SELECT body_sha256, headers, history FROM %s
			WHERE partner_name = $1::text AND partner_event_id = e.event_id OFFSET 0) i
	WHERE e.tenant <> '' AND i.body_sha256 <> e.digest AND NOT %s ORDER BY 1`

// insertIfOfOtherTenant inserts events under their tenant's name and their id, if that id belongs to another tenant's
// event. Shops that number their own events would otherwise lose one. The first event keeps the plain id. An equal body
// stays a duplicate, because many partners don't sign the tenant.
func (s *store) insertIfOfOtherTenant(ctx context.Context, a arrival) (int, error) {
	if a.partner.tenant != "" || !slices.ContainsFunc(a.events, func(e incoming) bool { return e.tenant != "" }) {
		return 0, nil
	}
	c := columnsOf(a.events)
	query := fmt.Sprintf(selectTakenIDs, s.table, inboxkey.HasTenantSQL("e.tenant"))
	taken, err := postgres.Select(ctx, s.db, "look for duplicates", pgx.RowTo[int], query,
		a.partner.Name, c.ids, c.digests, c.tenants)
	if err != nil || len(taken) == 0 {
		return 0, err
	}
	others := arrival{partner: a.partner, header: a.header}
	for _, i := range taken {
		e := &a.events[i]
		e.id = inboxkey.EventID.Stored(inboxkey.OfTenant(e.tenant, e.id))
		others.events = append(others.events, *e)
	}
	return s.insert(ctx, others)
}

const (
	otherBodyWarning   = "another body came under the same id later"
	redeliveredWarning = "the partner sent the event again while it was quarantined, which did not run it"
	// Manager.Unhandled finds the rows by this stored text.
	lateRepeatWarning = "an identical request came after the event was handled, and did not run"
)

// countDuplicates updates the rows that have the ids of events, and returns a duplicate for each. A row that is being
// processed is skipped, not waited for: then its count is too low.
const countDuplicates = `WITH duplicate AS MATERIALIZED (
		SELECT e.n, i.id, i.status, i.outcome, i.body_sha256 <> e.digest AS other_body,
			e.is_hashed AND i.status = 'PROCESSED' AND i.outcome IS DISTINCT FROM 'ERASED' AS is_late,
			i.query IS DISTINCT FROM (SELECT $5::text::jsonb ->> '` + QueryHeader + `') AS other_query
		FROM unnest($2::text[], $3::text[], $4::bytea[], $9::boolean[])
				WITH ORDINALITY AS e (id, event_id, digest, is_hashed, n),
			LATERAL (SELECT id, status, outcome, body_sha256, headers ->> '` + QueryHeader + `' AS query FROM %[1]s
				WHERE partner_name = $1::text AND partner_event_id = e.event_id OFFSET 0) i
		WHERE i.id <> e.id::uuid),
	counted AS (UPDATE %[1]s i SET duplicate_count = i.duplicate_count + d.times, last_seen_at = now(),
			flagged = nullif(concat_ws('; ', i.flagged,
				CASE WHEN d.other_body AND strpos(coalesce(i.flagged, ''), $6::text) = 0 THEN $6::text END,
				CASE WHEN d.is_late AND strpos(coalesce(i.flagged, ''), $8::text) = 0 THEN $8::text END,
				CASE WHEN i.status = 'QUARANTINED' AND strpos(coalesce(i.flagged, ''), $7::text) = 0 THEN $7::text END), '')
		FROM (SELECT id, count(*) AS times, bool_or(other_body) AS other_body, bool_or(is_late) AS is_late
				FROM duplicate GROUP BY id) d,
			LATERAL (SELECT id FROM %[1]s WHERE id = d.id FOR UPDATE SKIP LOCKED) free
		WHERE i.id = free.id)
	SELECT n - 1, id::text, status IS NOT DISTINCT FROM 'QUARANTINED',
		(other_body OR other_query) IS NOT FALSE AND outcome IS DISTINCT FROM 'ERASED' FROM duplicate ORDER BY n`

// duplicate is an event of a request whose id is stored already.
type duplicate struct {
	Index         int
	Row           string
	IsQuarantined bool
	IsVariant     bool
}

// recordDuplicates counts the events that were not inserted, and keeps those that differ from the stored ones.
func (s *store) recordDuplicates(ctx context.Context, a arrival, r *receipt) error {
	c := columnsOf(a.events)
	duplicates, err := postgres.Select(ctx, s.db, "count duplicates", pgx.RowToStructByPos[duplicate],
		fmt.Sprintf(countDuplicates, s.table), a.partner.Name, c.rows, c.ids, c.digests, a.header,
		otherBodyWarning, redeliveredWarning, lateRepeatWarning, c.hashed)
	differing := arrival{partner: a.partner, header: a.header}
	for _, d := range duplicates {
		if d.IsQuarantined {
			r.quarantined++
		}
		if d.IsVariant {
			e := a.events[d.Index]
			e.row = d.Row
			differing.events = append(differing.events, e)
		}
	}
	if err != nil || len(differing.events) == 0 {
		return err
	}
	usable, err := s.variants.allows(ctx, s.db, "INSERT")
	if !usable {
		r.notKept = len(differing.events)
		return err
	}
	return s.variants.keep(ctx, s.db, differing)
}
