package redacted

import (
	"context"
	"encoding/json"
	"iter"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/export"
	"github.com/cdc-relay/cdc-relay/internal/lib/redact"
)

// ExportInbound yields each matching event as InboundEvent returns it, without its history and its variants.
func (r Reader) ExportInbound(ctx context.Context, f inbox.Filter, mayAct bool) iter.Seq2[Inbound, error] {
	return func(yield func(Inbound, error) bool) {
		hidden := r.hiddenKeys()
		for stored, err := range r.ops.Inbound.Export(ctx, f) {
			var e Inbound
			if err == nil {
				e, err = r.redactInbound(stored, 0, mayAct, hidden)
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

// InboundColumns returns the columns of an export of inbound events. They are named like the members of the API.
func InboundColumns() []export.Column[Inbound] {
	column := func(name string, value func(Inbound) any) export.Column[Inbound] {
		return export.Column[Inbound]{Name: name, Value: value}
	}
	return []export.Column[Inbound]{
		column("id", func(e Inbound) any { return e.ID }),
		column("received_at", func(e Inbound) any { return e.ReceivedAt }),
		column("partner", func(e Inbound) any { return e.Partner }),
		column("tenant", func(e Inbound) any { return export.OrNil(e.Tenant) }),
		column("partner_event_id", func(e Inbound) any { return e.EventID }),
		column("event_type", func(e Inbound) any { return export.OrNil(e.EventType) }),
		column("entity_key", func(e Inbound) any { return export.OrNil(e.EntityKey) }),
		column("signature_verified", func(e Inbound) any { return e.Verified }),
		column("status", func(e Inbound) any { return string(e.Status) }),
		column("outcome", func(e Inbound) any { return export.OrNil(e.Outcome) }),
		column("processed_at", func(e Inbound) any { return valueOf(e.ProcessedAt) }),
		column("attempts", func(e Inbound) any { return e.AttemptCount }),
		column("duplicate_count", func(e Inbound) any { return e.DuplicateCount }),
		column("last_error", func(e Inbound) any { return export.OrNil(e.LastError) }),
		column("flagged", func(e Inbound) any { return export.OrNil(e.Flagged) }),
		column("corrected_at", func(e Inbound) any { return valueOf(e.CorrectedAt) }),
		column("changed_by_sql", func(e Inbound) any { return export.OrNil(e.ChangedBySQL) }),
		column("payload", func(e Inbound) any { return document(e.Body) }),
		column("original_payload", func(e Inbound) any { return document(e.Sent.Body) }),
		column("headers", func(e Inbound) any { return document(e.Received) }),
		column("query", func(e Inbound) any { return document(e.Query) }),
	}
}

func valueOf[T any](pointer *T) any {
	if pointer == nil {
		return nil
	}
	return *pointer
}

// document returns JSON as such, and else a text. Masking a number in the headers can leave a text that isn't JSON.
func document(r redact.Readable) any {
	switch text := []byte(r.Text); {
	case r.Size == 0:
		return nil
	case json.Valid(text):
		return json.RawMessage(text)
	}
	return r.Text
}
