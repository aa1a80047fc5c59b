// Package aws has what the kinds of Amazon's services share: credentials by the default chain (environment, files,
// workload identity), batches, and what errors mean.
// https://docs.aws.amazon.com/sdkref/latest/guide/standardized-credentials.html
package aws

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go"
	"github.com/aws/smithy-go/logging"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
)

// Load returns the settings of a region, "" for the region of the environment. The SDK repeats no call, since the relay
// repeats attempts itself. Credentials come by the SDK's own connections: an instance often has them at a link-local
// address.
func Load(region string) (aws.Config, error) {
	options := []func(*config.LoadOptions) error{
		config.WithRetryer(func() aws.Retryer { return aws.NopRetryer{} }), config.WithLogger(logging.Nop{}),
	}
	if region != "" {
		options = append(options, config.WithRegion(region))
	}
	return config.LoadDefaultConfig(context.Background(), options...)
}

// ARN is a resource's name, as in arn:aws:sns:eu-west-1:123456789012:orders.
type ARN struct{ Region, Resource string }

// ParseARN parses the name of one service's resource.
func ParseARN(text, service string) (ARN, error) {
	parts := strings.SplitN(text, ":", 6)
	if len(parts) < 6 || parts[0] != "arn" || parts[2] != service || parts[3] == "" || parts[5] == "" {
		return ARN{}, fmt.Errorf("is not as in arn:aws:%s:eu-west-1:123456789012:…", service)
	}
	return ARN{parts[3], parts[5]}, nil
}

// CallError returns what the error of a call means for its messages.
func CallError(err error) error {
	if isTooLarge(err) {
		return &broker.Refusal{Err: err, Permanent: true}
	}
	var answer smithy.APIError
	if !errors.As(err, &answer) { // also for nil
		if _, cause, found := strings.Cut(fmt.Sprint(err), "get credentials: "); found {
			return fmt.Errorf("no credentials for AWS: %s", cause)
		}
		return err
	}
	return EntryError(aws.String(answer.ErrorCode()), aws.String(answer.ErrorMessage()))
}

// EntryError returns what the error of one entry means. No further attempt can help if the message itself is at fault.
// Other errors with the same codes are about the queue or topic, which can be corrected.
func EntryError(code, message *string) error {
	err := fmt.Errorf("%s: %s", aws.ToString(code), aws.ToString(message))
	text := strings.ToLower(aws.ToString(code) + " " + aws.ToString(message))
	switch {
	case containsAny(text, "throttl", "overlimit", "limitexceeded"):
		return &broker.Refusal{Err: err, RetryAfter: time.Second}
	case containsAny(text, messageFaults...):
		return &broker.Refusal{Err: err, Permanent: true}
	}
	return err
}

// messageFaults occur in the errors about a message that is too large, empty or malformed.
var messageFaults = []string{
	"toolong", "too long", "shorter than", "over the limit", "invalidmessagecontents", "malformeddetail",
	"empty message", "parameter messagebody",
}

func containsAny(text string, parts ...string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(text, part) })
}

// IsDenied reports whether a call failed for lack of a permission.
func IsDenied(err error) bool {
	answer, ok := errors.AsType[smithy.APIError](err)
	return ok && containsAny(strings.ToLower(answer.ErrorCode()), "accessdenied", "authorizationerror", "notauthorized")
}

// Uninspected returns the result of an inspection whose call failed. A sender need not be allowed to read settings.
func Uninspected(target string, err error) (broker.Report, error) {
	if IsDenied(err) {
		return broker.Unverified(target), nil
	}
	return broker.Report{}, CallError(err)
}
