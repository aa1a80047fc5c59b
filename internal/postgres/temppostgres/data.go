package temppostgres

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// createData creates the data directory of a local server.
func (s *Server) createData(ctx context.Context, o Options) error {
	switch {
	case o.CopyOf != nil:
		return copyData(ctx, o.CopyOf.Data(), s.Data())
	case o.BackupOf != nil:
		backup := s.Command(ctx, "pg_basebackup", "-D", s.Data(), "-d", o.BackupOf.URL, "--checkpoint=fast", "--no-sync")
		if o.Standby {
			backup.Args = append(backup.Args, "--write-recovery-conf")
		}
		return writeData(backup)
	case o.Cache != "":
		return s.cachedInitdb(ctx, o.Cache)
	}
	return s.initdb(ctx)
}

func (s *Server) initdb(ctx context.Context) error {
	return writeData(s.Command(ctx, "initdb", "-D", s.Data(), "-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-sync"))
}

// cachedInitdb copies what the same build of Postgres has created before. Several processes may share the cache.
func (s *Server) cachedInitdb(ctx context.Context, cache string) error {
	build, err := os.Stat(filepath.Join(s.bin, "postgres"))
	if err != nil {
		return fmt.Errorf("identify the build of Postgres: %w", err)
	}
	cached := filepath.Join(cache, fmt.Sprintf("initdb-%d-%d", build.Size(), build.ModTime().Unix()))
	if _, err := os.Stat(cached); err == nil {
		return copyData(ctx, cached, s.Data())
	}
	if err := s.initdb(ctx); err != nil {
		return err
	}
	if err := os.MkdirAll(cache, 0o700); err != nil {
		return fmt.Errorf("create the cache of initdb: %w", err)
	}
	partial := cached + "." + filepath.Base(s.data)
	defer os.RemoveAll(partial)
	if err := copyData(ctx, s.Data(), partial); err != nil {
		return err
	}
	_ = os.Rename(partial, cached) // It fails if another process was quicker.
	return nil
}

func copyData(ctx context.Context, from, to string) error {
	return writeData(exec.CommandContext(ctx, "cp", "-a", from, to))
}

func writeData(command *exec.Cmd) error {
	if out, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("create the server's data: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}
