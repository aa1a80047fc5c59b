package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rs/zerolog"
	"github.com/spf13/cobra"

	"github.com/cdc-relay/cdc-relay/internal/backoff"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/hint"
	"github.com/cdc-relay/cdc-relay/internal/service"
	"github.com/cdc-relay/cdc-relay/internal/value"
)

func newRunCommand() *cobra.Command {
	var drained bool
	limit := 10 * time.Minute
	command := &cobra.Command{
		Use:   "run",
		Short: "Deliver events and receive webhooks until stopped",
		Long: `Deliver the events of the outbox, and receive webhooks, until SIGTERM or SIGINT. The relay
runs if the config has destinations, destinations_table or an inbox queue. The inbox runs if
it has inbox.listen.

The command first creates what is missing in Postgres (tables, publication, slot), but only
"cdc-relay init" recreates tables that were dropped from the relay's schema. With slot.on_lost:
fail, a lost slot ends the command.

On a signal the relay stops reading, waits for events in flight within
shutdown_timeout, and confirms them. The inbox stops listening, and finishes what it is
processing. The exit code is 0 then.

SIGHUP reloads the config: destinations, retries and partners change without a restart, their
secrets too. If the new config is invalid, the relay logs an error and keeps the old one.
The secret and certificate files of static destinations, partners and admin tokens are read
again when they change, without a signal.

If the database is unreachable at the start, the exit code is 1. Later the relay reconnects.

If --config is a folder, each *.yaml or *.yml in it configures one database, and one process
serves all of them. A database that fails is retried, also at the start, and does not affect
the others.

With --until-drained the command runs as a scheduled job. It ends after --max, or when all
events that were committed before its start are settled, and the due parked events of available
destinations were retried. It exits with 0 if all of them are delivered or dead letters, and no
others are due; otherwise it exits with 1 and prints what is left.
It opens no listener. Between two runs the slot holds WAL:
"cdc-relay doctor" shows how much.`,
		RunE: withCall(func(c *call) error {
			if drained && c.isFolder() {
				return usagef("--until-drained is for one database: --config is a folder")
			}
			if c.isFolder() {
				return c.runAll()
			}
			cfg, err := c.load()
			if err != nil {
				return err
			}
			if err := hasWork(cfg); err != nil {
				return err
			}
			if c.Flags().Changed("max") && !drained {
				return usagef("--max is for --until-drained")
			}
			o := c.serviceOptions(cfg)
			o.Load = c.load
			if drained {
				err = service.RunUntilDrained(c.Context(), o, limit)
			} else {
				err = runWithReloads(c.Context(), o)
			}
			if err != nil {
				o.Log.Error().Err(err).Msg("ended")
				return err
			}
			o.Log.Info().Msg("stopped")
			return nil
		}),
	}
	command.Flags().BoolVar(&drained, "until-drained", false, "end when all waiting events are settled")
	const maxHelp = "with --until-drained: begin to shut down after this time; 0 is unlimited"
	command.Flags().Var((*value.DurationFlag)(&limit), "max", maxHelp)
	return command
}

func hasWork(cfg config.Config) error {
	if cfg.HasRelay() || cfg.Inbox.Listen != "" {
		return nil
	}
	err := errors.New("nothing to run: the config has neither destinations nor an inbox")
	return hint.Wrap(err, "add one under destinations, or set inbox.listen")
}

// serviceOptions returns the options of a process that logs to standard error.
func (c *call) serviceOptions(cfg config.Config) service.Options {
	level, _ := zerolog.ParseLevel(cfg.Log.Level) // the config was checked
	out := c.ErrOrStderr()
	if cfg.Log.Format == "console" {
		out = zerolog.ConsoleWriter{Out: out, TimeFormat: time.RFC3339}
	}
	log := zerolog.New(out).Level(level).With().Timestamp().Logger()
	return service.Options{Config: cfg, Version: programVersion(), Log: log}
}

// runWithReloads runs a process that loads its configuration again after each SIGHUP.
func runWithReloads(ctx context.Context, o service.Options) error {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	o.Reload = hangups
	return service.Run(ctx, o)
}

// runAll serves the database of each config in a folder. At the start all configs have to be valid.
func (c *call) runAll() error {
	files, err := configFiles(c.configPath)
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return hint.Wrap(fmt.Errorf("%s has no configuration", c.configPath), "add a *.yaml file for each database")
	}
	configs := make([]config.Config, len(files))
	for i, file := range files {
		if configs[i], err = config.Load(file, false); err != nil {
			return err
		}
		if err := hasWork(configs[i]); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	var databases sync.WaitGroup
	for i, file := range files {
		o := c.serviceOptions(configs[i])
		o.Log = o.Log.With().Str("config", filepath.Base(file)).Logger()
		o.Load = func() (config.Config, error) { return config.Load(file, false) }
		databases.Go(func() { keepRunning(c.Context(), o) })
	}
	databases.Wait()
	return nil
}

// configFiles lists the configurations of a folder by name.
func configFiles(folder string) (files []string, err error) {
	entries, err := os.ReadDir(folder)
	if err != nil {
		return nil, fmt.Errorf("read the configurations: %w", err)
	}
	for _, entry := range entries {
		if entry.IsDir() || strings.HasPrefix(entry.Name(), "._") || strings.HasPrefix(entry.Name(), ".#") {
			continue // macOS and Emacs leave such files beside the real ones
		}
		switch strings.ToLower(filepath.Ext(entry.Name())) {
		case ".yaml", ".yml":
			files = append(files, filepath.Join(folder, entry.Name()))
		}
	}
	return files, nil
}

// keepRunning serves one database until ctx ends, and restarts after failures.
func keepRunning(ctx context.Context, o service.Options) {
	const firstWait, lastWait = time.Second, time.Minute
	wait := firstWait
	for ctx.Err() == nil {
		began := time.Now()
		err := runWithReloads(ctx, o)
		if ctx.Err() != nil {
			o.Log.Info().Msg("stopped")
			return
		}
		if time.Since(began) > lastWait {
			wait = firstWait
		}
		const failed = "this database failed; the others are not affected"
		o.Log.Error().Err(err).Str("hint", hint.Of(err)).Dur("retry_in", wait).Msg(failed)
		_ = backoff.Sleep(ctx, wait) // the loop looks at ctx
		wait = min(2*wait, lastWait)
		if cfg, err := o.Load(); err == nil { // the config may have been the cause
			o.Config = cfg
		}
	}
}
