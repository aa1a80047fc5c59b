// Package temppostgres runs temporary Postgres servers for the demo and for tests, from the server binaries on
// this machine or in a container.
//
// Stop ends a server's processes and removes their files.
package temppostgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
)

// Server is a Postgres that runs until Stop.
type Server struct {
	URL     string // connects to the database postgres as a superuser
	Version string
	From    string // "local binaries in …" or "image …"

	stop func() error
	data string // the data directory, "" in a container
	bin  string
	as   *syscall.Credential // the server's user; nil for the user of this process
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
	BackupOf *Server           // a running local server, from whose base backup StartLocal starts
	Standby  bool              // with BackupOf: follow that server until a promotion
	// Cache is a directory in which StartLocal keeps the result of initdb, because a copy takes a fifth of the time. All
	// servers from one cache have the same system identifier. It is "" for none.
	Cache string
}

// settings enables logical decoding, and disables fsync because the data is temporary.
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
		return nil, hint.Wrap(errors.New("this machine has neither Postgres server binaries nor a Docker daemon"),
			"install Postgres (on Debian: apt-get install postgresql) or start a Docker daemon")
	}
	if err != nil {
		return nil, fmt.Errorf("found no local server binaries, and Docker failed: %w", err)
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

// ErrNoDocker means that no Docker daemon is reachable.
var ErrNoDocker = errors.New("no Docker daemon is reachable")

// DefaultImage is the image of a container unless Options.Image is set.
const DefaultImage = "postgres:17"

// Runner starts a container that trusts all clients, and publishes its port 5432 at a loopback address.
type Runner func(ctx context.Context, image string, command []string) (address string, remove func() error, err error)

// StartContainer starts a server in a container.
func StartContainer(ctx context.Context, o Options, run Runner) (*Server, error) {
	image, command := cmp.Or(o.Image, DefaultImage), []string{"postgres"}
	for name, value := range o.settings() {
		command = append(command, "-c", name+"="+value)
	}
	address, remove, err := run(ctx, image, command)
	if err != nil {
		return nil, fmt.Errorf("start a container from %s: %w", image, err)
	}
	s := &Server{From: "image " + image, URL: "postgres://postgres@" + address + "/postgres?sslmode=disable", stop: remove}
	if err := s.awaitContainer(ctx); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// dockerRun is a Runner that calls the docker command, so that the product links no Docker client.
func dockerRun(ctx context.Context, image string, command []string) (string, func() error, error) {
	if _, err := docker(ctx, "version"); err != nil {
		return "", nil, fmt.Errorf("%w: %w", ErrNoDocker, err)
	}
	id, err := docker(ctx, append([]string{
		"run", "--detach", "--rm", "--publish", "127.0.0.1::5432", "--env", "POSTGRES_HOST_AUTH_METHOD=trust", image,
	}, command...)...)
	if err != nil {
		return "", nil, err
	}
	remove := func() error {
		_, err := docker(context.WithoutCancel(ctx), "rm", "--force", "--volumes", id)
		return err
	}
	address, err := docker(ctx, "port", id, "5432/tcp")
	if err != nil {
		return "", nil, errors.Join(err, remove())
	}
	return address, remove, nil
}

func docker(ctx context.Context, args ...string) (stdout string, err error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, "docker", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("docker %s: %w: %s", args[0], err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

func (s *Server) awaitContainer(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 90*time.Second)
	defer cancel()
	for {
		if err := s.readVersion(ctx); err == nil || backoff.Sleep(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}
