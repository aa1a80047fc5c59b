package docs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

const gettingStarted = root + "/docs/getting-started.md"

// after says what has to be true before the walk goes on from a step that contains a text.
var after = []struct{ step, until string }{
	{"demo receiver", "grep -q 'receiving at' receiver.log"},
	{">> receiver.log", "[ $(grep -c 'receiving at' receiver.log) = 2 ]"},
	{"'order.paid'", "grep -q '\"order.paid\"' receiver.log"},
	{"'order.shipped'", "cdc-relay dlq list | grep -q 'order.shipped .* 3 '"},
}

// TestGettingStarted runs the commands of docs/getting-started.md, one after the other in one shell. With
// -update it shows their outputs in the page.
func TestGettingStarted(t *testing.T) {
	t.Parallel()
	for _, needed := range []string{"bash", "openssl", "psql"} {
		if _, err := exec.LookPath(needed); err != nil {
			t.Fatalf("the page uses %s: %v", needed, err)
		}
	}
	text, err := os.ReadFile(gettingStarted)
	if err != nil {
		t.Fatal(err)
	}
	directory, port := t.TempDir(), freePort(t)
	if err := os.Symlink(program, filepath.Join(directory, "cdc-relay")); err != nil {
		t.Fatal(err)
	}
	var script strings.Builder
	script.WriteString("set -eu\ntrap 'kill $(jobs -p) 2>/dev/null || true' EXIT\n")
	for i, block := range fences.FindAllStringSubmatch(string(text), -1) {
		if block[2] == "sh" {
			fmt.Fprintf(&script, "exec >step%d 2>&1\n%s%s", i, block[3], waits(block[3]))
		}
	}
	d := database.New(t)
	shell := exec.CommandContext(
		t.Context(), "bash", "-c",
		strings.NewReplacer(":8090", port, "demo receiver", "demo receiver --listen 127.0.0.1"+port).Replace(script.String()),
	)
	shell.Dir, shell.WaitDelay = directory, time.Minute
	shell.Env = append(os.Environ(), "DATABASE_URL="+d.URL, "PATH="+directory+":"+os.Getenv("PATH"))
	if !*update { // the server may have a slot with the usual name
		shell.Env = append(shell.Env, "CDC_RELAY_SLOT_NAME="+d.Name, "CDC_RELAY_SLOT_PUBLICATION="+d.Name)
	}
	if err := shell.Run(); err != nil {
		outputs, _ := exec.Command("sh", "-c", "cd "+directory+" && tail -n 20 step* *.log").CombinedOutput()
		t.Fatalf("the walk ended with %v\n%s", err, outputs)
	}
	received, err := os.ReadFile(filepath.Join(directory, "receiver.log"))
	if err != nil {
		t.Fatal(err)
	}
	if got := strings.Count(string(received), " attempt "); got != 4 {
		t.Errorf("the receiver printed %d deliveries, want two events and both again\n%s", got, received)
	}
	if *update {
		show(t, string(text), directory, port)
	}
}

func freePort(t *testing.T) string {
	t.Helper()
	return strings.TrimPrefix(ports.Free(t), "127.0.0.1")
}

// waits lets the shell wait, for 30 seconds at most, for what a step has started.
func waits(step string) (script string) {
	for _, wait := range after {
		if strings.Contains(step, wait.step) {
			script += "for i in $(seq 300); do if " + wait.until + "; then break; fi; sleep 0.1; done\n" + wait.until + "\n"
		}
	}
	return script
}

// show writes the outputs into the page: into the block that follows a step at once, and the receiver's into
// the one that begins as its log does.
func show(t *testing.T, page, directory, port string) {
	t.Helper()
	blocks := fences.FindAllStringSubmatchIndex(page, -1)
	isStep := func(i int) bool { return page[blocks[i][4]:blocks[i][5]] == "sh" }
	for i := len(blocks) - 1; i > 0; i-- {
		begin, end := blocks[i][6], blocks[i][7]
		name, lines := fmt.Sprintf("step%d", i-1), -1
		if strings.HasPrefix(page[begin:end], "receiving at") {
			name, lines = "receiver.log", 2
		} else if !isStep(i-1) || isStep(i) || strings.TrimSpace(page[blocks[i-1][1]:blocks[i][0]]) != "" {
			continue
		}
		output, err := os.ReadFile(filepath.Join(directory, name))
		if err != nil {
			t.Fatal(err)
		}
		// A terminal shows PARKED where a file gets SCHEDULED.
		shown := strings.NewReplacer(port, ":8090", "SCHEDULED", "PARKED   ").Replace(string(output))
		if lines > 0 {
			shown = strings.Join(strings.SplitAfter(shown, "\n")[:lines], "")
		}
		page = page[:begin] + shown + page[end:]
	}
	if err := os.WriteFile(gettingStarted, []byte(page), 0o644); err != nil {
		t.Fatal(err)
	}
}
