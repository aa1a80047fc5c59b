package e2e

import (
	"strings"
	"testing"
)

func TestReplayPreviewWithoutDeliveryLogHasNoCount(t *testing.T) {
	t.Parallel()
	b := setup(t, "delivery_log: { enabled: false }\n")
	b.mustRun(t, "init")
	b.mustRun(t, "checkpoint", "save", "held", "--hold")
	b.Exec(t, someRows, 3)
	for flags, want := range map[string]string{
		"--dry-run": "an unknown number would be sent again", "--dry-run --output json": `"uncounted"`,
	} {
		code, stdout, stderr := b.run(t, strings.Fields("replay --from-checkpoint held "+flags)...)
		if code != 0 || !strings.Contains(stdout, want) {
			t.Errorf("%s: exit code %d, want 0 and %s: %s%s", flags, code, want, stdout, stderr)
		}
	}
}
