package service

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
)

// folderSpareTime is when the pools of a folder's databases close the connections that a start or a burst has opened.
// These databases often share one server. It is longer than the intervals of the jobs that follow events.
const folderSpareTime = 30 * time.Second

// RunAll serves the database of each config in a folder until ctx ends. At the start all configs have to be valid.
// RunAll sets Load in the options that optionsOf returns.
func RunAll(ctx context.Context, folder string, optionsOf func(config.Config) Options) error {
	files, err := configFiles(folder)
	if err != nil {
		return err
	}
	if len(files) == 0 {
		return hint.Wrap(fmt.Errorf("%s has no configuration", folder), "add a *.yaml file for each database")
	}
	configs := make([]config.Config, len(files))
	for i, file := range files {
		if configs[i], err = config.Load(file, false); err != nil {
			return err
		}
		if err := configs[i].CheckWork(); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	var databases sync.WaitGroup
	for i, file := range files {
		o := optionsOf(configs[i])
		o.Log = o.Log.With().Str("config", filepath.Base(file)).Logger()
		o.Load = func() (config.Config, error) { return config.Load(file, false) }
		o.spareTime = tempo.Scale(folderSpareTime)
		databases.Go(func() { keepRunning(ctx, o) })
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
			// macOS and Emacs leave such files beside the real ones.
			continue
		}
		switch strings.ToLower(filepath.Ext(entry.Name())) {
		case ".yaml", ".yml":
			files = append(files, filepath.Join(folder, entry.Name()))
		}
	}
	return files, nil
}

// keepRunning serves one database until ctx ends, and restarts after failures.
func keepRunning(ctx context.Context, o Options) {
	const firstWait, lastWait = time.Second, time.Minute
	wait := firstWait
	for ctx.Err() == nil {
		began := time.Now()
		err := Run(ctx, o)
		if ctx.Err() != nil {
			o.Log.Info().Msg("stopped")
			return
		}
		if time.Since(began) > lastWait {
			wait = firstWait
		}
		const failed = "this database failed; the others are not affected"
		o.Log.Error().Err(err).Str("hint", hint.Of(err)).Dur("retry_in", wait).Msg(failed)
		// The loop checks ctx.
		_ = backoff.Sleep(ctx, wait)
		wait = min(2*wait, lastWait)
		// The config may have been the cause.
		if cfg, err := o.Load(); err == nil && cfg.CheckWork() == nil {
			o.Config = cfg
		}
	}
}
