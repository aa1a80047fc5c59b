package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds/all"
	"github.com/cdc-relay/cdc-relay/internal/config"
	_ "github.com/cdc-relay/cdc-relay/internal/postgres/iam/clouds"
)

var variable = regexp.MustCompile(`\$\{([A-Z0-9_]+)\}`)

// TestConfigurationsAreValid loads every YAML example. An example may leave out the database and the
// destinations.
func TestConfigurationsAreValid(t *testing.T) {
	checked := 0
	for path, page := range pages(t) {
		if strings.Contains(path, "/deploy/") {
			continue
		}
		for _, block := range fences.FindAllStringSubmatch(page, -1) {
			if block[2] != "yaml" {
				continue
			}
			checked++
			if err := load(t, block[1], block[3]); err != nil {
				t.Errorf("%s: %v\n%s", path, err, block[3])
			}
		}
	}
	if checked < 30 {
		t.Errorf("only %d configurations were found", checked)
	}
}

// load reads an example, which is indented where it is a part of a list.
func load(t *testing.T, indent, example string) error {
	t.Helper()
	example = strings.ReplaceAll("\n"+example, "\n"+indent, "\n")
	for key, value := range map[string]string{
		"database":     `{ url: "postgres://relay@db/shop" }`,
		"destinations": `[ { name: any, url: "https://receiver.example.com", secrets: [ any ] } ]`,
	} {
		if !strings.Contains(example, "\n"+key+":") {
			example += "\n" + key + ": " + value + "\n"
		}
	}
	for _, found := range variable.FindAllStringSubmatch(example, -1) {
		value := "whsec_c2VjcmV0IG9mIHRoZSBkb2N1bWVudGF0aW9u"
		switch found[1] {
		case "DATABASE_URL":
			value = "postgres://relay@db/shop"
		case "BILLING_URL", "ALERT_URL":
			value = "https://billing.example.com/hooks"
		case "DESTINATIONS_KEY":
			value = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="
		}
		if strings.HasSuffix(found[1], "_TOKEN") {
			value += found[1] // Admin tokens must differ.
		}
		t.Setenv(found[1], value)
	}
	file := filepath.Join(t.TempDir(), "cdc-relay.yaml")
	if err := os.WriteFile(file, []byte(example), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := config.Load(file, false)
	return err
}
