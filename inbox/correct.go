package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"mime"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/inbox/internal/payload"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// A correction replaces both payload and body, so that each kind of handler gets it. The first correction copies the
// partner's request to the table of variants, where erasure and retention reach it. body_sha256 stays, so the partner's
// repeat is still a plain duplicate. The history gets no entry, because the rules for retries read its last entries.

// The errors of a correction that has changed nothing.
var (
	// ErrBusy means that a worker is handling the event, or an event of the entity.
	ErrBusy = errors.New("a worker is handling an event right now; try again when the attempt has ended")
	// ErrSettled means that the event was applied or erased.
	ErrSettled = errors.New("an applied or erased event can't be corrected")
	// ErrBadPayload means that the inbox can't store the new payload as it is.
	ErrBadPayload = errors.New("the new payload is refused")
)

// isCorrected is the condition that the event i has an original.
const isCorrected = `i.headers -> '` + correctedHeader + `' IS NOT NULL`

// keepOriginal copies the row $2 of the inbox $1, unless an earlier correction has.
const keepOriginal = `INSERT INTO %[1]s (inbox, event_id, digest, received_at, payload, body, headers)
	SELECT $1::text::regclass, i.id, ` + originalDigest + `, %[3]s, i.payload::json, coalesce(i.body, ''),
		coalesce(i.headers, '{}')
	FROM %[2]s i WHERE i.id = $2::text::uuid ON CONFLICT DO NOTHING`

// replaceContent keeps the partner's signature in the headers. It names the secret with which an original request is
// signed again, and no handler gets it.
var replaceContent = `UPDATE %s i SET payload = $2::text::jsonb, body = convert_to($2::text, 'UTF8'),
		headers = CASE jsonb_typeof(i.headers) WHEN 'object' THEN i.headers - 'Content-Encoding' ELSE '{}' END
			|| jsonb_build_object('Content-Type', $3::text, '` + correctedHeader + `', now(),
				'` + payloadHashHeader + `', ` + payloadHashSQL("$2::text") + `)
	WHERE i.id = $1::text::uuid`

// Correct replaces the payload and the body of an event with a JSON document, and keeps what the partner has sent. The
// event's keys and its status stay. The result says whether the body was something else than JSON, such as a form.
func (m *Manager) Correct(ctx context.Context, id string, document []byte) (hadOtherFormat bool, err error) {
	if err := checkCorrection(document); err != nil {
		return false, err
	}
	isUsable, err := m.variants.allows(ctx, m.db, "INSERT")
	if err == nil && !isUsable {
		err = fmt.Errorf("the original can't be kept: %s is missing, or the role may not write it", m.variants.table)
	}
	if err != nil {
		return false, err
	}
	err = withShortWaits(ctx, m.db, func(tx pgx.Tx) error {
		before, err := m.lockForCorrection(ctx, tx, id)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, fmt.Sprintf(keepOriginal, m.variants.table, m.table, receivedAt()), m.table, id)
		if err != nil {
			return err
		}
		hadOtherFormat = len(before.Body) > 0 && !json.Valid(before.Body)
		contentType := "application/json"
		mediaType, _, _ := mime.ParseMediaType(before.Header.Get("Content-Type")) // It is empty for an invalid one.
		if mediaType != "" && !hadOtherFormat {
			contentType = mediaType // Its charset may not be that of the new body.
		}
		_, err = tx.Exec(ctx, fmt.Sprintf(replaceContent, m.table), id, string(document), contentType)
		if isBadValue(err) {
			return fmt.Errorf("%w: jsonb can't hold it", ErrBadPayload)
		}
		return err
	})
	return hadOtherFormat, postgres.Failed("correct inbound event "+id, err)
}

func checkCorrection(document []byte) error {
	var syntax *json.SyntaxError
	switch {
	case !utf8.Valid(document):
		return fmt.Errorf("%w: it is not UTF-8", ErrBadPayload)
	case errors.As(json.Unmarshal(document, new(json.RawMessage)), &syntax):
		return fmt.Errorf("%w: it is not JSON; the first error is at byte %d", ErrBadPayload, syntax.Offset)
	case payload.Expands(string(document)):
		return fmt.Errorf("%w: its numbers are too large for jsonb", ErrBadPayload)
	}
	return nil
}

// lockForCorrection returns the body and the headers of an event that no worker has. A worker holds the row's lock, or
// a lease while it calls a handler without a transaction.
func (m *Manager) lockForCorrection(ctx context.Context, tx pgx.Tx, id string) (e Event, _ error) {
	var isSettled, isClaimed bool
	var header []byte
	err := tx.QueryRow(ctx, `SELECT coalesce(i.status = 'PROCESSED' AND coalesce(i.outcome, 'APPLIED')
			IN ('APPLIED', 'ERASED'), false), coalesce(i.claimed_until > now(), false), i.body, i.headers::text
		FROM `+m.table+` i WHERE i.id = $1::text::uuid FOR UPDATE`, id).Scan(&isSettled, &isClaimed, &e.Body, &header)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return e, ErrNotFound
	case isSettled:
		return e, ErrSettled
	case isClaimed:
		return e, ErrBusy
	}
	e.Header, _ = parseStoredHeader(header)
	return e, err
}

// operatorPatience is how long an operator's change waits for a lock that a handler may hold.
const operatorPatience = 2 * time.Second

// withShortWaits runs a transaction that ends with ErrBusy instead of waiting long for a lock.
func withShortWaits(ctx context.Context, db Database, do func(pgx.Tx) error) error {
	err := pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, fmt.Sprintf(`SET LOCAL lock_timeout = %d`, operatorPatience.Milliseconds())); err != nil {
			return err
		}
		return do(tx)
	})
	if postgres.Code(err) == pgerrcode.LockNotAvailable {
		return ErrBusy
	}
	return err
}
