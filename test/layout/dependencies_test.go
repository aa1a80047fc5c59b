package layout

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

func TestProgramLinksNoModuleOfTests(t *testing.T) {
	t.Parallel()
	packages, err := exec.Command("go", "list", "-deps", module+"cmd/cdc-relay").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	ofTests := regexp.MustCompile(`.*(dockertest|/docker/|/moby/|chromedp|toxiproxy|nats-server|kfake|cdc-relay/test/).*`)
	if linked := ofTests.FindAll(packages, -1); len(linked) > 0 {
		t.Errorf("the program links %s", linked)
	}
}

var ofClouds = regexp.MustCompile(`.*(aws-sdk-go|azure-sdk-for-go|/AzureAD/|cloud\.google\.com|franz-go).*`)

// The demo must build quickly, and programs that import package inbox must not grow.
func TestDemoAndInboxLinkNoCloudSDK(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"-tags", "demo", module + "cmd/cdc-relay"}, {module + "inbox"}} {
		packages, err := exec.Command("go", append([]string{"list", "-deps"}, args...)...).Output()
		if err != nil {
			t.Fatalf("go list %v: %v", args, err)
		}
		if linked := ofClouds.FindAll(packages, -1); len(linked) > 0 {
			t.Errorf("%v links %s", args, linked)
		}
	}
}

// The layers would allow most of these imports, also through other packages.
func TestPackagesLinkNothingOfOtherParts(t *testing.T) {
	t.Parallel()
	for name, foreign := range map[string]string{
		"checkpoint":         module + "(inbox|internal/reconcile)",
		"dispatcher/webhook": `jackc/pgx|/cel-go/`,
		"inbox":              module + "dispatcher",
	} {
		packages, err := exec.Command("go", "list", "-deps", module+name).Output()
		if err != nil {
			t.Fatalf("go list %s: %v", name, err)
		}
		if linked := regexp.MustCompile(`.*(`+foreign+`).*`).FindAll(packages, -1); len(linked) > 0 {
			t.Errorf("%s links %s", name, linked)
		}
	}
}

// Each test program is linked anew after a change, and these libraries take longer to link than most tests to run.
func TestTestsLinkOnlyTheLargeLibrariesThatTheyUse(t *testing.T) {
	t.Parallel()
	users := map[*regexp.Regexp]string{
		ofClouds: `cmd/cdc-relay|dispatcher/broker/.*|internal/(app/serverless|config(/reference)?|lib/cloud)|` +
			`internal/postgres/iam/clouds|test/(brokers|chaos|docs|e2e/queues)`,
		regexp.MustCompile(`/nats-server/`): `dispatcher/broker/(nats|kinds/all)|test/(brokers|chaos|e2e/queues)`,
		regexp.MustCompile(`/chromedp/`):    `test/e2e/(alerts|guides|pages|repairs)`,
	}
	out, err := exec.Command("go", "list", "-test", "-f", `{{.ImportPath}} {{.Deps}}`, module+"...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		path, linked, _ := strings.Cut(line, " ")
		name, isProgram := strings.CutSuffix(strings.TrimPrefix(path, module), ".test")
		for library, allowed := range users {
			if isProgram && library.MatchString(linked) && !regexp.MustCompile(`^(`+allowed+`)$`).MatchString(name) {
				t.Errorf("the tests of %s link %s", name, library)
			}
		}
	}
}
