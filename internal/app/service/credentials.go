package service

import (
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/web/admin/access"
)

// credentials are those of the admin listener. They reload apart from the config, so that a token can be revoked even
// if the config is rejected. Only current is safe for concurrent use.
type credentials struct {
	inUse atomic.Pointer[access.Credentials]
	log   zerolog.Logger

	file    config.Config // the last one that could be decoded
	files   debouncer
	changed bool // The files have differed from those that file was loaded with.
}

func newCredentials(cfg config.Config, log zerolog.Logger) *credentials {
	c := &credentials{file: cfg, log: log}
	first := cfg.Admin.Credentials()
	c.inUse.Store(&first)
	return c
}

func (c *credentials) current() access.Credentials { return *c.inUse.Load() }

// applyFile applies the credentials of a loaded file. If the file isn't even decoded, those of the last one are reread.
func (c *credentials) applyFile(file config.Config) {
	if file.IsDecoded() {
		c.file = file
	}
	c.reread()
}

// followFiles rereads the credentials after each change of a file of secrets, also back to its first content.
func (c *credentials) followFiles() {
	digest, changed := c.file.FilesChanged()
	c.changed = c.changed || changed
	if c.files.becameStable(digest) && c.changed {
		c.reread()
	}
}

func (c *credentials) reread() {
	next, problems := c.file.RereadCredentials(c.current())
	c.inUse.Store(&next)
	if problems != nil {
		c.log.Error().Err(problems).Msg("admin: these credentials are invalid now; the others were reloaded")
	}
}
