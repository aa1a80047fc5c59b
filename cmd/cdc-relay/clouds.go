//go:build !demo

package main

import (
	"context"

	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds/all" // registers the kinds of queues
	"github.com/cdc-relay/cdc-relay/internal/app/serverless"
	"github.com/cdc-relay/cdc-relay/internal/app/serverless/google"
	_ "github.com/cdc-relay/cdc-relay/internal/postgres/iam/clouds" // registers the values of database.auth
)

// This file is the only one that links the clouds' SDKs into the program.

func newGoogleValidator(ctx context.Context) (serverless.TokenValidator, error) {
	return google.NewValidator(ctx)
}
