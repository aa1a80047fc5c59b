package temppostgres

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
)

// ErrNoBinaries means that this machine has no Postgres server binaries.
var ErrNoBinaries = errors.New("no Postgres server binaries found")

// StartLocal starts a server from binaries on this machine. Postgres refuses to run as root, so if root calls
// it, the server runs as user postgres or nobody.
func StartLocal(ctx context.Context, o Options) (*Server, error) {
	if source := cmp.Or(o.CopyOf, o.BackupOf); source != nil {
		o.BinDir = source.bin
	}
	bin, err := FindBinaries(o.BinDir)
	if err != nil {
		return nil, err
	}
	as, err := serverOwner()
	if err != nil {
		return nil, err
	}
	data, err := os.MkdirTemp("", "cdc-relay-postgres-")
	if err != nil {
		return nil, fmt.Errorf("create the data directory: %w", err)
	}
	s := &Server{From: "local binaries in " + bin, bin: bin, data: data, as: as}
	s.stop = s.stopLocal
	if err := s.initialize(ctx, o); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	if err := s.StartAgain(ctx); err != nil {
		return nil, errors.Join(err, s.Stop())
	}
	return s, nil
}

// FindBinaries returns a directory with both initdb and postgres.
func FindBinaries(preferred string) (string, error) {
	candidates := []string{preferred}
	if preferred == "" {
		candidates, _ = filepath.Glob("/usr/lib/postgresql/*/bin")
		slices.SortFunc(candidates, func(a, b string) int { return majorOf(b) - majorOf(a) })
		if initdb, err := exec.LookPath("initdb"); err == nil {
			if resolved, err := filepath.EvalSymlinks(initdb); err == nil {
				candidates = append(candidates, filepath.Dir(resolved))
			}
		}
		more, _ := filepath.Glob("/opt/homebrew/opt/postgresql*/bin")
		candidates = append(append(candidates, more...), "/usr/local/pgsql/bin", "/usr/pgsql/bin")
	}
	for _, dir := range candidates {
		if isExecutable(filepath.Join(dir, "initdb")) && isExecutable(filepath.Join(dir, "postgres")) {
			return dir, nil
		}
	}
	return "", ErrNoBinaries
}

func majorOf(bin string) int {
	major, _ := strconv.Atoi(filepath.Base(filepath.Dir(bin)))
	return major
}

func isExecutable(path string) bool {
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && info.Mode()&0o111 != 0
}

// serverOwner returns the user that the server runs as, or nil for the user of this process.
func serverOwner() (*syscall.Credential, error) {
	if os.Geteuid() != 0 {
		return nil, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		account, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, _ := strconv.ParseUint(account.Uid, 10, 32)
		gid, _ := strconv.ParseUint(account.Gid, 10, 32)
		return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, nil
	}
	return nil, errors.New("a Postgres server can't run as root, and there is no user postgres or nobody")
}

// Command runs one of a local server's programs as the server's user.
func (s *Server) Command(ctx context.Context, binary string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, binary), args...)
	cmd.Dir = s.data
	cmd.Env = append(os.Environ(), "LC_ALL=C.UTF-8")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.as}
	return cmd
}

func (s *Server) initialize(ctx context.Context, o Options) error {
	if s.as != nil {
		if err := os.Chown(s.data, int(s.as.Uid), int(s.as.Gid)); err != nil {
			return fmt.Errorf("change the owner of the data directory: %w", err)
		}
	}
	if err := s.createData(ctx, o); err != nil {
		return err
	}
	port, err := freeport.Reserve()
	if err != nil {
		return err
	}
	s.port, s.URL = port, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", port)
	settings := o.settings()
	settings["listen_addresses"] = "127.0.0.1"
	settings["port"] = strconv.Itoa(port)
	settings["unix_socket_directories"] = s.data
	var conf strings.Builder
	for name, value := range settings {
		fmt.Fprintf(&conf, "%s = '%s'\n", name, strings.ReplaceAll(value, "'", "''"))
	}
	file, err := os.OpenFile(filepath.Join(s.Data(), "postgresql.conf"), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		return fmt.Errorf("open postgresql.conf: %w", err)
	}
	_, err = file.WriteString(conf.String())
	return errors.Join(err, file.Close())
}

// Data returns the data directory of a local server.
func (s *Server) Data() string { return filepath.Join(s.data, "data") }

// Port is a local server's port on the loopback address.
func (s *Server) Port() int { return s.port }

// StartAgain starts a local server that was halted or killed, and waits until it accepts connections.
func (s *Server) StartAgain(ctx context.Context) error {
	out, err := s.Command(ctx, "pg_ctl", "start", "-w", "-t", "120", "-D", s.Data(),
		"-l", filepath.Join(s.data, "log")).CombinedOutput()
	if err != nil {
		log, _ := os.ReadFile(filepath.Join(s.data, "log"))
		return fmt.Errorf("start Postgres: %w: %s %s", err, bytes.TrimSpace(out), bytes.TrimSpace(log))
	}
	return s.readVersion(ctx)
}

// Halt stops a local server, and keeps its data. The mode is one of pg_ctl: smart, fast or immediate.
func (s *Server) Halt(ctx context.Context, mode string) error {
	out, err := s.Command(ctx, "pg_ctl", "stop", "-w", "-t", "60", "-m", mode, "-D", s.Data()).CombinedOutput()
	if err != nil {
		return fmt.Errorf("stop Postgres: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// PID returns the process id of a local server's main process, the parent of all others.
func (s *Server) PID() (int, error) {
	text, err := os.ReadFile(filepath.Join(s.Data(), "postmaster.pid"))
	if err != nil {
		return 0, fmt.Errorf("find the server's process: %w", err)
	}
	line, _, _ := strings.Cut(string(text), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(line))
	if err != nil || pid <= 1 {
		return 0, fmt.Errorf("postmaster.pid begins with %q, not a process id", line)
	}
	return pid, nil
}

func (s *Server) stopLocal() error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	var stopped error
	if _, err := os.Stat(filepath.Join(s.Data(), "postmaster.pid")); err == nil {
		stopped = s.Halt(ctx, "immediate")
	}
	return errors.Join(stopped, os.RemoveAll(s.data))
}
