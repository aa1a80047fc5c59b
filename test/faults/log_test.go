package faults

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

// runLog has the faults, the steps and the output of all processes of a run. It is safe for concurrent use.
type runLog struct {
	mu    sync.Mutex
	lines []string
}

func (l *runLog) printf(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

func (l *runLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines, "\n") + "\n"
}

// save writes the log to a file that outlasts the test.
func (l *runLog) save() (path string, err error) {
	file, err := os.CreateTemp("", "cdc-relay-faults-*.log")
	if err != nil {
		return "", err
	}
	defer file.Close()
	_, err = file.WriteString(l.String())
	return file.Name(), err
}
