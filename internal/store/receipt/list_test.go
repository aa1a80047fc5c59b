package receipt_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/receipt"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

// fillLog writes 10,000 events, each with two entries in different segments. The first 1,000 are from a former server,
// whose positions are higher. Only the first 20 events have the tenant early.
const fillLog = `INSERT INTO cdc_relay.systems OVERRIDING SYSTEM VALUE VALUES (1, 'old', 1), (2, 'new', 1)
		ON CONFLICT DO NOTHING;
	CREATE TEMP VIEW entries AS SELECT n::text, name, id, '0/1'::pg_lsn + (n <= 1000)::int * 90000 + n / 3 AS lsn,
			n % 3 AS index, '2027-01-01Z'::timestamptz + n * interval '1 minute' AS at, 1 AS attempts,
			(n > 1000)::int + 1 AS system, CASE WHEN n <= 20 THEN 'early' ELSE 't' || n % 700 END AS tenant,
			'type.' || n % 2000 AS type, (n % 900)::text AS aggregate, 7 AS target
		FROM generate_series(1, 10000) n, (VALUES ('main', ''), ('hooks', 'row')) d (name, id);
	INSERT INTO cdc_relay.deliveries_0 ({columns}) SELECT * FROM entries WHERE name = 'main';
	INSERT INTO cdc_relay.deliveries_1 ({columns}) SELECT * FROM entries WHERE name = 'hooks';
	SELECT brin_summarize_new_values(format('cdc_relay.deliveries_%s_owner', n)::regclass) FROM generate_series(0, 1) n`

func filledLog(t *testing.T) *installed.Installed {
	i := installed.New(t)
	i.Exec(t, strings.ReplaceAll(fillLog, "{columns}", `outbox_id, destination, destination_id, commit_lsn, tx_index,
		delivered_at, attempts, system_id, tenant, event_type, aggregate_id, target_id`))
	return i
}

func TestPagesHaveEachMatchingEntryOnce(t *testing.T) {
	t.Parallel()
	i := filledLog(t)
	store, day := receipt.NewStore(i.Pool, installed.Schema, nil), time.Date(2027, 1, 1, 16, 30, 0, 0, time.UTC)
	for condition, f := range map[string]receipt.Filter{
		`tenant IN ('t5', 'early')`:                        {Tenants: []string{"t5", "early"}},
		`tenant = 'none'`:                                  {Tenants: []string{"none"}},
		`aggregate_id = '9' AND destination = 'main'`:      {AggregateIDs: []string{"9"}, Static: "main"},
		`event_type ~ 'type.199.' AND destination_id > ''`: {EventType: "type.199?", DestinationID: "row"},
		`outbox_id IN ('7', '7000')`:                       {EventIDs: []string{"7", "7000"}, Outbox: new("")},
		`outbox_id::int BETWEEN 990 AND 1009`:              {Since: day, Until: day.Add(20 * time.Minute)},
		`tenant = 't1' AND destination = 'hooks'`:          {Tenants: []string{"t1"}, Former: "row"},
	} {
		want := database.One[[]string](t, i.Database, `SELECT ARRAY(SELECT outbox_id || destination
			FROM cdc_relay.deliveries WHERE `+condition+` ORDER BY outbox_id::int DESC, destination)`)
		for _, limit := range []int{1, 5, 1000} {
			var got []string
			for after := (receipt.Position{}); ; {
				page, err := store.List(t.Context(), f, after, limit)
				if err != nil || len(page.Items) > limit+1 {
					t.Fatalf("%s: a page of %d has %d entries: %v", condition, limit, len(page.Items), err)
				}
				for _, r := range page.Items {
					got = append(got, r.OutboxID+r.Destination)
				}
				if page.Next == (receipt.Position{}) {
					break
				}
				if err := after.Set(page.Next.String()); err != nil {
					t.Fatal(err)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s in pages of %d:\n got %v\nwant %v", condition, limit, got, want)
			}
		}
	}
}

func TestListedIDFindsItsReceipt(t *testing.T) {
	t.Parallel()
	store := receipt.NewStore(filledLog(t).Pool, installed.Schema, nil)
	page, err := store.List(t.Context(), receipt.Filter{}, receipt.Position{}, 4)
	if err != nil || len(page.Items) != 4 {
		t.Fatal(page, err)
	}
	for _, listed := range page.Items {
		got, err := store.Get(t.Context(), listed.ID)
		if err != nil || got.OutboxID != listed.OutboxID || got.Destination != listed.Destination {
			t.Errorf("%s finds %+v: %v", listed.ID, got, err)
		}
	}
	for _, id := range []string{"", "7", "1-1-0-00000000", "x-1-0-00000000", fmt.Sprint(page.Items[0].ID, "0")} {
		if _, err := store.Get(t.Context(), id); !errors.Is(err, receipt.ErrNotFound) {
			t.Errorf("%q: %v", id, err)
		}
	}
}

func TestPageOfARareTenantReadsFewBlocks(t *testing.T) {
	t.Parallel()
	i := filledLog(t)
	i.Exec(t, `INSERT INTO cdc_relay.deliveries_2 (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts,
			system_id, tenant, stamp) SELECT n, 'main', '1/0'::pg_lsn + n, 0, now(), 1, 2, 'busy', repeat('x', 400)
		FROM generate_series(1, 50000) n;
		SELECT brin_summarize_new_values('cdc_relay.deliveries_2_owner')`)
	for _, tenant := range []string{"early", "busy"} {
		blocks := i.BlocksRead(t, func(tx pgx.Tx) {
			f := receipt.Filter{Tenants: []string{tenant}}
			if err := postgres.ContinueByIndex(t.Context(), tx); err != nil {
				t.Fatal(err)
			}
			page, err := receipt.NewStore(tx, installed.Schema, nil).List(t.Context(), f, receipt.Position{}, 1)
			if err != nil || len(page.Items) == 0 {
				t.Fatal(page, err)
			}
		})
		if blocks > 1500 {
			t.Errorf("the page of %s read %d blocks; the log has over 3,500", tenant, blocks)
		}
	}
}
