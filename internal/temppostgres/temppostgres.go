// Package temppostgres runs temporary Postgres servers for the demo and for tests, from the server binaries on
// this machine or in a container.
//
// Stop ends a server's processes and removes their files.
package temppostgres

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"syscall"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/hint"
)

// Server is a Postgres that runs until Stop.
type Server struct {
	URL     string // of its database postgres, as a superuser
	Version string
	From    string // "local binaries in …" or "image …"

	stop func() error
	data string // the data directory, "" in a container
	bin  string
	as   *syscall.Credential // user of the server; nil for that of this process
	port int
}

// Stop ends the server and removes its data. It may be called more than once.
func (s *Server) Stop() error {
	stop := s.stop
	s.stop = func() error { return nil }
	return stop()
}

// Options configure a Server.
type Options struct {
	BinDir   string            // directory of the server binaries; "" to search for them
	Settings map[string]string // for postgresql.conf, in addition to those for logical decoding
	Image    string            // for StartContainer; "" is postgres:17
	CopyOf   *Server           // a halted local server whose data StartLocal copies; nil for an empty database
}

// settings has logical decoding, and no fsync, since the data is temporary.
func (o Options) settings() map[string]string {
	all := map[string]string{
		"wal_level": "logical", "max_replication_slots": "64", "max_wal_senders": "64", "max_connections": "200",
		"fsync": "off", "shared_buffers": "128MB", "max_wal_size": "2GB", "checkpoint_timeout": "15min",
		"logging_collector": "off", "autovacuum_naptime": "10s",
	}
	maps.Copy(all, o.Settings)
	return all
}

// Start starts a server from local binaries, or in a container if there are none.
func Start(ctx context.Context, o Options) (*Server, error) {
	server, err := StartLocal(ctx, o)
	if !errors.Is(err, ErrNoBinaries) {
		return server, err
	}
	server, err = StartContainer(ctx, o, dockerRun)
	if errors.Is(err, ErrNoDocker) {
		return nil, hint.Wrap(errors.New("neither Postgres server binaries nor a Docker daemon on this machine"),
			"install Postgres (on Debian: apt-get install postgresql) or start a Docker daemon")
	}
	if err != nil {
		return nil, fmt.Errorf("no local server binaries, and in a container: %w", err)
	}
	return server, nil
}

// readVersion connects to the server once.
func (s *Server) readVersion(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, s.URL)
	if err != nil {
		return fmt.Errorf("connect to the temporary Postgres: %w", err)
	}
	s.Version = conn.PgConn().ParameterStatus("server_version")
	return conn.Close(ctx)
}
