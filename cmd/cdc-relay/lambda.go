package main

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/aws/aws-lambda-go/lambda"
	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/serverless"
	"github.com/cdc-relay/cdc-relay/internal/service"
)

// asLambda reports whether AWS Lambda has started the program, which it does without arguments.
func asLambda(args []string) bool {
	return len(args) == 0 && os.Getenv("AWS_LAMBDA_RUNTIME_API") != ""
}

func newLambdaCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "lambda",
		Short: "Run as an AWS Lambda function",
		Long: `Handle the events of the AWS Lambda runtime. Without arguments the program does this if Lambda
starts it.

- A schedule of EventBridge delivers events, like "run --until-drained".
- With inbox.processing.queue, messages of SQS process inbound events, like "inbox work".
- With that queue, requests of API Gateway or of a function URL are webhooks, as for "run".`,
		RunE: withConfig(func(c *call) error {
			o := c.serviceOptions(c.cfg)
			serve := func(handler *serverless.Lambda) error {
				handler.Drain = func(ctx context.Context, limit time.Duration) error {
					return service.RunUntilDrained(ctx, o, limit)
				}
				lambda.StartWithOptions(handler, lambda.WithContext(c.Context()))
				return errors.New("the Lambda runtime is gone")
			}
			if !c.cfg.HasInboxQueue() {
				return serve(&serverless.Lambda{Options: serverless.Options{Log: o.Log}})
			}
			return service.WorkAsLambda(c.Context(), o, serve)
		}),
	}
}
