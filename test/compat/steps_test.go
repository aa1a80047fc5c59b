package compat

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/sql"
)

// step has one action, and its options.
type step struct {
	Run     string // a command, split at spaces; <soon> is a time one minute ahead
	Text    string // a command like Run, whose text in a pipe is recorded
	API     string // a method and a path below /api/v1
	Webhook string // a partner of the inbox
	SQL     string
	Query   string // of texts, each of which is a fact
	Await   string // a condition in SQL
	Schema  int    // creates the relay's tables as the release with that version of the schema did
	Start   bool   // runs the relay until the case ends
	Names   string // flags, variables or metrics: each is a fact

	Only    string // a regular expression for the parts of a Text that count
	Body    string
	Headers map[string]string
	Refused bool // the exit code or the status is a fact, even if it is that of an error
	Warns   bool // required of the current program only
}

func (s step) name() string {
	if s.Start {
		return "start"
	}
	name := cmp.Or(s.Run, s.Text, s.API, s.Webhook, s.Names, "sql")
	name, _, _ = strings.Cut(name, " --")
	name, _, _ = strings.Cut(name, "?")
	return name
}

func (p *player) do(s step) error {
	switch {
	case s.Run != "":
		return p.run(s)
	case s.Text != "":
		return p.text(s)
	case s.API != "":
		method, path, _ := strings.Cut(s.API, " ")
		s.Headers = map[string]string{"Authorization": "Bearer " + adminToken}
		return p.request(s, method, "http://"+p.admin+"/api/v1"+path)
	case s.Webhook != "":
		return p.request(s, "POST", "http://"+p.inbox+"/webhooks/"+s.Webhook)
	case s.Query != "":
		rows, _ := p.db.Conn.Query(p.t.Context(), s.Query)
		texts, err := pgx.CollectRows(rows, pgx.RowTo[string])
		for _, text := range texts {
			p.note("%s", text)
		}
		return err
	case s.Await != "":
		return p.until(func() (holds bool) {
			return p.db.Conn.QueryRow(p.t.Context(), "SELECT "+s.Await).Scan(&holds) == nil && holds
		})
	case s.Start:
		return p.start()
	case s.Names != "":
		return p.names(s.Names)
	case s.Schema != 0:
		s.SQL = fmt.Sprintf("CREATE SCHEMA cdc_relay; CREATE TABLE cdc_relay.schema_version AS SELECT %d AS version;\n%s",
			s.Schema, strings.Join(sql.Migrations("cdc_relay")[:s.Schema], "\n"))
	}
	_, err := p.db.Conn.Exec(p.t.Context(), p.fill(s.SQL))
	return err
}

func withSoon(text string) string {
	return strings.ReplaceAll(text, "<soon>", time.Now().Add(time.Minute).UTC().Format(time.RFC3339))
}

func (p *player) run(s step) error {
	ctx, cancel := context.WithTimeout(p.t.Context(), patience)
	defer cancel()
	var stderr strings.Builder
	command := p.command(ctx, append([]string{"--output", "json"}, strings.Fields(withSoon(p.fill(s.Run)))...)...)
	command.Stderr = io.MultiWriter(&stderr, &p.output)
	stdout, err := command.Output()
	if err != nil && !s.Refused {
		return err
	}
	p.note("exit code %d", command.ProcessState.ExitCode())
	p.noteJSON(stdout)
	if s.Warns && !strings.Contains(string(stdout)+stderr.String(), "warning") {
		p.unwarned = append(p.unwarned, p.step)
	}
	return nil
}

func (p *player) send(s step, method, url string) (response *http.Response, body []byte, err error) {
	request, err := http.NewRequest(method, withSoon(url), strings.NewReader(withSoon(p.fill(s.Body))))
	if err != nil {
		return nil, nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	for name, text := range s.Headers {
		request.Header.Set(name, text)
	}
	if response, err = (&http.Client{Timeout: patience}).Do(request); err != nil {
		return nil, nil, err
	}
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	return response, body, err
}

func (p *player) request(s step, method, url string) error {
	response, body, err := p.send(s, method, url)
	if err != nil {
		return err
	}
	if response.StatusCode >= 400 && !s.Refused {
		return fmt.Errorf("status %d: %s", response.StatusCode, body)
	}
	p.note("status %d", response.StatusCode)
	p.noteJSON(body)
	if s.Warns && response.Header.Get("Cdc-Relay-Warning") == "" {
		p.unwarned = append(p.unwarned, p.step)
	}
	return nil
}

func (p *player) start() error {
	p.relay = p.command(p.t.Context(), "run")
	if err := p.relay.Start(); err != nil {
		return err
	}
	p.t.Cleanup(func() { _ = p.relay.Wait() }) // the end of the test's context kills it
	return p.until(func() bool {
		response, _, err := p.send(step{}, "GET", "http://"+p.admin+"/readyz")
		return err == nil && response.StatusCode == http.StatusOK
	})
}

// stable are the members of JSON objects whose values are facts. Of the others, only the type is.
var stable = []string{
	"name", "destination", "state", "status", "outcome", "kind", "tenant", "event_type", "event_types", "partner",
	"total", "count", "discarded", "replayed", "delivered", "destinations", "partners",
}

func (p *player) noteJSON(text []byte) {
	var document any
	if json.Unmarshal(text, &document) != nil {
		return
	}
	if list, is := document.([]any); is {
		p.note("%d entries", len(list))
	}
	p.noteValue("", document)
}

func (p *player) noteValue(path string, value any) {
	switch v := value.(type) {
	case nil:
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			p.noteValue(path+"."+name, v[name])
		}
	case []any:
		for _, item := range v {
			p.noteValue(path+"[]", item)
		}
	default:
		if path == ".url" {
			_, p.query, _ = strings.Cut(fmt.Sprint(v), "?")
		}
		name := strings.TrimSuffix(path[strings.LastIndex(path, ".")+1:], "[]")
		if text := fmt.Sprintf("%#v", v); slices.Contains(stable, name) && !strings.Contains(text, p.db.Name) {
			p.note("%s is %s", path, scrub(text))
		} else {
			p.note("%s is a %T", path, v)
		}
	}
}

var (
	subcommand = regexp.MustCompile(`(?m)^  ([a-z]+) +[A-Z]`)
	flagName   = regexp.MustCompile(`(?m)(?:^ +(?:-\w, )?|\(also )(--[a-z-]+)`)
	aliasList  = regexp.MustCompile(`\nAliases:\n +(.*)`)
	variable   = regexp.MustCompile(`(CDC_RELAY_\w+)`)
	metric     = regexp.MustCompile(`# TYPE (cdc_relay_.*)`)
)

func (p *player) names(kind string) (err error) {
	var text []byte
	pattern := variable
	switch kind {
	case "flags":
		return p.flags()
	case "variables":
		text, err = p.command(p.t.Context(), "help", "config").Output()
	case "metrics":
		authorized := step{Headers: map[string]string{"Authorization": "Bearer " + adminToken}}
		_, text, err = p.send(authorized, "GET", "http://"+p.admin+"/metrics")
		pattern = metric
	}
	for _, found := range pattern.FindAllSubmatch(text, -1) {
		p.note("%s", found[1])
	}
	return err
}

// flags notes the flags of a command and of those below it.
func (p *player) flags(command ...string) error {
	help, err := p.command(p.t.Context(), append(command, "--help")...).Output()
	own, _, _ := strings.Cut(string(help), "Global Flags:")
	var flags []string
	for _, found := range flagName.FindAllStringSubmatch(own[strings.LastIndex(own, "\nFlags:")+1:], -1) {
		flags = append(flags, found[1])
	}
	// The help hides two former names: replay --missing, and dlq replay.
	if slices.Equal(command, []string{"replay"}) &&
		p.command(p.t.Context(), "replay", "--missing", "--help").Run() == nil {
		flags = append(flags, "--missing")
	}
	for _, flag := range flags {
		p.note("%s", strings.Join(append(slices.Clip(command), flag), " "))
		if found := aliasList.FindStringSubmatch(own); found != nil {
			for _, alias := range strings.Split(found[1], ", ")[1:] {
				p.note("%s", strings.Join(slices.Concat(command[:len(command)-1], []string{alias, flag}), " "))
			}
		}
	}
	_, listed, _ := strings.Cut(own, "[command]\n")
	if slices.Equal(command, []string{"dlq"}) && !strings.Contains(listed, "\n  replay ") {
		listed += "\n  replay Hidden"
	}
	for _, found := range subcommand.FindAllStringSubmatch(listed, -1) {
		if err == nil && found[1] != "completion" {
			err = p.flags(append(slices.Clip(command), found[1])...)
		}
	}
	return err
}
