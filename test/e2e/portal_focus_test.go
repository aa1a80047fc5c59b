package e2e

import (
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/long"
)

func TestPortalKeepsTheFocusOnAButtonWhoseLabelChanges(t *testing.T) {
	long.Test(t)
	t.Parallel()
	u := openPortal(t)
	u.tap("Add endpoint")
	u.inFrame(fmt.Sprintf(`document.querySelector('[name=url]').value = %q`, u.env.receiver.URL))
	u.tap("Add", "Done")
	u.await("the dialogs to close", `!document.querySelector('dialog')`)
	u.await("the focus on Pause", `document.getElementById('pause').focus() ?? document.activeElement.id === 'pause'`)
	u.tap("Pause")
	u.await("the focus on Resume", `document.activeElement.textContent === 'Resume'`)
}
