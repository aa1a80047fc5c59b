package provision_test

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/test/database/installed"
)

func TestMigrationFromEveryVersion(t *testing.T) {
	t.Parallel()
	i := installed.New(t)
	i.Options.Use.Relay = false
	if err := provision.CheckInbox(t.Context(), i.Pool, i.Options); err != nil {
		t.Error(err)
	}
	if err := provision.CheckServer(t.Context(), i.Pool, i.Options); err != nil {
		t.Error(err)
	}
	for _, f := range provision.Doctor(t.Context(), i.Pool, i.Options) {
		if f.Check == "slot" || f.Check == "publication" || !f.OK {
			t.Errorf("of an inbox alone doctor finds %+v", f)
		}
	}
	i.Exec(t, `DROP TABLE cdc_relay.schema_version`)
	if err := provision.CheckInbox(t.Context(), i.Pool, i.Options); err == nil {
		t.Error("the tables have no version: no error")
	}
	if version, err := provision.TablesVersion(t.Context(), i.Pool, installed.Schema); err != nil || version != 0 {
		t.Errorf("their version is %d, %v", version, err)
	}
}
