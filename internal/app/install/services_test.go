package install_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/app/doctor"
	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/internal/postgres/temppostgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

const (
	servicesPage = "../../../docs/postgres.md"
	withInbox    = `inbox: { listen: "127.0.0.1:0", partners: [ { name: hub, preset: github, secrets: [ x ] } ] }`
)

// hosted is a running stand-in. Its site's connection is that of a superuser, which the service's users don't have.
type hosted struct {
	*site
	standIn
	server *temppostgres.Server
}

func startStandIn(t *testing.T, service standIn) *hosted {
	t.Helper()
	settings := map[string]string{"shared_buffers": "16MB"}
	maps.Copy(settings, service.settings)
	if service.switchOn != "" {
		settings["wal_level"] = "replica"
	}
	server, err := temppostgres.StartLocal(t.Context(),
		temppostgres.Options{BinDir: os.Getenv("CDC_RELAY_TEST_BIN_DIR"), Settings: settings, CopyOf: service.copyOf})
	must(t, err)
	t.Cleanup(func() { must(t, server.Stop()) })
	conn, err := pgx.Connect(t.Context(), server.URL)
	must(t, err)
	d := &database.Database{Name: "cdc_relay", Conn: conn}
	d.Exec(t, `CREATE DATABASE shop`)
	must(t, conn.Close(t.Context()))
	h := &hosted{standIn: service, server: server}
	d.URL = h.urlOf("postgres")
	d.Reconnect(t)
	d.Exec(t, service.setUp)
	h.site = newSite(t, d, withInbox)
	h.logIn(t, "admin")
	return h
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (h *hosted) urlOf(role string) string {
	return fmt.Sprintf("postgres://%s@127.0.0.1:%d/shop?sslmode=disable", role, h.server.Port())
}

// logIn makes the commands connect as a role.
func (h *hosted) logIn(t *testing.T, role string) {
	if h.cfg.Database.URL = h.urlOf(role); h.proxied {
		h.cfg.Database.URL = database.Proxied(t, h.cfg.Database.URL)
	}
}

// followDocs takes the steps of the service's section.
func (h *hosted) followDocs(t *testing.T) {
	t.Helper()
	statements := database.Documented(t, servicesPage, h.section, "sql")
	if h.file != "" {
		if file, err := os.ReadFile("../../../sql/services/" + h.file); !strings.HasSuffix(string(file), statements) {
			t.Errorf("%s differs from the documentation: %v", h.file, err)
		}
	}
	if h.grantsAttributes {
		h.Exec(t, `ALTER ROLE admin SUPERUSER`)
	}
	h.Exec(t, `SET ROLE admin`)
	for statement := range strings.Lines(statements) {
		h.Exec(t, statement)
	}
	h.Exec(t, `RESET ROLE;`+h.afterRoles)
	if h.grantsAttributes {
		h.Exec(t, `ALTER ROLE admin NOSUPERUSER`)
	}
	h.applyCluster(t, database.Documented(t, servicesPage, h.section, "yml"))
	if h.switchOn != "" && h.name != "" { // The service's switch does this.
		h.Exec(t, `ALTER SYSTEM SET wal_level = logical`)
	}
	must(t, h.server.Halt(t.Context(), "fast"))
	must(t, h.server.StartAgain(t.Context()))
	h.Reconnect(t)
}

// applyCluster does the work of CloudNativePG's operator for the roles and parameters of a Cluster.
func (h *hosted) applyCluster(t *testing.T, manifest string) {
	t.Helper()
	type role struct {
		Name               string
		Login, Replication bool
	}
	var cluster struct {
		Spec struct {
			Managed    struct{ Roles []role }
			Postgresql struct{ Parameters map[string]string }
		}
	}
	must(t, yaml.Unmarshal([]byte(manifest), &cluster))
	no := map[bool]string{false: "NO"}
	for _, r := range cluster.Spec.Managed.Roles {
		command := "CREATE ROLE " + r.Name
		if r.Name == "app" {
			command = "ALTER ROLE admin"
		}
		h.Exec(t, fmt.Sprintf("%s %sLOGIN %sREPLICATION", command, no[r.Login], no[r.Replication]))
	}
	for name, value := range cluster.Spec.Postgresql.Parameters {
		h.Exec(t, fmt.Sprintf("ALTER SYSTEM SET %s = '%s'", name, value))
	}
}

// examine returns doctor's findings by their check.
func (s *site) examine(t *testing.T) map[string]provision.Finding {
	t.Helper()
	findings, err := doctor.Examine(t.Context(), s.cfg, "test")
	must(t, err)
	byCheck := make(map[string]provision.Finding)
	for _, f := range findings {
		byCheck[f.Check] = f
	}
	return byCheck
}

func TestDocumentedSetUpWorksOnEachService(t *testing.T) {
	long.Test(t)
	t.Parallel()
	empty, err := temppostgres.StartLocal(t.Context(), temppostgres.Options{BinDir: os.Getenv("CDC_RELAY_TEST_BIN_DIR")})
	must(t, err)
	t.Cleanup(func() { must(t, empty.Stop()) })
	must(t, empty.Halt(t.Context(), "fast"))
	for _, service := range standIns {
		service.copyOf = empty
		t.Run(service.section+" "+service.name, func(t *testing.T) {
			t.Parallel()
			h := startStandIn(t, service)
			found := h.examine(t)
			named, recognized := found["service"]
			if recognized != (h.name != "") || !strings.HasPrefix(named.Detail, h.name) {
				t.Errorf("doctor names the service %q", named.Detail)
			}
			if f := found["server"]; f.OK != (h.switchOn == "") || !strings.Contains(f.Try, h.switchOn) {
				t.Errorf("before the set-up, doctor finds %+v", f)
			}

			h.followDocs(t)
			_, err := install.Init(t.Context(), h.cfg, "cdc_relay", nil)
			must(t, err)
			h.logIn(t, "cdc_relay")
			for check, f := range h.examine(t) {
				wantFix := map[string]string{"WAL for the slot": h.limitFix, "processes": "cdc-relay run"}[check]
				if !f.OK || (f.Try == "") != (wantFix == "") || !strings.Contains(f.Try, wantFix) {
					t.Errorf("doctor finds %+v", f)
				}
			}
			h.insert(t, "1")
			h.delivers(t, "1")

			h.insert(t, "2")
			await.For(t, "the slot is dropped", func() bool {
				_, err := h.Conn.Exec(t.Context(), `SELECT pg_drop_replication_slot('cdc_relay')`)
				return err == nil
			})
			h.insert(t, "3")
			h.delivers(t, "2", "3")

			risks, err := doctor.BeforeUpgrade(t.Context(), h.cfg)
			must(t, err)
			if warned := slices.ContainsFunc(risks, func(f provision.Finding) bool {
				return strings.Contains(f.Detail, "blue/green") && strings.Contains(f.Try, "('cdc_relay')")
			}); warned != strings.HasPrefix(h.name, "Amazon") {
				t.Errorf("doctor --before-upgrade wants the slot dropped for a blue/green switchover: %t", warned)
			}
		})
	}
}
