package docs

import (
	"fmt"
	"io"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/kit"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// A step is a block of commands on the path. The test recognizes it by a part of its text.
type step struct {
	has   string
	fails bool     // as the page says
	until string   // a condition that is true by the time that a reader has pasted the next step
	shows []string // parts of its output
}

const isStreaming = `has_status 'instance  *streaming'`

// path has the pages in their order, and what the text says about their steps. Every other step only has to succeed.
var path = []struct {
	page  string
	steps []step
}{
	{"getting-started.md", []step{
		{has: "demo receiver", until: "listens :8090 && " + isStreaming},
		{has: "cat receiver.log", shows: []string{`"order.paid" attempt 1`}},
	}},
	{"existing-table.md", []step{
		{has: "cdc-relay doctor", shows: []string{"aggregate_id: entity_id", "processed_at: sent_at"}},
		{has: "cdc-relay init\n", fails: true, shows: []string{"--backlog"}},
		{has: "demo receiver", until: "listens :8090 && " + isStreaming},
		{
			has: "cat receiver.log", shows: []string{"1004", "1005", "1006"},
			until: `[ $(grep -c verified receiver.log) = 3 ]`,
		},
	}},
	{"receiver.md", []step{
		{has: "go build", until: "listens :8090"},
		{has: "TABLE ledger", shows: []string{"19.90", "(1 row)"}},
	}},
	{"production.md", []step{
		{has: "alerts.log", until: "listens :8091"},
		{has: "cdc-relay doctor", until: "cdc-relay doctor"},
		{has: "FIRST=", until: isStreaming},
		{has: ":8088", until: `has_status 'instance  *standby'`},
		{has: "cdc-relay status", shows: []string{"Everything is all right"}},
		{has: "alert test", until: "grep -q verified alerts.log"},
	}},
	{"incident.md", []step{
		{has: "pay acme 1009", until: "cdc-relay dlq causes | grep -q '1 parked'"},
		{has: "start_billing", until: "listens :8090"},
		{has: "cdc-relay recover", shows: []string{"The event arrived at billing"}},
		{has: "CREATE TRIGGER", shows: []string{"10.49 |     10\n", "20.51 |     21\n"}},
		{has: "--dry-run", shows: []string{"2 events would be sent again"}},
		{has: `"$LSN"` + "\nbooks", shows: []string{"10.49 |  10.49", "20.51 |  20.51"}},
		{has: "pay acme 1012", until: "cdc-relay dlq causes | grep -q '1 parked'"},
		{has: "--from-table", shows: []string{"1 event got new content", "The event arrived"}},
	}},
	{"customers.md", []step{
		{has: "restart", until: "listens :8082 && " + isStreaming},
		{has: "destination add", until: "listens :8092"},
		{has: "cat acme.log", shows: []string{"123"}, until: `[ $(grep -c verified acme.log) = 1 ]`},
	}},
	{"inbox.md", []step{
		{has: "restart", until: "listens :8081"},
		{
			has: `stripe "$event"`, shows: []string{"200\n200\n"},
			until: "cdc-relay inbox list --state processed | grep -q evt_1",
		},
		{has: "TABLE payments", shows: []string{"2000", "(1 row)"}},
		{has: "2h --yes", shows: []string{"1 inbound event is pending again"}},
	}},
}

const pathPrelude = `set -u
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
trap 'echo "$step" >> failed' ERR
listens() { (exec 3<>"/dev/tcp/127.0.0.1/${1#:}") 2>/dev/null; }
has_status() { cdc-relay status | grep -q "$1"; }
await() { for i in $(seq 600); do if eval "$1"; then return; fi; sleep 0.1; done; echo "never true: $1"; exit 1; }
`

// pasted is a block of commands with its place on the path.
type pasted struct {
	step
	name, commands string
}

// blockMark begins the line that precedes the output of a block on the terminal.
const blockMark = "@@ "

// runOnTerminal runs a shell whose file 3 is a terminal, and returns what each block has shown there.
func runOnTerminal(t *testing.T, shell *exec.Cmd) (shown map[string]string, _ error) {
	user, program := kit.OpenTerminal(t)
	shell.ExtraFiles = []*os.File{program}
	written := make(chan []byte)
	go func() {
		text, _ := io.ReadAll(user) // It ends with an error when the shell and its jobs have ended.
		written <- text
	}()
	err := shell.Run()
	program.Close()
	shown = make(map[string]string)
	for block := range strings.SplitSeq(kit.AsSeen(string(<-written)), blockMark) {
		name, output, _ := strings.Cut(block, "\n")
		shown[name] = output
	}
	return shown, err
}

// TestPath pastes the commands of the manual's path into one shell. With -update, it writes what they show on a
// terminal into the pages.
func TestPath(t *testing.T) {
	t.Parallel()
	all, directory := pages(t), t.TempDir()
	script, blocks := pathPrelude, pathBlocks(t, all)
	for _, b := range blocks {
		// A stopped sample receiver has no exit code of 0, and a reader doesn't look at it.
		commands := strings.ReplaceAll(b.commands, `wait "$RECEIVER"`, `wait "$RECEIVER" 2>/dev/null || true`)
		script += fmt.Sprintf("step=%s\nexec >&3 2>&3\necho '%s%[1]s'\n%[3]sexec >>waits 2>&1\n", b.name, blockMark, commands)
		if b.until != "" {
			script += "await " + "'" + strings.ReplaceAll(b.until, "'", `'\''`) + "'\n"
		}
	}
	server := database.OnOwnServer(t, nil)
	server.Exec(t, `CREATE DATABASE shop`)
	address, _ := url.Parse(server.URL) // The test has connected to it.
	address.Path = "/shop"
	toTest, toPage := pathPorts(t, address.Host)
	checkout, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	script = strings.ReplaceAll(script, "demo receiver --secret", "demo receiver --listen 127.0.0.1:8090 --secret")
	shell := exec.CommandContext(t.Context(), "bash", "-c", toTest.Replace(script))
	shell.Dir, shell.WaitDelay = directory, time.Minute
	shell.Env = append(os.Environ(), "DATABASE_URL="+address.String(), "CHECKOUT="+checkout, "no_proxy=127.0.0.1",
		"PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"), "NO_COLOR=1", "PSQL_PAGER=cat", "TERM=dumb")
	shown, err := runOnTerminal(t, shell)
	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join(directory, name)) // A missing file has no lines.
		return toPage.Replace(shown[name] + string(text))
	}
	if err != nil {
		t.Errorf("the shell ended with %v: %s\n%s", err, read("waits"), read("relay.log"))
	}
	for _, b := range blocks {
		if failed := strings.Contains(read("failed"), b.name+"\n"); failed != b.fails {
			t.Errorf("%s has failed: %t\n%s%s", b.name, failed, b.commands, read(b.name))
		}
		for _, want := range b.shows {
			if !strings.Contains(read(b.name), want) {
				t.Errorf("%s doesn't show %q:\n%s%s", b.name, want, b.commands, read(b.name))
			}
		}
	}
	if *update && !t.Failed() {
		showOutputs(t, all, read)
	}
}

func blockName(page string, n int) string { return fmt.Sprint(strings.TrimSuffix(page, ".md"), "-", n) }

// pathBlocks returns the blocks of commands in their order.
func pathBlocks(t *testing.T, all map[string]string) (blocks []pasted) {
	for _, p := range path {
		steps := p.steps
		for n, block := range fences.FindAllStringSubmatch(all[root+"/docs/"+p.page], -1) {
			if block[2] != "sh" {
				continue
			}
			b := pasted{name: blockName(p.page, n), commands: block[3]}
			if len(steps) > 0 && strings.Contains(b.commands, steps[0].has) {
				b.step, steps = steps[0], steps[1:]
			}
			blocks = append(blocks, b)
		}
		if len(steps) > 0 {
			t.Fatalf("%s lacks the step with %q", p.page, steps[0].has)
		}
	}
	return blocks
}

// pathPorts translates between the addresses of the pages and free ones.
func pathPorts(t *testing.T, server string) (toTest, toPage *strings.Replacer) {
	there, back := []string{"127.0.0.1:54321", server}, []string{server, "127.0.0.1:54321"}
	for _, port := range []string{"8081", "8082", "8088", "8089", "8090", "8091", "8092"} {
		free := freePort(t)
		there = append(there, `":`+port, `"127.0.0.1`+free, "=:"+port, "=127.0.0.1"+free)
		there = append(there, ":"+port, free, "="+port, "="+free[1:])
		back = append(back, free, ":"+port)
	}
	return strings.NewReplacer(there...), strings.NewReplacer(back...)
}

func freePort(t *testing.T) string {
	t.Helper()
	return strings.TrimPrefix(ports.Free(t), "127.0.0.1")
}

// showOutputs writes each output into the block without a language that follows its commands.
func showOutputs(t *testing.T, all map[string]string, read func(name string) string) {
	for _, p := range path {
		file := root + "/docs/" + p.page
		page := all[file]
		blocks := fences.FindAllStringSubmatchIndex(page, -1)
		for n := len(blocks) - 2; n >= 0; n-- {
			if this, next := blocks[n], blocks[n+1]; page[this[4]:this[5]] == "sh" && page[this[1]:next[6]] == "\n\n```\n" {
				page = page[:next[6]] + read(blockName(p.page, n)) + page[next[7]:]
			}
		}
		if err := os.WriteFile(file, []byte(page), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
