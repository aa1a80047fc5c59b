package processes

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestServesAllDatabasesOfFolder runs one process with a folder of configs. A database that is down doesn't affect
// the others.
func TestServesAllDatabasesOfFolder(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	var all []*Testbed
	for _, name := range []string{"a.yaml", "b.yaml", "away.yaml"} {
		b := Setup(t, "")
		text, err := os.ReadFile(b.Config)
		if err != nil {
			t.Fatal(err)
		}
		if name == "away.yaml" {
			text = []byte(strings.Replace(string(text), b.URL, "postgres://postgres@"+ports.Free(t)+"/shop", 1))
		} else {
			all = append(all, b)
			b.MustRun(t, "init")
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	together := &Testbed{Database: all[0].Database, Receiver: all[0].Receiver, Config: dir}
	r := together.Start(t)
	for _, b := range all {
		b.Exec(t, SomeRows, 200)
		b.Receiver.Await(200)
		b.AwaitConfirmed(t)
	}
	failure := regexp.MustCompile(`"config":"away.yaml".*this database failed; the others are not affected`)
	await.For(t, "the log to report the unreachable database", func() bool { return failure.MatchString(r.Log.String()) })
	r.Stop(t)
	if code, _, stderr := together.Run(t, "status"); code == 0 || !strings.Contains(stderr, "is a folder") {
		t.Errorf("status of a folder: %d, %s", code, stderr)
	}
}

// TestG13DatabaseOfAFolderReleasesSpareConnections starts a relay whose jobs, all at once, fill its pools.
func TestG13DatabaseOfAFolderReleasesSpareConnections(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	b.MustRun(t, "init")
	folder := &Testbed{Database: b.Database, Receiver: b.Receiver, Config: t.TempDir(), Environment: b.Environment}
	if err := os.Symlink(b.Config, filepath.Join(folder.Config, "a.yaml")); err != nil {
		t.Fatal(err)
	}
	folder.Start(t)
	b.Exec(t, SomeRows, 200)
	b.AwaitConfirmed(t)
	// The stream, the listener, and one connection of each pool.
	b.AwaitTrue(t, `SELECT count(*) <= 4 FROM pg_stat_activity
		WHERE datname = current_database() AND application_name LIKE 'cdc-relay%' AND pid <> pg_backend_pid()`)
	b.Exec(t, SomeRows, 1)
	b.Receiver.Await(201)
}
