// Package operated gives a test an operator service. It is apart from package installed because it links most of the
// program.
package operated

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxtenant"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

// New returns an operator service with the destinations "one" and "two", dynamic destinations and an inbox. New
// ids are sequential, and test deliveries return 200. The inbox has the partner "hub" before the given ones.
func New(t testing.TB, i *installed.Installed, partners ...inbox.Partner) *operator.Service {
	t.Helper()
	const schema = installed.Schema
	tables := inbox.Tables{Inbox: pgx.Identifier{"public", "webhook_inbox"}, Schema: schema}
	if err := inbox.Migrate(t.Context(), i.Pool, tables); err != nil {
		t.Fatal(err)
	}
	checkpoints := saved.NewStore(i.Pool, schema, i.Name)
	letters := deadletter.NewStore(deadletter.Options{Database: i.Pool, Schema: schema, Slot: i.Name, Now: time.Now})
	ids := 0
	return operator.New(operator.Options{
		Pool: i.Pool, Provision: i.Options, Relay: true, Dynamic: true, Checkpoints: checkpoints,
		Inbox: inbox.NewManager(i.Pool, tables), HasInbox: true, Static: func() []string { return []string{"one", "two"} },
		Now:     time.Now,
		Letters: letters,
		Formats: func(r destination.Row) signature.Formats {
			formats, _ := signature.ParseFormats(r.Signature(), nil) // An unknown name yields none.
			return formats
		},
		Erasures: erasure.NewStore(erasure.Options{
			Database: i.Pool, Schema: schema, Relay: true, Outboxes: outboxtable.Set{i.Table()}, Inbox: tables.Inbox,
			Letters: letters,
			EraseInbound: func(ctx context.Context, tx pgx.Tx, ids []string) error {
				return inbox.NewManager(tx, inbox.Tables{Inbox: tables.Inbox, Schema: schema}).Erase(ctx, ids)
			},
		}),
		Replays: replay.NewStore(replay.Options{
			Database: i.Pool, Schema: schema, Slots: []string{i.Name}, Outboxes: outboxtable.Set{i.Table()}, DeliveryLog: true,
			Checkpoints: checkpoints, Letters: letters,
		}),
		Definitions: func() []operator.Destination {
			return []operator.Destination{
				{Name: "one", Static: true, State: "ACTIVE"},
				{Name: "two", Static: true, State: "ACTIVE", URL: "https://b.example"},
			}
		},
		Parts: reconcile.New(reconcile.Options{
			Database: i.Pool, Schema: schema, Slot: i.Name, Slots: []string{i.Name}, Outboxes: outboxtable.Set{i.Table()},
		}),
		Rows:       i.Rows(),
		Outboxes:   outboxtable.Set{i.Table()},
		Partners:   func() []inbox.Partner { return append([]inbox.Partner{{Name: "hub"}}, partners...) },
		Tenants:    inboxtenant.Store{Database: i.Pool, Schema: schema},
		InboxURL:   func() string { return "https://in.example/" },
		InboxTable: tables.Inbox,
		Rules: func(context.Context, string) (match.Rules, error) {
			return match.Rules{EventTypes: []string{"order.*"}}, nil
		},
		DeliveryLog: true,
		Contract: func() operator.Contract {
			return &config.Config{EventTypes: []config.EventType{{Name: "order.paid", Example: `{"total": 1}`}}}
		},
		CheckRow: func(r destination.Row) error {
			if r.URL == "" {
				return errors.New("url: is empty")
			}
			return nil
		},
		Try: func(_ context.Context, name string, s operator.SampleEvent) (operator.Exchange, error) {
			return operator.Exchange{URL: "https://" + name, Status: 200, Delivered: true, Body: string(s.Payload)}, nil
		},
		NewID: func() string {
			ids++
			return fmt.Sprintf("id-%d", ids)
		},
	})
}
