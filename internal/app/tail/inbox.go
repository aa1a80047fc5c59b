package tail

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// InboundEvent is an inbound event as it was stored.
type InboundEvent struct {
	ReceivedAt time.Time `json:"received_at"`
	ID         string    `json:"id"`
	Partner    string    `json:"partner"`
	EventID    string    `json:"partner_event_id"`
	EventType  string    `json:"event_type,omitempty"`
	EntityKey  string    `json:"entity_key,omitempty"`
	Verified   bool      `json:"signature_verified"`
	Bytes      int       `json:"bytes"`
	Payload    string    `json:"payload,omitempty"`
	Forwarded  string    `json:"forwarded,omitempty"` // the response to the copy
}

// InboxOptions select inbound events, and say how they are shown.
type InboxOptions struct {
	Partners  []string // shows only these partners' events; nil for all
	Forward   string   // URL that receives copies with the original body and headers; "" for none
	Each      func(InboundEvent) error
	Listening func()
}

// Inbox shows inbound events until ctx ends.
func Inbox(ctx context.Context, cfg config.Config, o InboxOptions) error {
	return connect(ctx, &cfg, o.Forward != "", func(db wiring.Database) error {
		table := cfg.InboxTables().Inbox
		return withPublication(ctx, db.Pool, []string{table.Sanitize()}, func(publication string) error {
			s := stream{
				cfg: &cfg, pool: db.Pool, publication: publication, listening: o.Listening,
				sources: decoder.Sources{Inbox: decoder.Relation{Schema: table[0], Name: table[1]}},
			}
			return s.read(ctx, func(ctx context.Context, e *outbox.Event, _ int) error {
				return o.show(ctx, db.Pool, table, e.ID)
			})
		})
	})
}

func (o *InboxOptions) show(ctx context.Context, pool *postgres.Pool, table pgx.Identifier, id string) error {
	s := InboundEvent{ID: id}
	readEvent := `SELECT received_at, coalesce(partner_name, ''), coalesce(partner_event_id, ''), coalesce(event_type, ''),
			coalesce(entity_key, ''), coalesce(signature_verified, false),
			coalesce(body, convert_to(payload::text, 'UTF8')), coalesce(headers::text, '{}')
		FROM ` + table.Sanitize() + ` WHERE id = $1`
	var body, headers []byte
	for {
		err := pool.QueryRow(ctx, readEvent, id).
			Scan(&s.ReceivedAt, &s.Partner, &s.EventID, &s.EventType, &s.EntityKey, &s.Verified, &body, &headers)
		if err == nil {
			break
		}
		if !errors.Is(err, pgx.ErrNoRows) {
			return fmt.Errorf("read inbound event %s: %w", id, err)
		}
		// The stream delivers a row a moment before a query can see it.
		if err := backoff.Sleep(ctx, 10*time.Millisecond); err != nil {
			return err
		}
	}
	if len(o.Partners) > 0 && !slices.Contains(o.Partners, s.Partner) {
		return nil
	}
	s.Bytes, s.Payload = len(body), string(body)
	if o.Forward != "" {
		s.Forwarded = forwardWebhook(ctx, o.Forward, body, headers)
	}
	return o.Each(s)
}

// forwardWebhook sends a copy of a webhook with its stored headers, and describes the response.
func forwardWebhook(ctx context.Context, url string, body, headers []byte) string {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return sender.Describe(err)
	}
	values := make(map[string]string)
	// The inbox wrote them as JSON.
	_ = json.Unmarshal(headers, &values)
	request.URL.RawQuery = strings.Trim(request.URL.RawQuery+"&"+values[inbox.QueryHeader], "&")
	delete(values, inbox.QueryHeader)
	for name, value := range values {
		request.Header.Set(name, value)
	}
	began := time.Now()
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return sender.Describe(err)
	}
	defer response.Body.Close()
	// Only the status matters.
	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, 64<<10))
	return responseText(response.StatusCode, time.Since(began))
}
