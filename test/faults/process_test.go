package faults

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
)

// process is one execution of a program.
type process struct {
	cmd    *exec.Cmd
	exited chan struct{}
	output string // its last lines; complete when exited is closed

	isKilled    atomic.Bool            // by a fault
	hasStreamed atomic.Bool            // The start of `run` is over.
	admin       atomic.Pointer[string] // the address of /readyz
}

// spawn starts a program, and kills it when the test ends. Only the program under test connects through the proxy.
func (r *run) spawn(path string, args ...string) (*process, error) {
	p := &process{exited: make(chan struct{})}
	ctx, cancel := context.WithCancel(r.t.Context())
	p.cmd = exec.CommandContext(ctx, path, append([]string{"--config", r.config}, args...)...)
	kill := func() {
		p.isKilled.Store(true)
		cancel()
		<-p.exited
	}
	p.cmd.Env = withoutSettings()
	if path == program {
		through := &proxy{run: r, sender: byCommand, kill: kill}
		if args[0] == "run" {
			through.sender = byRelay
		}
		variables, err := r.variables(ctx, through)
		if err != nil {
			cancel()
			return nil, err
		}
		p.cmd.Env = append(p.cmd.Env, variables...)
	}
	output, err := p.cmd.StdoutPipe()
	if err == nil {
		p.cmd.Stderr = p.cmd.Stdout
		err = p.cmd.Start()
	}
	if err != nil {
		cancel()
		return nil, fmt.Errorf("start %s: %w", path, err)
	}
	name := fmt.Sprintf("%s[%d]", args[0], p.cmd.Process.Pid)
	r.log.printf("%s: starts with %q", name, args)
	r.goroutines.Go(func() {
		defer cancel()
		defer close(p.exited)
		for lines := bufio.NewScanner(output); lines.Scan(); {
			r.log.printf("%s: %s", name, lines.Text())
			p.readLine(lines.Text())
		}
		_ = p.cmd.Wait() // ProcessState has the result.
		r.log.printf("%s: %s", name, p.cmd.ProcessState)
	})
	return p, nil
}

// withoutSettings returns the environment without the test's variables, which the program would read as settings.
func withoutSettings() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "CDC_RELAY_") })
}

// variables returns the environment of the program under test.
func (r *run) variables(ctx context.Context, through *proxy) (variables []string, err error) {
	urls := map[string]string{"CDC_RELAY_DATABASE_URL": r.URL}
	if r.pooledURL != "" {
		urls = map[string]string{"CDC_RELAY_DATABASE_URL": r.pooledURL, "CDC_RELAY_DATABASE_REPLICATION_URL": r.URL}
	}
	for name, url := range urls {
		proxied, err := through.listen(ctx, url)
		if err != nil {
			return nil, fmt.Errorf("start the proxy: %w", err)
		}
		variables = append(variables, name+"="+proxied)
	}
	if !isRealTime() { // Release 0.4.0 rejects the variable.
		variables = append(variables, tempo.Variable+"="+os.Getenv(tempo.Variable))
	}
	return variables, nil
}

func (p *process) readLine(line string) {
	p.output = p.output[max(0, len(p.output)-600):] + line + "\n"
	var entry struct{ Message, Address string }
	if json.Unmarshal([]byte(line), &entry) != nil {
		return
	}
	if entry.Message == "streaming" {
		p.hasStreamed.Store(true)
	}
	if entry.Address != "" && strings.Contains(entry.Message, "admin") {
		p.admin.Store(&entry.Address)
	}
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// exitCode requires that the process has exited. It is -1 after a signal.
func (p *process) exitCode() int { return p.cmd.ProcessState.ExitCode() }
