package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "github.com/cdc-relay/cdc-relay/internal/postgres/iam/clouds"
)

func TestLoginsAreChecked(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("of the file"), 0o600); err != nil {
		t.Fatal(err)
	}
	const (
		verified = `auth: aws-iam, url: "postgres://relay@db/shop?sslmode=verify-full"`
		password = `url: "postgres://relay@db/shop"`
		kafka    = `{ name: a, kind: kafka, url: "kafka://a:9093/t?tls=true`
	)
	for _, c := range []struct{ database, destination, wantError, wantWarning string }{
		{database: verified},
		{database: `auth: " GCP-IAM", url: "postgres://relay@localhost/shop?sslmode=disable"`},
		{database: `auth: password, url: "postgres://relay:p@db/shop?sslmode=disable"`},
		{database: verified + `, replication_url: "postgres://other:p@db/shop?sslmode=disable"`},
		{database: `auth: iam, ` + password, wantError: "not password, aws-iam, azure-entra or gcp-iam"},
		{database: verified + ", password_file: " + file, wantError: "database.password_file"},
		{database: `auth: gcp-iam, url: "postgres://relay@db/shop?sslmode=disable"`, wantError: "unencrypted"},
		{database: verified + `, replication_url: "host=db user=relay sslmode=disable"`, wantError: "replication_url"},
		{database: `auth: azure-entra, ` + password, wantWarning: "sslmode=verify-full"},
		{database: strings.Replace(verified, "relay", "relay:p", 1), wantWarning: "has a password"},
		{database: password, destination: kafka + `&sasl=oauthbearer", auth: { bearer: abc } }`},
		{database: password, destination: kafka + `&sasl=oauthbearer" }`, wantError: "needs oauth2 or bearer"},
		{database: password, destination: kafka + `", auth: { bearer: abc } }`, wantError: "sasl=oauthbearer"},
	} {
		cfg, err := load(t, "database: { "+c.database+" }\ndestinations: [ "+c.destination+" ]\n")
		if (err == nil) != (c.wantError == "") || !strings.Contains(fmt.Sprint(err), c.wantError) {
			t.Errorf("%+v: error %v", c, err)
		}
		if (len(cfg.Warnings) == 0) != (c.wantWarning == "") || !strings.Contains(fmt.Sprint(cfg.Warnings), c.wantWarning) {
			t.Errorf("%+v: warnings %v", c, cfg.Warnings)
		}
	}
}
