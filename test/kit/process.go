// Package kit has what tests of the whole program share: a process, a receiver that records, and a proxy. It links
// nothing of the product, so it works with the program of any release.
package kit

import (
	"bytes"
	"io"
	"os/exec"
	"syscall"
)

// Process is a program that runs in the background.
type Process struct {
	Cmd  *exec.Cmd
	Done chan struct{} // It is closed when the process has exited, and all its output is written.
}

// Start starts a command.
func Start(cmd *exec.Cmd) (*Process, error) {
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{Cmd: cmd, Done: make(chan struct{})}
	go func() {
		defer close(p.Done)
		_ = cmd.Wait() // ProcessState has the result.
	}()
	return p, nil
}

// Signal sends a signal, unless the process has exited.
func (p *Process) Signal(signal syscall.Signal) { _ = p.Cmd.Process.Signal(signal) }

// Kill ends the process as kill -9 does, and waits until it is gone.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	<-p.Done
}

// HasExited reports whether Done is closed.
func (p *Process) HasExited() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// ExitCode requires that the process has exited. It is -1 after a signal.
func (p *Process) ExitCode() int { return p.Cmd.ProcessState.ExitCode() }

// Lines returns a writer for a process's output that calls read with each complete line.
func Lines(read func(line string)) io.Writer { return &lineWriter{read: read} }

type lineWriter struct {
	read       func(line string)
	incomplete []byte
}

func (w *lineWriter) Write(p []byte) (int, error) {
	rest := append(w.incomplete, p...)
	for {
		line, after, isComplete := bytes.Cut(rest, []byte("\n"))
		if !isComplete {
			w.incomplete = rest
			return len(p), nil
		}
		w.read(string(line))
		rest = after
	}
}
