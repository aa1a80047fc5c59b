package portal

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
)

// handler returns the value of a JSON response, or a download.
type handler = func(context.Context, request) (any, error)

var routes = map[string]handler{
	"GET /session":                             getSession,
	"GET /event-types":                         listEventTypes,
	"GET /payload-versions":                    listVersions,
	"GET /endpoints":                           listEndpoints,
	"POST /endpoints":                          withBody(addEndpoint),
	"GET /endpoints/{endpoint}":                onEndpoint(account.Account.Endpoint),
	"GET /endpoints/{endpoint}/filter-matches": onEndpoint(account.Account.FilterMatches),
	"PATCH /endpoints/{endpoint}":              withBody(editEndpoint),
	"DELETE /endpoints/{endpoint}":             removeEndpoint,
	"POST /endpoints/{endpoint}/pause":         onEndpoint(account.Account.Pause),
	"POST /endpoints/{endpoint}/resume":        onEndpoint(account.Account.Resume),
	"POST /endpoints/{endpoint}/rotate":        withBody(rotateSecret),
	"POST /endpoints/{endpoint}/test":          withBody(testEndpoint),
	"POST /endpoints/{endpoint}/resend-failed": onEndpoint(account.Account.ResendFailed),
	"POST /endpoints/{endpoint}/recover":       withBody(recoverEvents),
	"GET /endpoints/{endpoint}/tests":          onEndpoint(account.Account.Tests),
	"GET /endpoints/{endpoint}/statistics":     getStatistics,
	"GET /endpoints/{endpoint}/receipts":       exportReceipts,

	"GET /endpoints/{endpoint}/deliveries":                    listDeliveries,
	"GET /endpoints/{endpoint}/deliveries/{delivery}":         onDelivery(account.Account.Delivery),
	"POST /endpoints/{endpoint}/deliveries/{delivery}/resend": onDelivery(account.Account.Resend),
	"POST /endpoints/{endpoint}/deliveries/{delivery}/skip":   onDelivery(account.Account.Skip),
}

// Routes returns the patterns of the API, so that tests also try those that are added later.
func Routes() []string { return slices.Sorted(maps.Keys(routes)) }

// onEndpoint rejects a body with members: a filter that was ignored would widen the action.
func onEndpoint[T any](method func(account.Account, context.Context, string) (T, error)) handler {
	return withBody(func(ctx context.Context, r request, _ struct{}) (any, error) {
		return method(r.account, ctx, r.endpoint)
	})
}

func onDelivery[T any](method func(account.Account, context.Context, string, string) (T, error)) handler {
	return func(ctx context.Context, r request) (any, error) {
		return method(r.account, ctx, r.endpoint, r.PathValue("delivery"))
	}
}

func getSession(_ context.Context, r request) (any, error) {
	s, policy := r.session, r.account.Policy()
	s.EventTypes, s.MaxEndpoints, s.Filters = make(map[string]string), policy.MaxEndpoints, policy.Filters
	s.PayloadVersions = policy.VersionNames()
	s.SourceAddresses, s.ClientCertificate = policy.SourceAddresses, policy.ClientCertificate
	for _, t := range policy.Catalog {
		s.EventTypes[t.Name] = t.Description
	}
	return s, nil
}

func listEndpoints(ctx context.Context, r request) (any, error) {
	endpoints, err := r.account.Endpoints(ctx)
	return account.Page[account.Endpoint]{Items: endpoints}, err
}

func addEndpoint(ctx context.Context, r request, change account.Change) (any, error) {
	return r.account.Add(ctx, change)
}

func editEndpoint(ctx context.Context, r request, change account.Change) (any, error) {
	return r.account.Edit(ctx, r.endpoint, change)
}

func removeEndpoint(ctx context.Context, r request) (any, error) {
	return map[string]bool{"removed": true}, r.account.Remove(ctx, r.endpoint)
}

type rotation struct {
	Force  bool `json:"force"`
	Revoke bool `json:"revoke"`
}

func rotateSecret(ctx context.Context, r request, body rotation) (any, error) {
	return r.account.Rotate(ctx, r.endpoint, body.Revoke, body.Force)
}

type testChoice struct {
	EventType      string `json:"event_type"`
	PayloadVersion string `json:"payload_version"`
}

func testEndpoint(ctx context.Context, r request, body testChoice) (any, error) {
	send, err := r.account.PrepareTest(ctx, r.endpoint, body.EventType, body.PayloadVersion)
	if err != nil {
		return nil, err
	}
	r.release() // An endpoint that hangs must not hold up other requests.
	return send()
}

type recovery struct {
	Since time.Time `json:"since"`
}

func recoverEvents(ctx context.Context, r request, body recovery) (any, error) {
	return r.account.Recover(ctx, r.endpoint, body.Since)
}

// eventType is an entry of the catalog. Its documents are texts, like payloads, so that numbers keep their digits.
type eventType struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Schema      string `json:"schema,omitempty"`
	Example     string `json:"example,omitempty"`
}

type eventTypes struct {
	Items          []eventType `json:"items"`
	PayloadVersion string      `json:"payload_version,omitempty"`
}

func listEventTypes(ctx context.Context, r request) (any, error) {
	var version string
	if err := r.readQuery(map[string]any{"payload_version": &version}); err != nil {
		return nil, err
	}
	catalog, version, err := r.account.OwnCatalog(ctx, version)
	page := eventTypes{[]eventType{}, version}
	for _, t := range catalog {
		page.Items = append(page.Items, eventType{t.Name, t.Description, string(t.Schema), string(t.Example)})
	}
	return page, err
}

func listVersions(_ context.Context, r request) (any, error) {
	return account.Page[account.Version]{Items: r.account.Policy().DescribeVersions()}, nil
}

func getStatistics(ctx context.Context, r request) (any, error) {
	var period string
	if err := r.readQuery(map[string]any{"range": &period}); err != nil {
		return nil, err
	}
	return r.account.Statistics(ctx, r.endpoint, period)
}

func listDeliveries(ctx context.Context, r request) (any, error) {
	var f account.Filter
	err := r.readQuery(map[string]any{
		"state": (*string)(&f.State), "event_id": &f.EventID, "event_type": &f.EventType, "since": &f.Since,
		"until": &f.Until, "aggregate_id": &f.AggregateID, "after": &f.After,
	})
	if err != nil {
		return nil, err
	}
	return r.account.Deliveries(ctx, r.endpoint, f)
}

// readQuery sets fields, which point to texts or times, and rejects other parameters.
func (r request) readQuery(fields map[string]any) error {
	for name, values := range r.URL.Query() {
		value := strings.TrimSpace(values[0])
		switch field := fields[name].(type) {
		case *string:
			*field = value
		case *time.Time:
			if value != "" && field.UnmarshalText([]byte(value)) != nil {
				return account.InvalidError(name + " must be a time, as in 2026-12-01T09:30:00Z")
			}
		default:
			known := strings.Join(slices.Sorted(maps.Keys(fields)), ", ")
			return account.InvalidError(fmt.Sprintf("unknown parameter %q; use %s", name, known))
		}
	}
	return nil
}
