package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
)

const order = "5f0c7c1e-3f3b-4a55-9d0a-6f1f4b7f0017"

// The programs around the guide's functions. Each pays an order and prints the event's id.
const (
	goProgram = `package main

import (
	"context"
	"fmt"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

func main() {
	db, err := pgxpool.New(context.Background(), os.Getenv("DATABASE_URL"))
	if err != nil {
		panic(err)
	}
	event, err := Pay(context.Background(), db, "` + order + `")
	if err != nil {
		panic(err)
	}
	fmt.Println(event)
}
`
	pythonProgram = `
import os, psycopg
print(pay(psycopg.connect(os.environ["DATABASE_URL"]), "` + order + `"))
`
)

// TestWriteEvents runs the code of docs/write-events.md.
func TestWriteEvents(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(root + "/docs/write-events.md")
	if err != nil {
		t.Fatal(err)
	}
	code := make(map[string][]string)
	for _, block := range fences.FindAllStringSubmatch(string(text), -1) {
		code[block[2]] = append(code[block[2]], block[3])
	}
	dir := t.TempDir()
	for name, content := range map[string]string{
		"cdc-relay.yaml": code["yaml"][0],
		"pay.go":         goProgram + code["go"][0],
		"pay.py":         code["python"][0] + pythonProgram,
		"orders.js":      code["js"][0],
		"orders.test.js": code["js"][1],
		"package.json":   `{"type": "module", "dependencies": {"pg": "^8.11.0"}}`,
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	migrated := func(t *testing.T) *database.Database {
		d := database.New(t)
		d.Exec(t, strings.Join(code["sql"], ""))
		return d
	}
	t.Run("the table is that of init", func(t *testing.T) {
		t.Parallel()
		const columns = `SELECT string_agg(concat_ws(' ', column_name, data_type, character_maximum_length, is_nullable,
			column_default), ', ' ORDER BY ordinal_position) FROM information_schema.columns WHERE table_name = 'outbox_events'`
		d := migrated(t)
		guide := database.One[string](t, d, columns)
		d.Exec(t, `DROP TABLE outbox_events`)
		execute(t, dir, d.URL, "env", "BILLING_URL=http://127.0.0.1:1/", "WEBHOOK_SECRET=a secret of the test",
			program, "init")
		if created := database.One[string](t, d, columns); created != guide {
			t.Errorf("the guide has %s\ninit creates %s", guide, created)
		}
	})
	for name, command := range map[string][]string{
		"Go":     {"go", "run", filepath.Join(dir, "pay.go")},
		"Python": {"/usr/bin/python3", filepath.Join(dir, "pay.py")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := migrated(t)
			d.Exec(t, `INSERT INTO orders (id, total) VALUES ('`+order+`', 12.50)`)
			id := strings.TrimSpace(execute(t, ".", d.URL, command...))
			got := database.One[string](t, d, `SELECT concat_ws(' ', aggregate_id, event_type, payload, paid)
				FROM outbox_events e, orders WHERE e.id = $1`, id)
			if want := order + ` order.paid {"order": "` + order + `", "total": "12.50"} t`; got != want {
				t.Errorf("the sample wrote %s, want %s", got, want)
			}
		})
	}
	execute(t, dir, "", "npm", "install", "--no-audit", "--no-fund", "--loglevel=error")
	for _, name := range []string{"Node.js", "Node.js in a second database"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := migrated(t)
			for range 2 {
				out := execute(t, dir, d.URL, "node", "--test", "--test-reporter=tap", "orders.test.js")
				if !strings.Contains(out, "# pass 1") {
					t.Errorf("the sample's test did not pass:\n%s", out)
				}
			}
		})
	}
}

// execute runs a command with cdc-relay in its PATH, and returns its output.
func execute(t *testing.T, dir, databaseURL string, command ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "DATABASE_URL="+databaseURL, "PATH="+filepath.Dir(program)+":"+os.Getenv("PATH"))
	var problems strings.Builder
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", command, err, out, &problems)
	}
	return string(out)
}
