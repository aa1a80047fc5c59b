// Package google validates the tokens of Pub/Sub's push requests. It is apart from package serverless because it
// links Google's SDK.
package google

import (
	"context"

	"google.golang.org/api/idtoken"
	"google.golang.org/api/option"

	"github.com/cdc-relay/cdc-relay/internal/app/serverless"
)

// NewValidator returns a validator of Google's ID tokens. It fetches Google's keys when it needs them.
func NewValidator(ctx context.Context, options ...option.ClientOption) (serverless.TokenValidator, error) {
	validator, err := idtoken.NewValidator(ctx, options...)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, token, audience string) (map[string]any, error) {
		payload, err := validator.Validate(ctx, token, audience)
		if err != nil {
			return nil, err
		}
		return payload.Claims, nil
	}, nil
}
