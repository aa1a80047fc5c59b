package inbox

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// maxPayload bounds the text of a stored payload, which can be far larger than its row: see expands.
const maxPayload = 256 << 20

// errUnreadable means that another attempt to read a row's payload would fail too.
var errUnreadable = errors.New("the payload can't be read")

// readContent sets payload, body, headers and query of an event from the row i that a FROM clause selects.
func readContent(ctx context.Context, db Database, e *Event, from string, args ...any) error {
	var size int
	var header []byte
	// OFFSET makes Postgres print the payload once.
	err := db.QueryRow(ctx, fmt.Sprintf(`SELECT coalesce(octet_length(payload), 0),
		CASE WHEN octet_length(payload) <= %d THEN payload END, body, headers
		FROM (SELECT i.payload::text, coalesce(i.body, '') AS body, i.headers::text FROM %s OFFSET 0) content`,
		maxPayload, from), args...).Scan(&size, &e.Payload, &e.Body, &header)
	e.Header, e.Query = parseStoredHeader(header)
	return contentErrorOf(size, err)
}

// readLargeContent is readContent in pieces, because the driver holds a whole row besides the copies that it returns.
// Behind a pooler, it also gets bytes in hex.
func readLargeContent(ctx context.Context, db Database, e *Event, from string, args ...any) error {
	const piece = 1 << 20
	// The concatenations make Postgres decompress each value once.
	rows, err := db.Query(ctx, fmt.Sprintf(`SELECT length(payload), length(body),
			substring(payload FROM at FOR %[1]d), substring(body FROM at FOR %[1]d), CASE at WHEN 1 THEN headers END
		FROM (SELECT convert_to(coalesce(i.payload::text, ''), 'UTF8') AS payload, coalesce(i.body, '') || '' AS body,
			i.headers::text FROM %[2]s OFFSET 0) content,
		LATERAL (SELECT generate_series(1, CASE WHEN length(payload) > %[3]d THEN 1
			ELSE greatest(1, length(payload), length(body)) END, %[1]d)) AS pieces (at)`, piece, from, maxPayload), args...)
	if err != nil {
		return contentErrorOf(0, err)
	}
	var size, bodySize int
	var payload, body, header []byte
	e.Payload, e.Body = nil, nil
	tag, err := pgx.ForEachRow(rows, []any{&size, &bodySize, &payload, &body, &header}, func() error {
		if e.Payload == nil && size <= maxPayload {
			e.Payload, e.Body = make([]byte, 0, size), make([]byte, 0, bodySize)
			e.Header, e.Query = parseStoredHeader(header)
		}
		e.Payload, e.Body = append(e.Payload, payload...), append(e.Body, body...)
		return nil
	})
	if err == nil && tag.RowsAffected() == 0 {
		return pgx.ErrNoRows
	}
	return contentErrorOf(size, err)
}

// contentErrorOf returns the error of reading a payload of some size.
func contentErrorOf(size int, err error) error {
	const limitExceeded, internalError = "54", "XX" // These classes cover more than 1 GB, and corrupt data.
	switch code := postgres.Code(err); {
	case code != "" && (code[:2] == limitExceeded || code[:2] == internalError):
		return fmt.Errorf("%w: %w", errUnreadable, err)
	case size > maxPayload:
		return fmt.Errorf("%w: it has %d bytes; the limit is %d", errUnreadable, size, maxPayload)
	}
	return err
}

// contentSize estimates the bytes of the row i without reading its content. Postgres reports the size of a payload
// after compression. If the body doesn't show the real size either, the estimate assumes a high ratio.
const contentSize = `coalesce(greatest(octet_length(i.body), pg_column_size(i.payload)::bigint
	* CASE WHEN i.body IS NULL OR i.headers ->> 'Content-Encoding' IS NOT NULL THEN 20 ELSE 1 END), 0)`

// An event needs about twice its size while it is processed. Those beyond largeEvent share largeEventsBudget.
const largeEvent, largeEventsBudget = 1 << 20, 16 << 20

// awaitMemory waits until a large event's content may be read, and keeps the event's lease meanwhile.
func (p *Processor) awaitMemory(ctx context.Context, c claim) (release func(), err error) {
	release = func() {}
	if c.size <= largeEvent {
		return release, nil
	}
	err = p.whileRenewing(ctx, c, func(ctx context.Context) (err error) {
		release, err = p.largeEvents.take(ctx, c.Partner, c.size)
		return err
	})
	return release, err
}
