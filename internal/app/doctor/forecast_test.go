package doctor_test

import (
	"regexp"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/app/doctor"
	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/database/configured"
)

// The log has 100 events/s for ten minutes. One destination gets all of them, and another gets every second one.
func TestDoctorForecastsFromTheMeasuredRate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		config, change string
		want           map[string]string // patterns of detail and hint, by check
	}{
		"defaults": {want: map[string]string{
			"forecast": `^(9\d|100) events/s and 1[345]\d deliveries/s in the last 1\d minutes; ` +
				`the relay adds about [78]\.\d GB of WAL a day, .* log has up to (2[89]|30)\.\d GB after a month\|$`,
			"size of the outbox": `^grows by about 1?\d\d\.\d GB a month.*\|set outbox.retention.*CREATE INDEX .* IS NULL$`,
			"longest outage":     `^if all is down, .* after about [23] hours\|.*parking.max_rows to 1[45]00000,`,
		}},
		"the hints are followed": {
			config: "outbox: { retention: 168h }\nparking: { max_rows: 1500000 }",
			change: `CREATE INDEX ON outbox_events (id) WHERE processed_at IS NULL`,
			want:   map[string]string{"size of the outbox": `^has about 2\d\.\d GB .*\|$`, "longest outage": `4 hours\|$`},
		},
		"no marks": {
			config: "outbox: { mark_processed: false }", want: map[string]string{"forecast": `about 3\.\d GB of WAL`},
		},
		"too few events": {
			change: `DELETE FROM cdc_relay.deliveries WHERE commit_lsn > '0/20'`, want: map[string]string{"forecast": `^$`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := database.New(t)
			cfg := configured.Load(t, db, "destinations_table: { enabled: true }\n"+c.config)
			if _, err := install.Init(t.Context(), cfg, "", nil); err != nil {
				t.Fatal(err)
			}
			db.Exec(t, `INSERT INTO outbox_events (payload, processed_at) VALUES (to_jsonb(repeat('x', 300)), now());
				INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index, delivered_at, attempts)
				SELECT n, name, '0/0'::pg_lsn + n, 0, clock_timestamp() - n * interval '10 ms', 1
				FROM generate_series(1, 60000) n, unnest('{all,half}'::text[]) name WHERE name = 'all' OR n % 2 = 0;`+c.change)
			findings, err := doctor.Examine(t.Context(), cfg, "test")
			if err != nil {
				t.Fatal(err)
			}
			got := make(map[string]string)
			for _, f := range findings {
				got[f.Check] = f.Detail + "|" + f.Try
			}
			for check, pattern := range c.want {
				if !regexp.MustCompile(pattern).MatchString(got[check]) {
					t.Errorf("%s: %q doesn't match %s", check, got[check], pattern)
				}
			}
		})
	}
}
