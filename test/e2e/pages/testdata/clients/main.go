// Command clients creates, changes and deletes an endpoint in both APIs. Its test generates the packages admin and
// portal from the OpenAPI documents.
//
//	clients ADMIN_URL TOKEN PORTAL_URL LINK_TOKEN
package main

import (
	"context"
	"log"
	"net/http"
	"os"

	"clients/admin"
	"clients/portal"
)

func main() {
	log.SetFlags(log.Lshortfile)
	useAdmin(context.Background(), os.Args[1], os.Args[2])
	usePortal(context.Background(), os.Args[3], os.Args[4])
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func want(holds bool, body []byte) {
	if !holds {
		_ = log.Output(2, "unexpected response: "+string(body)) // The exit code reports the failure anyway.
		os.Exit(1)
	}
}

func bearer(token string) func(context.Context, *http.Request) error {
	return func(_ context.Context, r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	}
}

func useAdmin(ctx context.Context, url, token string) {
	c := must(admin.NewClientWithResponses(url, admin.WithRequestEditorFn(bearer(token))))
	key := &admin.PostDestinationsParams{IdempotencyKey: new("key")}
	body := admin.PostDestinationsJSONRequestBody{Name: "orders", Url: "https://a.example", Tenant: new("acme")}
	added := must(c.PostDestinationsWithResponse(ctx, key, body))
	want(added.JSON200 != nil && added.JSON200.Secret != nil, added.Body)
	repeated := must(c.PostDestinationsWithResponse(ctx, key, body))
	want(repeated.JSON200 != nil && *repeated.JSON200.Id == *added.JSON200.Id, repeated.Body)

	seen := &admin.PatchDestinationsNameParams{IfMatch: added.Headers200.ETag}
	change := admin.DestinationChange{Description: new("Orders")}
	changed := must(c.PatchDestinationsNameWithResponse(ctx, "orders", seen, change))
	want(changed.JSON200 != nil && *changed.JSON200.Description == "Orders", changed.Body)
	stale := must(c.PatchDestinationsNameWithResponse(ctx, "orders", seen, change))
	want(stale.JSONDefault != nil && stale.JSONDefault.Code == "precondition_failed", stale.Body)

	current := &admin.DeleteDestinationsNameParams{IfMatch: changed.Headers200.ETag}
	removed := must(c.DeleteDestinationsNameWithResponse(ctx, "orders", current))
	want(removed.JSON200 != nil, removed.Body)
}

func usePortal(ctx context.Context, url, token string) {
	c := must(portal.NewClientWithResponses(url, portal.WithRequestEditorFn(bearer(token))))
	key, body := &portal.CreateEndpointParams{IdempotencyKey: new("key")}, portal.NewEndpoint{Url: "https://a.example"}
	added := must(c.CreateEndpointWithResponse(ctx, key, body))
	want(added.JSON200 != nil && added.JSON200.Secret != nil, added.Body)
	id := added.JSON200.Id
	repeated := must(c.CreateEndpointWithResponse(ctx, key, body))
	want(repeated.JSON200 != nil && repeated.JSON200.Id == id, repeated.Body)

	seen := &portal.UpdateEndpointParams{IfMatch: added.Headers200.ETag}
	change := portal.EndpointChange{Description: new("Orders")}
	changed := must(c.UpdateEndpointWithResponse(ctx, id, seen, change))
	want(changed.JSON200 != nil && changed.JSON200.Description == "Orders", changed.Body)
	stale := must(c.UpdateEndpointWithResponse(ctx, id, seen, change))
	want(stale.JSONDefault != nil && stale.JSONDefault.Code == "precondition_failed", stale.Body)

	removed := must(c.DeleteEndpointWithResponse(ctx, id, &portal.DeleteEndpointParams{IfMatch: changed.Headers200.ETag}))
	want(removed.JSON200 != nil && removed.JSON200.Removed, removed.Body)
}
