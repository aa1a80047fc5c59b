package account

import (
	"context"
	"encoding/json"
	"maps"
	"net/textproto"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

const (
	maxHeaders     = 10
	maxHeaderName  = 100  // bytes
	maxHeaderValue = 2000 // bytes
)

// profile has the customer's input that the destination has no columns for.
type profile struct {
	Endpoint    string
	Description string
	// HeaderNames are the customer's own headers. The values are in the row's settings, where they are encrypted.
	HeaderNames []string
	Filter      PayloadFilter // see filterOf
	// OAuthClientID is that of the customer's own credentials; see oauthOf.
	OAuthClientID string
}

// profiles returns the profiles of endpoints by the endpoint's id. Not every endpoint has a profile.
func (a Account) profiles(ctx context.Context, db postgres.Querier, endpoints ...string) (map[string]profile, error) {
	found, err := postgres.Select(ctx, db, "read the profiles of endpoints", pgx.RowToStructByPos[profile],
		a.sql(`SELECT destination_id, description, header_names, filter, oauth_client_id
			FROM {schema}.endpoint_profiles WHERE destination_id = ANY ($1)`), endpoints)
	byID := make(map[string]profile)
	for _, p := range found {
		byID[p.Endpoint] = p
	}
	return byID, err
}

func (a Account) saveProfile(ctx context.Context, tx pgx.Tx, endpoint string, p profile) error {
	filter, _ := json.Marshal(p.Filter) // Texts always encode.
	stored := destination.Profile{
		Description: p.Description, HeaderNames: p.HeaderNames, Filter: filter, OAuthClientID: p.OAuthClientID,
	}
	return a.o.Rows.SaveProfile(ctx, tx, endpoint, stored)
}

// headersOf returns the headers in the settings of a row.
func headersOf(r destination.Row) map[string]any {
	headers, _ := settingsOf(r)["headers"].(map[string]any)
	return headers
}

// ownsHeaders reports whether the customer has entered all headers of a row.
func (p profile) ownsHeaders(r destination.Row) bool {
	headers := headersOf(r)
	for name := range headers {
		if !slices.Contains(p.HeaderNames, name) {
			return false
		}
	}
	return headers != nil
}

// hiddenHeaders returns the customer's headers without their values.
func (p profile) hiddenHeaders(r destination.Row) map[string]string {
	hidden := make(map[string]string)
	for name := range headersOf(r) {
		if slices.Contains(p.HeaderNames, name) {
			hidden[name] = destination.Hidden
		}
	}
	return hidden
}

// setHeaders replaces the headers of a row. The value destination.Hidden keeps the stored value of a header.
//
// If the row has moved to another host, the customer must enter every value again. Otherwise any user of the portal
// could read a secret. For example, the user could change the URL to their own server, keep X-Api-Key hidden, and
// receive the key with the next event.
func (p *profile) setHeaders(r *destination.Row, chosen map[string]string, moved bool, f signature.Formats) error {
	stored, headers := headersOf(*r), make(map[string]any)
	for _, given := range slices.Sorted(maps.Keys(chosen)) {
		name, value := textproto.CanonicalMIMEHeaderKey(strings.TrimSpace(given)), strings.TrimSpace(chosen[given])
		switch keeps := value == destination.Hidden; {
		case headers[name] != nil:
			return invalid("the header %s is listed twice", name)
		case keeps && (moved || stored[name] == nil):
			return invalid("enter the value of the header %s; a saved value doesn't pass to another host or name", name)
		case keeps:
			headers[name] = stored[name]
		default:
			if err := checkHeader(f, name, value); err != nil {
				return err
			}
			headers[name] = value
		}
	}
	p.HeaderNames = slices.Sorted(maps.Keys(headers))
	r.SetSetting("headers", nil)
	if len(headers) > 0 {
		r.SetSetting("headers", headers)
	}
	return nil
}

func checkHeader(formats signature.Formats, name, value string) error {
	plain := strings.ToLower(strings.ReplaceAll(name, "_", "-")) // Many servers treat _ and - alike.
	_, malformed := message.FixedHeader(map[string]string{name: value})
	switch {
	case !headerName.MatchString(name):
		return invalid("%q is not the name of a header, as in X-Api-Key", name)
	case message.CheckChosenName(name) != nil, strings.HasSuffix(name, "_file"), strings.HasPrefix(plain, "svix-"),
		formats.Sets(name), formats.Sets(plain):
		return invalid("the header %s is reserved", name)
	case malformed != nil || value == "" || len(value) > maxHeaderValue:
		return invalid("the value of the header %s must have 1 to %d ASCII characters on one line", name, maxHeaderValue)
	case destination.ContainsSealed(value): // The relay would decrypt the value, and send it to the customer.
		return invalid("the header %s must not contain an encrypted value", name)
	}
	return nil
}

var headerName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)
