package compat

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/kit"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

const (
	secret     = "whsec_c2VjcmV0IG9mIHRoZSBjb3JwdXM="
	adminToken = "the-token-of-the-corpus"
	// failed begins the fact of a step that didn't work. It promises nothing, and the later steps are not played.
	failed = "failed: "
	// patience limits each step.
	patience = 30 * time.Second
)

// program is a build of cdc-relay.
type program struct {
	path   string
	shared *database.Database // for the cases that only send a test event
}

func newProgram(t *testing.T, path string) program {
	t.Helper()
	b := program{path, database.New(t)}
	if p := b.prepare(t, testCase{}, b.shared); p.run(step{Run: "init"}) != nil {
		t.Fatalf("init:\n%s", p.output.String())
	}
	return b
}

// player plays one case.
type player struct {
	t        *testing.T
	program  string
	db       *database.Database
	receiver *kit.Receiver
	places   *strings.Replacer
	env      []string
	config   string
	admin    string // host:port
	inbox    string
	relay    *exec.Cmd
	output   output // of all processes

	query string // of the last URL in a response

	step     string // names the facts of the current step
	facts    []string
	failure  string
	unwarned []string // steps
}

func (b program) play(t *testing.T, c testCase) *player {
	db := b.shared
	if c.Steps != nil {
		db = database.New(t)
	} else {
		c.Steps = []step{{Run: "config check", Warns: c.Warns}, {Run: "destination test main"}}
	}
	p := b.prepare(t, c, db)
	for i, s := range c.Steps {
		p.step = fmt.Sprint(i+1, " ", s.name())
		if err := p.do(s); err != nil {
			p.failure = p.step + ": " + err.Error()
			p.facts = append(p.facts, failed+p.step)
			break
		}
	}
	if p.failure == "" {
		p.facts = append(p.facts, factsOf(p.receiver.Requests(), append(c.Keys, secret))...)
	}
	return p
}

func (b program) prepare(t *testing.T, c testCase, db *database.Database) *player {
	dir := t.TempDir()
	p := &player{
		t: t, program: b.path, db: db, receiver: kit.NewReceiver(t), config: filepath.Join(dir, "cdc-relay.yaml"),
		admin: ports.Free(t), inbox: ports.Free(t),
	}
	p.receiver.RespondWith(answerByPath)
	p.places = strings.NewReplacer("<dir>", dir, "<receiver>", p.receiver.Origin, "<inbox>", p.inbox)
	files := map[string]string{"cdc-relay.yaml": fmt.Sprintf(`database: { url: %q }
slot: { name: %s, publication: %[2]s }
admin: { listen: %q, token: %s }
destinations:
  - name: main
    url: <receiver>%s
    allow_private_networks: true
    %s
%s`, db.URL, db.Name, p.admin, adminToken, cmp.Or(c.Path, "/main"),
		strings.ReplaceAll(cmp.Or(c.Destination, "secrets: [ <secret> ]"), "\n", "\n    "), c.Config)}
	for name, content := range c.Files {
		files[name] = content
	}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(p.fill(content)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p.env = []string{"TZ=UTC"}
	for name, text := range c.Env {
		p.env = append(p.env, name+"="+p.fill(text))
	}
	return p
}

func (p *player) fill(text string) string {
	return p.places.Replace(strings.NewReplacer("<secret>", secret, "<query>", p.query).Replace(text))
}

// note adds a fact about the current step.
func (p *player) note(format string, args ...any) {
	if fact := p.step + ": " + fmt.Sprintf(format, args...); !slices.Contains(p.facts, fact) {
		p.facts = append(p.facts, fact)
	}
}

func (p *player) command(ctx context.Context, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, p.program, append([]string{"--config", p.config}, args...)...)
	command.Env, command.Stderr = p.env, &p.output
	return command
}

// until waits for a condition that depends on the relay.
func (p *player) until(condition func() bool) error {
	if !await.Poll(patience, condition) {
		return fmt.Errorf("not within %s", patience)
	}
	return nil
}

type output struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (o *output) Write(text []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(text)
}

// String returns the end of the output.
func (o *output) String() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return string(o.text.Bytes()[max(0, o.text.Len()-2000):])
}
