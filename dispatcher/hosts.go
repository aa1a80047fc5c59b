package dispatcher

import (
	"runtime"
	"sync"
	"weak"

	"github.com/cdc-relay/cdc-relay/internal/flow"
)

// hosts has one flow.Host for each server, for as long as a destination uses it. It is safe for concurrent use.
type hosts struct{ byName sync.Map }

// of returns the Host of a destination; nil if the destination's requests are not counted for one.
func (h *hosts) of(d *Destination) *flow.Host {
	if d.Host == "" || d.Timeout == 0 || d.Batches.MaxEvents > 0 {
		return nil
	}
	for name, fresh := d.Host, new(flow.Host); ; {
		stored, isKnown := h.byName.LoadOrStore(name, weak.Make(fresh))
		if !isKnown {
			runtime.AddCleanup(fresh, func(stored any) { h.byName.CompareAndDelete(name, stored) }, stored)
			return fresh
		}
		if host := stored.(weak.Pointer[flow.Host]).Value(); host != nil {
			return host
		}
		h.byName.CompareAndDelete(name, stored)
	}
}
