package guides

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// guideReader follows a page on a server of its own, with two roles: an owner without REPLICATION, and cdc_relay, which
// has nothing else. The test's connection is the owner's.
type guideReader struct {
	*Testbed
	page, ownerURL, relayURL string
}

func readPage(t *testing.T, file string) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/" + file)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// firstConfig returns the first config of a page.
func firstConfig(t *testing.T, file string) string {
	t.Helper()
	return regexp.MustCompile("(?s)```yaml\n(.*?) *```").FindStringSubmatch(readPage(t, file))[1]
}

func newGuideReader(t *testing.T, file, config string) *guideReader {
	t.Helper()
	page := readPage(t, file)
	d := database.OnOwnServer(t, map[string]string{"max_slot_wal_keep_size": "50GB"})
	d.Exec(t, `CREATE ROLE app LOGIN; CREATE ROLE cdc_relay LOGIN REPLICATION; REVOKE CREATE ON SCHEMA public FROM PUBLIC;
		ALTER SCHEMA public OWNER TO app; ALTER DATABASE `+d.Name+` OWNER TO app; SET ROLE app`)
	urlOf := func(role string) string {
		address, _ := url.Parse(d.URL) // The test has connected to it.
		address.User = url.User(role)
		return address.String()
	}
	b := &Testbed{Database: d, Receiver: NewReceiver(t), Config: filepath.Join(t.TempDir(), "cdc-relay.yaml")}
	g := &guideReader{b, strings.ReplaceAll(page, "\n   ", "\n"), urlOf("app"), urlOf("cdc_relay")}
	g.Environment = []string{
		"ADMIN_URL=" + g.ownerURL, "DATABASE_URL=" + g.relayURL, "WEBHOOK_SECRET=" + Secret, "GITHUB_SECRET=hub",
		"METRICS_TOKEN=" + ReaderToken, "ON_CALL_TOKEN=" + OperatorToken, "ALERT_URL=" + NewReceiver(t).URL,
		"DESTINATIONS_KEY=MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE=", "RECEIVER_URL=" + b.Receiver.URL,
	}
	WriteFile(t, g.Config, strings.NewReplacer(
		"https://billing.example.com/hooks", b.Receiver.URL+"\n    allow_private_networks: true", ":9090", ports.Free(t),
	).Replace(config))
	return g
}

// guideStep matches a block of SQL or of commands, and a command within a sentence.
var guideStep = regexp.MustCompile("(?s)```sql\n(.*?)```|```sh\n(.*?)```|`(cdc-relay [^`]+)`")

// follow runs the steps between two texts of the page; until is "" for its end. A command that is a key of instead is
// left to that function.
func (g *guideReader) follow(t *testing.T, from, until string, instead map[string]func()) {
	t.Helper()
	_, part, found := strings.Cut(g.page, from)
	if until != "" {
		part, _, found = strings.Cut(part, until)
	}
	steps := guideStep.FindAllStringSubmatch(part, -1)
	if !found || len(steps) == 0 {
		t.Fatalf("the page has no steps between %q and %q", from, until)
	}
	for _, step := range steps {
		if step[1] != "" {
			g.Exec(t, step[1])
		}
		for line := range strings.Lines(strings.TrimSpace(step[2] + step[3])) {
			if do := instead[strings.TrimSpace(line)]; do != nil {
				do()
			} else {
				g.shell(t, line)
			}
		}
	}
}

// shell runs a line in the directory of the config, and requires exit code 0.
func (g *guideReader) shell(t *testing.T, line string) {
	t.Helper()
	script := fmt.Sprintf(`cdc-relay() { %q "$@"; }; %s`, Program, line)
	cmd := exec.CommandContext(t.Context(), "bash", "-eo", "pipefail", "-c", script)
	cmd.Dir, cmd.Env = filepath.Dir(g.Config), append(os.Environ(), g.Environment...)
	out, err := cmd.CombinedOutput()
	if t.Logf("$ %s\n%s", line, out); err != nil {
		t.Fatalf("%s: %v", line, err)
	}
}

// with returns the testbed with further variables.
func (g *guideReader) with(variables ...string) *Testbed {
	b := *g.Testbed
	b.Environment = append(append([]string{}, b.Environment...), variables...)
	return &b
}

// tail requires that cdc-relay tail begins to stream.
func (g *guideReader) tail(t *testing.T, variables ...string) {
	t.Helper()
	tail := g.with(variables...).StartCommand(t, "tail")
	tail.AwaitLog(t, "watching for new events")
	tail.Stop(t)
}

// delivers commits an event, and waits for a number of requests with it.
func (g *guideReader) delivers(t *testing.T, requests int) {
	t.Helper()
	g.Receiver.Reset()
	g.Exec(t, `INSERT INTO outbox_events (id, payload) VALUES (gen_random_uuid(), '{}')`)
	g.Receiver.Await(requests)
}

func (g *guideReader) requireRemoved(t *testing.T) {
	t.Helper()
	if database.One[bool](t, g.Database, `SELECT EXISTS (TABLE pg_replication_slots) OR EXISTS (TABLE pg_publication)
		OR to_regnamespace('cdc_relay') IS NOT NULL`) {
		t.Error("the teardown has left a slot, a publication or the schema")
	}
}
