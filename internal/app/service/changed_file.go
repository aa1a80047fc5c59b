package service

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
)

// followSource notices that the config file means something else than what the process has loaded, and applies nothing.
// It parses the file only after its bytes have changed.
func (r *reloader) followSource(context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	digest, changed := r.file.SourceChanged()
	if !r.source.becameStable(digest) || r.options.Load == nil {
		return nil
	}
	file := *r.file
	var err error
	if changed {
		file, err = r.options.Load()
	}
	r.noteFile(&file, err)
	return nil
}

// noteFile takes the file as it is now, or the reason why it can't be loaded.
func (r *reloader) noteFile(file *config.Config, err error) {
	if err == nil {
		err = file.CheckWork()
	}
	change := &status.ChangedFile{Since: r.clock.Now()}
	if err != nil {
		change.Error = hint.Text(err)
	} else if d := r.lastConfig().Compare(file); len(d.Reloadable)+len(d.NeedRestart) > 0 {
		change.Reloadable, change.NeedRestart, change.Destinations = d.Reloadable, d.NeedRestart, d.Destinations
	} else {
		change = nil
	}
	next := *r.loaded.Load()
	if next.changedFile != nil || change != nil {
		next.changedFile = change
		r.loaded.Store(&next)
	}
}
