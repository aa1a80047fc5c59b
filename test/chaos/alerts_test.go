package chaos

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// checkLate fails the test if a destination is late in silence.
func (w *world) checkLate(a *arrivals) {
	waiting := func() time.Time {
		_, oldest := w.history.waiting(a)
		return w.timeline.AfterFaults(oldest)
	}
	status := func() string {
		out, _ := w.command(w.t.Context(), production.Role, "status", "--output=json").Output()
		return string(out)
	}
	if err := w.pager.CheckLate(a.destination, waiting, status); err != nil {
		w.t.Errorf("late in silence: %v", err)
	}
}

// verifyAlerts expects every alert to end, because all events have arrived.
func (w *world) verifyAlerts() {
	deadline := time.Now().Add(production.AlertsEnd)
	unended := func() []string { return slices.DeleteFunc(w.pager.Open(), w.hasDiedWithProcess) }
	w.runUntil(func() bool { return len(unended()) == 0 || time.Now().After(deadline) })
	w.t.Log(&w.pager)
	if open := unended(); len(open) > 0 {
		w.t.Errorf("alerts stay open: %q", open)
	} else if open := w.pager.Open(); len(open) > 0 {
		w.t.Logf("only processes that have exited knew of these alerts: %q", open)
	}
}

// hasDiedWithProcess names the only alert that can't end: its process sent it without reaching Postgres, and exited
// before it could save it. No other process knows of it.
func (w *world) hasDiedWithProcess(key string) bool {
	const countSaved = `SELECT count(*) FROM cdc_relay.alerts
		WHERE 'cdc-relay/' || replace(kind, '_', '-') || '/' || subject = $1`
	opener, found := w.openers.Load(key)
	return found && opener.(*relay).HasExited() && w.counter(countSaved, key)() == 0
}

// noteAlert updates world.openers with a line of the relay's log.
func (r *relay) noteAlert(line []byte) {
	if !bytes.Contains(line, []byte(" an alert")) {
		return
	}
	entry := gjson.ParseBytes(line)
	key := "cdc-relay/" + strings.ReplaceAll(entry.Get("kind").Str, "_", "-") + "/" + entry.Get("subject").Str
	switch entry.Get("message").Str {
	case "opened an alert":
		r.alerts.Store(key, r)
	case "resolved an alert":
		r.alerts.Delete(key)
	}
}
