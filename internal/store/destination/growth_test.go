package destination_test

import (
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestCleanUpReadsNoMoreWithManyDestinationsAndActions(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Exec(t, `INSERT INTO cdc_relay.destination_versions (change_id, name, definition, commit_lsn, system_id)
		SELECT n, 'tenant-' || n, jsonb_build_object('url', repeat('x', 400)), '0/1', 1 FROM generate_series(1, 5000) n;
		INSERT INTO cdc_relay.audit (actor, action, detail)
		SELECT 'portal', 'delivery.resend', jsonb_build_object('event', repeat('x', 400)) FROM generate_series(1, 5000);
		INSERT INTO cdc_relay.destinations (name, tenant, url) VALUES ('one', 'acme', 'https://a.example');
		INSERT INTO cdc_relay.dead_letters (outbox_id, destination, destination_id, state, reason, commit_lsn, tx_index,
			committed_at, payload_kind)
		SELECT 'a', name, id, 'SCHEDULED', '', '0/1', 0, now(), 'json' FROM cdc_relay.destinations;
		ANALYZE cdc_relay.destination_versions, cdc_relay.destination_changes, cdc_relay.audit`)
	for name, do := range map[string]func(*destination.Store) error{
		"Prune": func(s *destination.Store) error { return s.Prune(t.Context(), "0/2") },
		"Overflowing": func(s *destination.Store) error {
			_, err := s.Overflowing(t.Context(), 10, false)
			return err
		},
	} {
		blocks := i.BlocksRead(t, func(tx pgx.Tx) {
			if err := do(destination.NewStore(destination.Options{Database: tx, Schema: installed.Schema})); err != nil {
				t.Fatal(err)
			}
		})
		if blocks > 40 {
			t.Errorf("%s read %d blocks", name, blocks)
		}
	}
}
