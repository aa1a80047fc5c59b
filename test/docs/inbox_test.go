package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// inboxPrelude defines expect, which waits for the result of a query, and stops the guide's processes at the end.
const inboxPrelude = `set -eu
trap 'kill $(jobs -p) 2>/dev/null || true; wait' EXIT
retry() { for i in $(seq 600); do if "$@"; then return; fi; sleep 0.1; done; echo "never true: $*"; exit 1; }
returns() { [ "$(psql "$DATABASE_URL" -XAtc "$1")" = "$2" ]; }
expect() { retry returns "$@"; }
`

const expectInboxResult = `expect "SELECT string_agg(status || ' ' || outcome, ',' ORDER BY seq) FROM webhook_inbox" \
	'PROCESSED APPLIED,PROCESSED APPLIED,PROCESSED APPLIED,PROCESSED REJECTED'
returns 'SELECT * FROM payments, pull_requests' 'pi_1|2000|7|Fix a typo|closed'
`

// afterInboxStep has the commands that follow a step of the guide that ends with a text.
var afterInboxStep = map[string]string{
	"cdc-relay run &\n": "retry curl -so /dev/null http://127.0.0.1:8081\n" +
		"retry curl -so /dev/null http://127.0.0.1:8082\n",
	"main\"}'\n":        expectInboxResult,
	"inbox show d1\n":   `psql "$DATABASE_URL" -Xc 'TRUNCATE payments, pull_requests'` + "\n",
	"-since 2h\n":       "returns 'SELECT sum(replay_count) FROM webhook_inbox' 0\n",
	"-since 2h --yes\n": expectInboxResult,
}

// TestInboxGuide runs the config, SQL and commands of docs/inbox.md in one shell. Before the replay, it empties the
// tables of the handlers.
func TestInboxGuide(t *testing.T) {
	t.Parallel()
	checkout, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	all := pages(t)
	script, checks := inboxPrelude, 0
	for _, block := range fences.FindAllStringSubmatch(all[root+"/docs/inbox.md"], -1) {
		switch code := block[3]; block[2] {
		case "yaml":
			script += "cat >cdc-relay.yaml <<'END'\n" + code + "END\n"
		case "sql":
			script += "psql \"$DATABASE_URL\" -Xv ON_ERROR_STOP=1 <<'EOF'\n" + code + "EOF\n"
		case "sh":
			script += code
			for end, check := range afterInboxStep {
				if strings.HasSuffix(code, end) {
					script, checks = script+check, checks+1
				}
			}
		}
	}
	if checks != len(afterInboxStep) {
		t.Fatalf("the guide has %d of the %d expected steps", checks, len(afterInboxStep))
	}
	directory, inboxPort, handlerPort := t.TempDir(), freePort(t), freePort(t)
	ports := strings.NewReplacer(`":8081"`, `"127.0.0.1`+inboxPort+`"`, ":8081", inboxPort, ":8082", handlerPort)
	shell := exec.CommandContext(t.Context(), "bash", "-c", ports.Replace(script))
	shell.Dir, shell.WaitDelay = directory, time.Minute
	shell.Env = append(os.Environ(), "DATABASE_URL="+database.New(t).URL, "CHECKOUT="+checkout,
		"LISTEN=127.0.0.1"+handlerPort, "no_proxy=127.0.0.1", "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"))
	out, err := shell.CombinedOutput()
	t.Logf("the guide printed:\n%s", out)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"not a pull request event", "3 would be replayed", "3 replayed"} {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q", want)
		}
	}
}
