//go:build demo

package main

import (
	"context"
	"errors"

	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/nats" // registers the only kind of queue that the demo uses
	"github.com/cdc-relay/cdc-relay/internal/app/serverless"
)

// The demo's build leaves out the clouds' SDKs, which take longer to compile than the rest of the program.

func newGoogleValidator(context.Context) (serverless.TokenValidator, error) {
	return nil, errors.New("this program was built for the demo, without Google's SDK; hint: use make build")
}
