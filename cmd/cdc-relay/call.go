package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"

	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/terminal"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/postgres/waits"
)

// call is one invocation of a command, with its arguments and dependencies.
type call struct {
	*cobra.Command
	args       []string
	configPath string
	json       bool // --output json
	out, errs  *terminal.Screen

	cfg config.Config     // set by withConfig
	ops *operator.Service // set by withOperator and withInbox
}

// runFunc is the type of cobra.Command.RunE.
type runFunc = func(*cobra.Command, []string) error

// withCall runs a command that needs only its flags and arguments.
func withCall(run func(*call) error) runFunc {
	return func(command *cobra.Command, args []string) error {
		path, output := command.Flag("config").Value.String(), command.Flag("output").Value.String()
		verbose, _ := command.Flags().GetBool("verbose") // It is false for a command without the flag.
		c := &call{Command: command, args: args, configPath: path, json: output == "json"}
		c.out, c.errs = terminal.NewScreen(c.OutOrStdout(), verbose), terminal.NewScreen(c.ErrOrStderr(), verbose)
		reason, _ := command.Flags().GetString("reason") // It is empty for a command without the flag.
		ctx, err := operator.WithReason(c.Context(), reason)
		if err != nil {
			return err
		}
		c.SetContext(ctx)
		return run(c)
	}
}

// withConfig runs a command that needs the configuration.
func withConfig(run func(*call) error) runFunc {
	return withCall(func(c *call) (err error) {
		if c.cfg, err = c.load(); err != nil {
			return err
		}
		return explainUnreachable(&c.cfg, run(c))
	})
}

// withRefusedConfig is withConfig for doctor, which reports the config's refusals itself.
func withRefusedConfig(run func(*call) error) runFunc {
	return withCall(func(c *call) (err error) {
		c.cfg, err = c.load()
		if _, isRefused := errors.AsType[*config.RefusedError](err); err != nil && !isRefused {
			return err
		}
		return explainUnreachable(&c.cfg, run(c))
	})
}

// withOperator runs a command on a database that has the relay's tables.
func withOperator(run func(*call) error) runFunc { return withDatabase(wiring.WithOperator, run) }

// withInbox is withOperator for a database that has the inbox, too.
func withInbox(run func(*call) error) runFunc { return withDatabase(wiring.WithInbox, run) }

type connector = func(ctx context.Context, cfg config.Config, version string, use func(*operator.Service) error) error

func withDatabase(connect connector, run func(*call) error) runFunc {
	return withConfig(func(c *call) error {
		c.SetContext(operator.WithWarnings(c.Context(), func(warning string) { c.note("warning: " + warning) }))
		return connect(c.Context(), c.cfg, programVersion(), func(ops *operator.Service) error {
			c.ops = ops
			return run(c)
		})
	})
}

// explainWaits prints the transactions and locks that the command waits for, until stop is called.
func (c *call) explainWaits() (stop func()) {
	return wiring.WatchWaits(c.Context(), &c.cfg, func(w waits.Wait) { c.note(w.Text, "hint: "+w.Hint) })
}

// actor returns the user who runs the command, for the audit log.
func actor() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if host, err := os.Hostname(); err == nil {
		name += "@" + host
	}
	return "cli " + name
}

// load reads the configuration that the flags name.
func (c *call) load() (config.Config, error) {
	if c.isFolder() {
		return config.Config{}, usagef("--config %s is a folder: name the file of one database in it", c.configPath)
	}
	named := c.Flags().Changed("config")
	if !named && !fileExists(c.configPath) && fileExists("cdc-relay.yml") {
		c.note("warning: cdc-relay.yml is ignored; rename it to .yaml, or pass --config")
	}
	cfg, err := untilStopped(c.Context(), readGrace, func() (config.Config, error) {
		return config.Load(c.configPath, !named)
	})
	if err != nil && !named && !fileExists(c.configPath) && os.Getenv("CDC_RELAY_DATABASE_URL") == "" {
		err = fmt.Errorf("%s does not exist in this folder: %w", c.configPath, err)
		err = hint.Wrap(err, "name the configuration file, as in --config /etc/cdc-relay/cdc-relay.yaml")
		return cfg, plainError{error: err, text: "There is no " + c.configPath + " in this folder"}
	}
	return cfg, err
}

// isFolder reports whether --config names a folder with several configs, which only run accepts.
func (c *call) isFolder() bool {
	info, err := os.Stat(c.configPath)
	return err == nil && info.IsDir()
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
