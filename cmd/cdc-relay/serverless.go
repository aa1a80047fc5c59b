package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/aws/aws-lambda-go/lambda"
	"github.com/spf13/cobra"
	"google.golang.org/api/idtoken"

	"github.com/cdc-relay/cdc-relay/internal/hint"
	"github.com/cdc-relay/cdc-relay/internal/serverless"
	"github.com/cdc-relay/cdc-relay/internal/service"
)

func newInboxWorkCommand() *cobra.Command {
	var listen string
	var from serverless.PubSubOptions
	command := &cobra.Command{
		Use:   "work",
		Short: "Process the inbound events that a queue announces, until stopped",
		Long: `Process inbound events until SIGTERM or SIGINT. Messages of inbox.processing.queue announce
them. You can run any number of these workers. Every few minutes they also search the table for
events without a message.

With --listen the worker receives messages by HTTP: pushes of Google Cloud Pub/Sub, at
/wake/pubsub, with tokens for --audience. As a custom handler of Azure Functions it listens at
the address of the host. For AWS Lambda see "cdc-relay help lambda".`,
		RunE: withConfig(func(c *call) error {
			if (listen == "") != (from.Audience == "") {
				return usagef("--listen and --audience require each other: without an audience everybody could start the workers")
			}
			if !c.cfg.HasInboxQueue() {
				return hint.Wrap(errors.New("the config has no queue that wakes workers"),
					"set inbox.listen and inbox.processing.queue; without a queue, \"cdc-relay run\" works on inbound events itself")
			}
			var caller service.Caller
			if port := os.Getenv("FUNCTIONS_CUSTOMHANDLER_PORT"); port != "" {
				caller = func(ctx context.Context, o serverless.Options) error {
					return serverless.Serve(ctx, "127.0.0.1:"+port, serverless.Functions(o), o.Log)
				}
			} else if listen != "" {
				var err error
				if from.Tokens, err = idtoken.NewValidator(c.Context()); err != nil {
					return fmt.Errorf("prepare to verify the tokens of pushes: %w", err)
				}
				caller = func(ctx context.Context, o serverless.Options) error {
					return serverless.Serve(ctx, listen, serverless.PubSub(o, from), o.Log)
				}
			}
			return service.Work(c.Context(), c.serviceOptions(c.cfg), caller)
		}),
	}
	command.Flags().StringVar(&listen, "listen", "", "address for pushes of Pub/Sub, for example :8080")
	command.Flags().StringVar(&from.Audience, "audience", "", "audience of the tokens in pushes")
	command.Flags().StringVar(&from.Account, "service-account", "", "service account of the tokens; empty for any")
	return command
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
