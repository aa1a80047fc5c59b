package pages

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestG9RevokingATokenAlwaysWorks(t *testing.T) {
	t.Parallel()
	dir, address := t.TempDir(), ports.Free(t)
	var entries string
	for _, name := range []string{"deleted", "emptied", "rotated", "unlisted"} {
		WriteFile(t, filepath.Join(dir, name), name)
		entries += fmt.Sprintf("    - { name: %s, role: read, token_file: %s/%[1]s }\n", name, dir)
	}
	a := &AdminTestbed{Testbed: Setup(t, "admin:\n  listen: "+address+"\n  tokens:\n"+entries), Site: "http://" + address}
	relay := a.StartAndDeliver(t, 1)
	// Wrong tokens are answered slowly, so the test waits for the log and then asks once.
	want := func(status int, tokens ...string) {
		t.Helper()
		for _, token := range tokens {
			if got, _ := a.Call(t, "GET", "/metrics", token, ""); got != status {
				t.Errorf("the token %q gets %d, want %d", token, got, status)
			}
		}
	}
	reload := func(logged string) {
		t.Helper()
		before := strings.Count(relay.Log.String(), logged)
		relay.Cmd.Process.Signal(syscall.SIGHUP)
		await.For(t, logged, func() bool { return strings.Count(relay.Log.String(), logged) > before })
	}
	if code, _ := a.Call(t, "GET", "/debug/pprof/", "rotated", ""); code != 403 {
		t.Errorf("a reader gets %d for a profile", code)
	}

	if err := os.Remove(filepath.Join(dir, "deleted")); err != nil {
		t.Fatal(err)
	}
	relay.AwaitLog(t, "changed secrets are invalid")
	await.Within(t, 10*time.Second, "the revocation without a signal", func() bool {
		code, _ := a.Call(t, "GET", "/metrics", "deleted", "")
		return code == 401
	})
	WriteFile(t, filepath.Join(dir, "emptied"), "")
	WriteFile(t, filepath.Join(dir, "rotated"), "fresh")
	a.ReplaceConfig(t, "    - { name: unlisted", "#")
	reload("reloaded config is invalid")
	want(401, "emptied", "rotated", "unlisted")
	want(200, "fresh")

	a.ReplaceConfig(t, "  tokens:\n"+entries[:strings.Index(entries, "    - { name: unlisted")], "")
	reload("config reloaded")
	want(401, "fresh", "")
	relay.AwaitLog(t, `"actor":"rotated (token, 127.0.0.1)","role":"read","needed":"admin"`)
}
