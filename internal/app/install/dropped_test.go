package install_test

import (
	"bytes"
	"regexp"
	"testing"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/app/service"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// lineWriter passes on the log lines that contain a text.
type lineWriter struct {
	text  string
	lines chan string
}

func (w lineWriter) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(w.text)) {
		w.lines <- string(line)
	}
	return len(line), nil
}

func TestRunReportsDroppedTables(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newSite(t, database.New(t),
		`inbox: { listen: "127.0.0.1:0", partners: [ { name: hub, preset: github, secrets: [ x ] } ] }`)
	for _, c := range []struct{ before, want string }{
		{`SELECT 'the first start'`, `^$`},
		{`DROP TABLE webhook_inbox`, `"error".*webhook_inbox`},
		{`DROP TABLE cdc_relay.entity_states`, `"error".*entity_states`},
		{`DROP TABLE webhook_inbox, cdc_relay.entity_states`, `"warn".*webhook_inbox.*entity_states`},
		{`DROP SCHEMA cdc_relay CASCADE`, `"error".*cdc_relay\.\*`},
		{`SELECT 'a restart'`, `^$`},
	} {
		s.Exec(t, c.before)
		log := lineWriter{"tables are missing", make(chan string, 10)}
		if err := service.RunUntilDrained(t.Context(), service.Options{Config: s.cfg, Log: zerolog.New(log)}, 0); err != nil {
			t.Fatalf("%s: %v", c.before, err)
		}
		logged := ""
		if len(log.lines) > 0 {
			logged = <-log.lines
		}
		if !regexp.MustCompile(c.want).MatchString(logged) {
			t.Errorf("%s: logged %q, want %s", c.before, logged, c.want)
		}
	}
}
