package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

const ticksPerSecond = 100 // USER_HZ, everywhere on Linux

// machineIdle returns the total idle time of all CPUs.
//
// https://man7.org/linux/man-pages/man5/proc_stat.5.html
func machineIdle() (time.Duration, error) {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0, err
	}
	var user, nice, system, idle, waiting int64
	_, err = fmt.Sscanf(string(text), "cpu %d %d %d %d %d", &user, &nice, &system, &idle, &waiting)
	return time.Duration(idle+waiting) * time.Second / ticksPerSecond, err
}

// process is a part of /proc/PID/stat.
type process struct {
	parent   int
	own      time.Duration // CPU time of all threads
	children time.Duration // CPU time of the children that have exited
}

func readProcess(pid int) (process, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return process{}, err
	}
	// pid (name) state ppid …; the name may contain parentheses.
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:]))
	if len(fields) < 15 {
		return process{}, fmt.Errorf("read /proc/%d/stat: too few fields", pid)
	}
	ticks := func(index int) time.Duration {
		n, _ := strconv.ParseInt(fields[index], 10, 64)
		return time.Duration(n) * time.Second / ticksPerSecond
	}
	parent, err := strconv.Atoi(fields[1])
	return process{parent: parent, own: ticks(11) + ticks(12), children: ticks(13) + ticks(14)}, err
}

// preciseCPU returns the CPU time of a process with one thread to the nanosecond, if the kernel provides it. Ticks are
// too coarse for low rates: 500 inserts take only a few ticks.
func preciseCPU(pid int, fallback time.Duration) time.Duration {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/schedstat", pid))
	var used time.Duration
	if _, err := fmt.Sscan(string(text), &used); err != nil || used == 0 {
		return fallback
	}
	return used
}

// exited is the key of postgresProcesses for the sum of all processes that have exited.
const exited = 0

// postgresProcesses returns the CPU time of the server's processes by process id.
func (b *bench) postgresProcesses() (map[int]time.Duration, error) {
	postmaster, err := b.server.PID()
	if err != nil {
		return nil, err
	}
	// A process that exits during the scan would be missing from both its own entry and the sum.
	for {
		before, err := readProcess(postmaster)
		if err != nil {
			return nil, err
		}
		used := familyCPU(postmaster)
		if after, err := readProcess(postmaster); err != nil || after.children == before.children {
			used[exited] = before.children
			return used, err
		}
	}
}

// familyCPU returns the CPU time of a process and of its children that still exist.
func familyCPU(parent int) map[int]time.Duration {
	used := make(map[int]time.Duration)
	folders, _ := filepath.Glob("/proc/[0-9]*")
	for _, folder := range folders {
		pid, _ := strconv.Atoi(filepath.Base(folder))
		if p, err := readProcess(pid); err == nil && (pid == parent || p.parent == parent) {
			used[pid] = preciseCPU(pid, p.own)
		}
	}
	return used
}

// postgresCPU returns the CPU time of the server's processes, including those that have exited.
func (b *bench) postgresCPU() (all time.Duration, err error) {
	processes, err := b.postgresProcesses()
	for _, used := range processes {
		all += used
	}
	return all, err
}

// postgresFor returns the time that the server's processes spend on something.
func (b *bench) postgresFor(do func() error) (time.Duration, error) {
	before, err := b.postgresCPU()
	if err != nil {
		return 0, err
	}
	if err := do(); err != nil {
		return 0, err
	}
	after, err := b.postgresCPU()
	return after - before, err
}
