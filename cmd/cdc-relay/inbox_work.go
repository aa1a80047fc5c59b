package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/serverless"
	"github.com/cdc-relay/cdc-relay/internal/app/service"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
)

func newInboxWorkCommand() *cobra.Command {
	var listen string
	var from serverless.PubSubOptions
	command := &cobra.Command{
		Use:   "work",
		Short: "Process the inbound events that a queue announces, until stopped",
		Long: `Process the inbound events that inbox.processing.queue announces, until SIGTERM or SIGINT. You
can run several workers. They also poll the inbox table, in case a message is lost.

By default a worker pulls messages from the queue. On serverless platforms:

- Google Cloud Pub/Sub: pass --listen and --audience, and push to /wake/pubsub.
- Azure Functions: run it as a custom handler. It listens on the port that the host assigns.
- AWS Lambda: see "cdc-relay help lambda".`,
		RunE: withConfig(func(c *call) error {
			if (listen == "") != (from.Audience == "") {
				return usagef("--listen and --audience require each other: without an audience any caller could start the workers")
			}
			if !c.cfg.HasInboxQueue() {
				return hint.Wrap(errors.New("the config has no queue that wakes workers"),
					"set inbox.listen and inbox.processing.queue; without a queue, \"cdc-relay run\" processes inbound events itself")
			}
			var caller service.Caller
			if port := os.Getenv("FUNCTIONS_CUSTOMHANDLER_PORT"); port != "" {
				caller = func(ctx context.Context, o serverless.Options) error {
					return serverless.Serve(ctx, "127.0.0.1:"+port, serverless.Functions(o), o)
				}
			} else if listen != "" {
				var err error
				if from.Validate, err = newGoogleValidator(c.Context()); err != nil {
					return fmt.Errorf("create the validator of push tokens: %w", err)
				}
				caller = func(ctx context.Context, o serverless.Options) error {
					return serverless.Serve(ctx, listen, serverless.PubSub(o, from), o)
				}
			}
			o := c.serviceOptions(c.cfg)
			o.Reload = hangups()
			return service.Work(c.Context(), o, caller)
		}),
	}
	command.Flags().StringVar(&listen, "listen", "", "address for Pub/Sub push requests, for example :8080")
	command.Flags().StringVar(&from.Audience, "audience", "", "audience that push tokens must have")
	command.Flags().StringVar(&from.Account, "service-account", "", "account that push tokens must have; empty for any")
	return command
}
