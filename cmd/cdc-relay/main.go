// Command cdc-relay streams the rows of a Postgres outbox table to HTTP endpoints and queues, and receives webhooks.
//
// Each command has a file of its name, which reads the flags and calls one package:
//
//	run, inbox work, lambda                 service
//	init, reshard, teardown                 install
//	doctor, tail, demo                      doctor, tail, demo
//	status, dlq, event, inbox, replay,
//	checkpoint, destination, portal,
//	recover, erase, reload, audit           operator, through wiring
//	config, catalog                         config
//
// The files named *_output.go print results as text, and output.go chooses between text and JSON. call.go loads the
// configuration and connects, and main.go turns errors into hints and exit codes.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxtenant"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
)

const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2 // wrong arguments or config, or an unsuitable setting of Postgres
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	zerolog.ErrorMarshalFunc = func(err error) any {
		if err == nil {
			return nil
		}
		return hint.Text(err)
	}
	log.SetOutput(httpclient.WithoutResponses(os.Stderr))
	if err := tempo.Load(); err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(exitUsage)
	}
	args := os.Args[1:]
	// AWS Lambda passes no arguments.
	if len(args) == 0 && os.Getenv("AWS_LAMBDA_RUNTIME_API") != "" {
		args = []string{"lambda"}
	}
	os.Exit(execute(ctx, args, os.Stdout, os.Stderr))
}

// execute runs a command line and returns the exit code.
func execute(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := newRootCommand()
	root.SetOut(stdout)
	root.SetErr(stderr)
	command, _, _ := root.Find(args) // For an unknown command, it is the root.
	root.SetArgs(protectNegatives(command, args))
	_, err := untilStopped(ctx, cmp.Or(graces[command.Name()], commandGrace), func() (*cobra.Command, error) {
		return root.ExecuteContextC(ctx)
	})
	if err == nil {
		return exitDone
	}
	if errors.Is(err, errInterrupted) { // A message could block like the command's own output.
		return exitFailed
	}
	if quiet, ok := errors.AsType[quietError](err); ok {
		return quiet.code
	}
	err = explain(provision.Explain(err, provision.Options{}))
	printError(terminal.NewScreen(stderr, false), err)
	if postgres.IsInterrupted(err) { // A supervisor doesn't restart after exitUsage.
		return exitFailed
	}
	if hint.Of(err) != "" {
		return exitUsage
	}
	if errors.As(err, new(usageError)) {
		return exitUsage
	}
	return exitFailed
}

// usageError is a mistake in the command line.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// quietError ends the process with an exit code. The command has printed the reason already.
type quietError struct{ code int }

func (e quietError) Error() string { return fmt.Sprintf("exit code %d", e.code) }

// failedUnless returns err if there is one. Otherwise it returns exit code 1 for a printed result that is not a
// success.
func failedUnless(success bool, err error) error {
	if err == nil && !success {
		return quietError{exitFailed}
	}
	return err
}

// fixes maps sentinel errors to their hints.
var fixes = map[error]string{
	saved.ErrExists:                "choose another name, or cdc-relay checkpoint drop it first",
	saved.ErrNotFound:              "cdc-relay checkpoint list",
	saved.ErrNoSlot:                "cdc-relay init",
	deadletter.ErrNotID:            "cdc-relay dlq list shows the ids; separate several ids by spaces",
	erasure.ErrNoMatch:             "check the id; for events that are only in the WAL, pass --allow-empty",
	erasure.ErrAmbiguous:           "choose one with --outbox, --aggregate-type or --partner",
	erasure.ErrOnlyInbound:         "add --partner; for events that are only in the WAL, pass --allow-empty",
	erasure.ErrSeveralTenants:      "choose one with --tenant, and a shop also with --partner; or pass --all-tenants",
	erasure.ErrUnknownTenant:       "add --tenant, or --all-tenants",
	erasure.ErrChanged:             "run the preview again, without --yes and --selected",
	reconcile.ErrOtherRows:         "run the preview again, without --selected",
	reconcile.ErrUnknownOutbox:     "cdc-relay reported shows all outboxes",
	replay.ErrNotFound:             "cdc-relay replay list",
	replay.ErrNoSource:             "set delivery_log.enabled, or save checkpoints with --hold",
	replay.ErrNoDeliveryLog:        "set delivery_log.enabled",
	replay.ErrNoDeliveryTimes:      "set delivery_log.enabled; until then, start at a checkpoint that holds WAL",
	replay.ErrNoStart:              "pass one of --delivered-since, --since, --from-checkpoint and --from-lsn",
	operator.ErrUnknownDestination: "cdc-relay destination list",
	inbox.ErrSettled:               "correct the effect in your application; the inbox keeps what its handler has got",
	inboxtenant.ErrUnknown:         "cdc-relay inbox tenant list",
	inboxtenant.ErrExists:          "cdc-relay inbox tenant rotate replaces its secret",
	operator.ErrNoDynamic:          "set destinations_table.enabled to true, and run cdc-relay init",
}

// explain adds the hint of a known error, or marks the error as a usage error.
func explain(err error) error {
	for known, fix := range fixes {
		if errors.Is(err, known) {
			return hint.Wrap(err, fix)
		}
	}
	var elsewhere *replay.ElsewhereError
	var outside *replay.RangeError
	switch {
	case errors.As(err, &elsewhere):
		return hint.Wrap(err, fmt.Sprintf("replace --from-checkpoint by --since %s, and preview that with --dry-run",
			elsewhere.SavedAt.UTC().Format(time.RFC3339)))
	case errors.As(err, &outside):
		return hint.Wrap(err, otherStart(outside))
	case errors.As(err, new(operator.InvalidError)), errors.Is(err, operator.ErrStatic),
		errors.Is(err, operator.ErrUnknownEvent), errors.Is(err, destination.ErrExists):
		return usageError{err}
	}
	return err
}

// otherStart returns the hint for a replay that starts out of range. It names only the value to change: a whole command
// would lack the user's filters and --dry-run.
func otherStart(e *replay.RangeError) string {
	switch {
	case e.Time == nil:
		return "keep your other flags, and choose a start in that range; see cdc-relay checkpoint list"
	case e.Time.After(e.Kept.Now):
		return parse.ExplainFuture(*e.Time, e.Kept.Now)
	}
	earliest := e.Kept.FromTime.Truncate(time.Second).Add(time.Second)
	fix := "keep your other flags, and start at " + earliest.Local().Format(time.RFC3339) + " or later"
	if e.IsRecovery {
		fix += "; or add --include-unlogged, which also sends older rows that --destination may have got"
	}
	return fix
}
