package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestG9RevokingATokenAlwaysWorks(t *testing.T) {
	t.Parallel()
	dir, address := t.TempDir(), ports.Free(t)
	var entries string
	for _, name := range []string{"deleted", "emptied", "rotated", "unlisted"} {
		writeFile(t, filepath.Join(dir, name), name)
		entries += fmt.Sprintf("    - { name: %s, role: read, token_file: %s/%[1]s }\n", name, dir)
	}
	a := &adminTestbed{testbed: setup(t, "admin:\n  listen: "+address+"\n  tokens:\n"+entries), url: "http://" + address}
	relay := a.startAndDeliver(t, 1)
	// Wrong tokens are answered slowly, so the test waits for the log and then asks once.
	want := func(status int, tokens ...string) {
		t.Helper()
		for _, token := range tokens {
			if got, _ := a.call(t, "GET", "/metrics", token, ""); got != status {
				t.Errorf("the token %q gets %d, want %d", token, got, status)
			}
		}
	}
	reload := func(logged string) {
		t.Helper()
		before := strings.Count(relay.log.String(), logged)
		relay.cmd.Process.Signal(syscall.SIGHUP)
		await.For(t, logged, func() bool { return strings.Count(relay.log.String(), logged) > before })
	}
	if code, _ := a.call(t, "GET", "/debug/pprof/", "rotated", ""); code != 403 {
		t.Errorf("a reader gets %d for a profile", code)
	}

	if err := os.Remove(filepath.Join(dir, "deleted")); err != nil {
		t.Fatal(err)
	}
	relay.awaitLog(t, "changed secrets are invalid")
	await.Within(t, 10*time.Second, "the revocation without a signal", func() bool {
		code, _ := a.call(t, "GET", "/metrics", "deleted", "")
		return code == 401
	})
	writeFile(t, filepath.Join(dir, "emptied"), "")
	writeFile(t, filepath.Join(dir, "rotated"), "fresh")
	a.replaceConfig(t, "    - { name: unlisted", "#")
	reload("reloaded config is invalid")
	want(401, "emptied", "rotated", "unlisted")
	want(200, "fresh")

	a.replaceConfig(t, "  tokens:\n"+entries[:strings.Index(entries, "    - { name: unlisted")], "")
	reload("config reloaded")
	want(401, "fresh", "")
	relay.awaitLog(t, `"actor":"rotated (token, 127.0.0.1)","role":"read","needed":"admin"`)
}
