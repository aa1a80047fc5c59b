package main

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
)

// application prints a line when it begins a request, and one with the event's id when it has finished.
const application = `import os, time

def app(environ, respond):
    os.write(1, b"began\n")
    environ["wsgi.input"].read()
    time.sleep(%g)
    os.write(1, ("finished " + environ["HTTP_IDEMPOTENCY_KEY"] + "\n").encode())
    respond("200 OK", [("Content-Length", "0")])
    return []
`

const nginxConfig = `daemon off;
master_process off;
pid nginx.pid;
events { worker_connections 4096; }
http {
  access_log off;
  client_body_temp_path temp; proxy_temp_path temp; fastcgi_temp_path temp; uwsgi_temp_path temp; scgi_temp_path temp;
  server { listen %s; location / { proxy_pass http://%s; } }
}
`

// startGunicorn starts the small receiver as a real application server: gunicorn with two workers, behind nginx.
func (b *bench) startGunicorn(t *tally) (url string, stop func(), err error) {
	dir, err := os.MkdirTemp(b.dir, "gunicorn")
	if err != nil {
		return "", nil, err
	}
	front, err := freeport.Address()
	if err != nil {
		return "", nil, err
	}
	back, err := freeport.Address()
	if err != nil {
		return "", nil, err
	}
	for name, text := range map[string]string{
		"receiver.py": fmt.Sprintf(application, smallWork.Seconds()), "nginx.conf": fmt.Sprintf(nginxConfig, front, back),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return "", nil, err
		}
	}
	gunicorn := exec.Command("gunicorn", "--workers=2", "--bind="+back, "--log-level=error", "receiver:app")
	gunicorn.Dir = dir
	lines, err := gunicorn.StdoutPipe()
	if err != nil {
		return "", nil, err
	}
	stopGunicorn, err := startServer(gunicorn, back)
	if err != nil {
		return "", nil, err
	}
	go func() {
		for scanner := bufio.NewScanner(lines); scanner.Scan(); {
			if id, finished := strings.CutPrefix(scanner.Text(), "finished "); finished {
				t.accept(id)
			} else {
				t.arrive()
			}
		}
	}()
	stopNginx, err := startServer(exec.Command("nginx", "-p", dir, "-c", "nginx.conf", "-e", "stderr"), front)
	if err != nil {
		stopGunicorn()
		return "", nil, err
	}
	return "http://" + front, func() { stopNginx(); stopGunicorn() }, nil
}

// startServer starts a program, and waits until it listens at an address.
func startServer(server *exec.Cmd, address string) (stop func(), err error) {
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		return nil, err
	}
	stop = func() {
		server.Process.Signal(syscall.SIGTERM)
		server.Wait()
	}
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if conn, err := net.Dial("tcp", address); err == nil {
			return stop, conn.Close()
		}
	}
	stop()
	return nil, fmt.Errorf("%s doesn't listen at %s", server.Path, address)
}
