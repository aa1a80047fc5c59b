package database

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
)

// Dump returns the output of pg_dump for the database.
func (d *Database) Dump(t testing.TB, flags ...string) string {
	t.Helper()
	return d.Client(t, "", "pg_dump", flags...)
}

// Load runs a script or a plain dump with psql, and returns the output.
func (d *Database) Load(t testing.TB, script string) string {
	t.Helper()
	return d.Client(t, script, "psql", "--no-psqlrc", "--quiet", "--set=ON_ERROR_STOP=1")
}

// Client runs one of Postgres' programs on the database, and returns its standard output and error.
func (d *Database) Client(t testing.TB, input, program string, flags ...string) string {
	t.Helper()
	bin, err := temppostgres.FindBinaries(os.Getenv("CDC_RELAY_TEST_BIN_DIR"))
	if err != nil {
		t.Fatalf("this test needs %s: %v", program, err)
	}
	command := exec.CommandContext(t.Context(), filepath.Join(bin, program), append(flags, "--dbname="+d.URL)...)
	command.Stdin = strings.NewReader(input)
	out, err := command.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", program, err, out[max(0, len(out)-1000):])
	}
	return string(out)
}
