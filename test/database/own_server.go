package database

import (
	"os"
	"os/exec"
	"strings"
	"sync"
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

// The oldest and the newest major version of Postgres that the relay supports.
const (
	Oldest = "14"
	Newest = "18"
)

var installing sync.Mutex

// Binaries returns the directory with the programs of a version of Postgres, and installs them if they are missing.
func Binaries(t testing.TB, version string) string {
	t.Helper()
	installing.Lock()
	defer installing.Unlock()
	var stderr strings.Builder
	find := exec.Command("sh", "-c", `"$(dirname "$(go env GOMOD)")/test/postgres.sh" "$0"`, version)
	find.Stderr = &stderr
	dir, err := find.Output()
	if err != nil {
		t.Fatalf("find PostgreSQL %s: %v: %s", version, err, &stderr)
	}
	return strings.TrimSpace(string(dir))
}
