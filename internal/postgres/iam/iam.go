// Package iam logs in to the Postgres services of AWS, Azure and Google Cloud with the identity of the process.
// Package clouds registers the logins, so only a program that imports it links their SDKs.
package iam

import (
	"fmt"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// These are the values of database.auth.
const (
	Password = "password"
	AWS      = "aws-iam"
	Azure    = "azure-entra"
	Google   = "gcp-iam"
)

// logins doesn't change after the program's initialization.
var logins = make(map[string]func(host string) *postgres.Login)

// Register adds the login of a cloud. Only init functions may call it.
func Register(method string, create func(host string) *postgres.Login) { logins[method] = create }

// New returns the login of a cloud. host is the first of the connection string. It doesn't look for credentials.
func New(method, host string) (*postgres.Login, error) {
	create, isKnown := logins[method]
	if !isKnown {
		return nil, fmt.Errorf("%q is not the login of a cloud in this build of the program", method)
	}
	return create(host), nil
}
