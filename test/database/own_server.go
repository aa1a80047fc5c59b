package database

import (
	"os"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
)

// OnOwnServer returns a database on a new server with additional settings, which the test may change.
func OnOwnServer(t testing.TB, settings map[string]string) *Database {
	t.Helper()
	server, err := temppostgres.Start(t.Context(), temppostgres.Options{
		BinDir: os.Getenv("CDC_RELAY_TEST_BIN_DIR"), Settings: settings,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Stop(); err != nil {
			t.Error(err)
		}
	})
	return On(t, server.URL)
}
