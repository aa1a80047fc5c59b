package inbox

import (
	"fmt"
	"maps"

	"github.com/cdc-relay/cdc-relay/inbox/internal/schedule"
)

// PartnerHandler is the handler of one partner's events.
type PartnerHandler struct {
	Handler       Handler
	NoTransaction bool // It has the meaning of ProcessorOptions.NoTransaction.
}

// routes say which handler gets a partner's events. They don't change after their creation.
type routes struct {
	given    map[string]PartnerHandler
	partners map[string]route
	fallback route
	handlers int // the number of different ones
	// usesLeases is true if any handler runs without a transaction. Partners can share an entity, so every attempt
	// must then respect the leases of other events.
	usesLeases bool
}

// route is a handler, and what the scheduler must know about it.
type route struct {
	PartnerHandler
	schedule.Route
}

// SetPartnerHandlers replaces the handlers that partners have instead of ProcessorOptions.Handler. The keys are names
// of partners. If some partners have a handler and ProcessorOptions.Handler is nil, the attempts for all others fail.
// It may be called while the Processor runs.
func (p *Processor) SetPartnerHandlers(handlers map[string]PartnerHandler) {
	p.routing.Lock()
	defer p.routing.Unlock()
	var own []string
	if names := p.ownPartners.Load(); names != nil {
		own = *names
	}
	p.routes.Store(newRoutes(p.o, maps.Clone(handlers), own))
}

func newRoutes(o ProcessorOptions, given map[string]PartnerHandler, ownPartners []string) *routes {
	r := &routes{
		given: given, partners: make(map[string]route), fallback: newRoute(PartnerHandler{o.Handler, o.NoTransaction}, ""),
	}
	users := make(map[string]int) // partners, by the name of their route
	if o.Handler != nil {
		users[r.fallback.Name] = 0
	}
	for _, partner := range ownPartners {
		if _, hasOwn := given[partner]; !hasOwn {
			users[r.fallback.Name]++
		}
	}
	known := map[string]int{r.fallback.Name: r.fallback.MinConcurrency} // by the name of a route
	for partner, h := range given {
		own := newRoute(h, "partner "+partner)
		r.partners[partner], known[own.Name] = own, max(known[own.Name], own.MinConcurrency)
		users[own.Name]++
	}
	r.fallback.MinConcurrency = known[r.fallback.Name]
	r.handlers, r.usesLeases, r.fallback.IsShared = len(users), r.fallback.NoTransaction, users[r.fallback.Name] > 1
	for partner, own := range r.partners {
		own.IsShared, own.MinConcurrency = users[own.Name] > 1, known[own.Name]
		r.partners[partner], r.usesLeases = own, r.usesLeases || own.NoTransaction
	}
	return r
}

// newRoute uses the name only for a handler of the caller's own.
func newRoute(h PartnerHandler, name string) route {
	_, isHTTP := h.Handler.(*HTTPHandler)
	h.NoTransaction = h.NoTransaction || isHTTP
	for inner := h.Handler; ; {
		switch known := inner.(type) {
		case *HTTPHandler:
			return route{h, schedule.Route{
				Name: "url " + known.url, IsHTTP: true, Timeout: known.timeout, MinConcurrency: known.minConcurrency,
			}}
		case SQLHandler:
			return route{h, schedule.Route{Name: "function " + known.Function.Sanitize()}}
		case interface{ Unwrap() Handler }:
			inner = known.Unwrap()
		default:
			return route{h, schedule.Route{Name: name}}
		}
	}
}

func (r *routes) of(partner string) route {
	if own, found := r.partners[partner]; found {
		return own
	}
	return r.fallback
}

// RouteOf implements schedule.Routes.
func (r *routes) RouteOf(partner string) schedule.Route { return r.of(partner).Route }

// Handlers implements schedule.Routes.
func (r *routes) Handlers() int { return r.handlers }

// handlerOf returns the handler of a partner. Its Handler is nil if state machines alone decide.
func (r *routes) handlerOf(partner string) (PartnerHandler, error) {
	if _, found := r.partners[partner]; !found && r.fallback.Handler == nil && len(r.partners) > 0 {
		return PartnerHandler{}, fmt.Errorf("partner %s has no handler in this process", partner)
	}
	return r.of(partner).PartnerHandler, nil
}
