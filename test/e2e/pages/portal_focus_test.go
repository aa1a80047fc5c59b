package pages

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func TestPortalKeepsTheFocusOnAButtonWhoseLabelChanges(t *testing.T) {
	long.Test(t)
	t.Parallel()
	u := browser.OpenPortal(t)
	u.Tap("Add endpoint")
	u.InFrame(fmt.Sprintf(`document.querySelector('[name=url]').value = %q`, u.Env.Receiver.URL))
	u.Tap("Add", "Done")
	u.Await("the dialogs to close", `!document.querySelector('dialog')`)
	u.Await("the focus on Pause", `document.getElementById('pause').focus() ?? document.activeElement.id === 'pause'`)
	u.Tap("Pause")
	u.Await("the focus on Resume", `document.activeElement.textContent === 'Resume'`)
}
