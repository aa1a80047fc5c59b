package production

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"
)

const (
	// LateAfter is the variable that makes a drain of the tests late.
	LateAfter = "CDC_RELAY_ALERTS_LATE_AFTER=1s"
	// lateForLong is five times that, with a margin for a takeover and a busy machine.
	lateForLong = 14 * time.Second
	// AlertsEnd is the time in which all alerts end. If a process dies while it sends an end, another repeats that.
	AlertsEnd = 150 * time.Second
)

// Pager receives alerts as PagerDuty does. The zero value has none, and it is safe for concurrent use.
type Pager struct {
	mu             sync.Mutex
	open           map[string]bool // the keys of lasting alerts
	checkedAt      time.Time
	stalledUntil   time.Time // when the last alert about a stall has ended
	opened, checks int
}

// PagerTarget returns the entry of alerts.urls for a Pager.
func PagerTarget(url string) map[string]any {
	return map[string]any{"url": url, "type": "pagerduty", "routing_key": "test", "allow_private_networks": true}
}

// ServeHTTP implements http.Handler.
func (p *Pager) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // A request that broke off has no phase.
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.open == nil {
		p.open = make(map[string]bool)
	}
	switch key := gjson.GetBytes(body, "dedup_key").Str; {
	case gjson.GetBytes(body, "event_action").Str == "resolve":
		delete(p.open, key)
		if strings.Contains(key, "/stall") {
			p.stalledUntil = time.Now()
		}
	case gjson.GetBytes(body, "payload.custom_details.phase").Exists() && !p.open[key]:
		p.open[key] = true
		p.opened++
	}
}

// Open returns the keys of the open alerts.
func (p *Pager) Open() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Sorted(maps.Keys(p.open))
}

// String counts the alerts and the checks.
func (p *Pager) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return fmt.Sprintf("%d lasting alerts opened; late events were checked %d times", p.opened, p.checks)
}

// CheckLate returns an error if a destination is late for long, but no alert about it or the slot is open, or status
// has no finding. waiting returns since when the receiver has lacked an event, and status that command's JSON.
func (p *Pager) CheckLate(destination string, waiting func() time.Time, status func() string) error {
	if time.Since(waiting()) < lateForLong || !p.beginCheck() {
		return nil
	}
	open, summary := p.Open(), gjson.Get(status(), "summary")
	isAlerted := p.followsStall() || slices.ContainsFunc(open, func(key string) bool {
		return strings.HasSuffix(key, "/"+destination) || strings.Contains(key, "/stall") || strings.Contains(key, "-slots/")
	})
	late := time.Since(waiting()) // The event may have arrived meanwhile.
	if late < lateForLong || isAlerted && summary.Get("level").Str != "ok" {
		return nil
	}
	return fmt.Errorf("%s has lacked an event for %s; the open alerts are %q, and status says: %s",
		destination, late.Round(time.Second), open, summary.Get("sentence").Str)
}

// followsStall reports whether the alert about a stall has just ended. A destination then gets late_after to catch up,
// before it has an alert of its own.
func (p *Pager) followsStall() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return time.Since(p.stalledUntil) < lateForLong/2
}

// beginCheck limits how often status runs.
func (p *Pager) beginCheck() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.checkedAt) < 3*time.Second {
		return false
	}
	p.checkedAt = time.Now()
	p.checks++
	return true
}
