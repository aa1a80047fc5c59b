package temppostgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/backoff"
)

// ErrNoDocker says that no Docker daemon answers.
var ErrNoDocker = errors.New("no Docker daemon answers")

// DefaultImage is what containers are started from unless another is named.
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
