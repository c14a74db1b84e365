// Package process starts the cluster's daemons, records them, and kills exactly those. PIDs are reused, so a record
// holds both the PID and the process's start time.
package process

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/layout"
)

// Record identifies one process until the machine reboots.
type Record struct {
	Pid int
	// Started is in clock ticks since boot, field 22 of /proc/<pid>/stat.
	Started uint64
}

// Status is the part of /proc/<pid>/stat that is needed here.
type Status struct {
	Name    string
	State   byte
	Parent  int
	Started uint64
}

// ParseStatus parses a line of /proc/<pid>/stat. The name is in parentheses and may itself contain parentheses and
// spaces.
func ParseStatus(line string) (Status, error) {
	open, closed := strings.IndexByte(line, '('), strings.LastIndexByte(line, ')')
	if open < 0 || closed < open {
		return Status{}, fmt.Errorf("no program name in %q", line)
	}
	fields := strings.Fields(line[closed+1:])
	if len(fields) < 20 {
		return Status{}, fmt.Errorf("only %d fields after the name in %q", len(fields), line)
	}
	parent, err := strconv.Atoi(fields[1])
	if err != nil {
		return Status{}, fmt.Errorf("parent in %q: %w", line, err)
	}
	started, err := strconv.ParseUint(fields[19], 10, 64)
	if err != nil {
		return Status{}, fmt.Errorf("start time in %q: %w", line, err)
	}
	return Status{Name: line[open+1 : closed], State: fields[0][0], Parent: parent, Started: started}, nil
}

// StatusOf reads the status of a process.
func StatusOf(pid int) (Status, error) {
	data, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Status{}, err
	}
	return ParseStatus(string(data))
}

// RecordOf returns the record of a running process.
func RecordOf(pid int) (Record, error) {
	status, err := StatusOf(pid)
	if err != nil {
		return Record{}, fmt.Errorf("process %d has exited: %w", pid, err)
	}
	return Record{Pid: pid, Started: status.Started}, nil
}

// Read reads a record file. A missing file gives the zero record, which is not alive.
func Read(path string) (Record, error) {
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, err
	}
	var record Record
	if _, err := fmt.Sscanf(string(data), "%d %d", &record.Pid, &record.Started); err != nil {
		return Record{}, fmt.Errorf("%s is not a process record: %w", path, err)
	}
	return record, nil
}

// Write saves the record to a file.
func (r Record) Write(path string) error {
	return layout.WriteFile(path, fmt.Appendf(nil, "%d %d\n", r.Pid, r.Started), 0o644)
}

// Alive reports whether this exact process is still running. A zombie is not alive.
func (r Record) Alive() bool {
	if r.Pid <= 1 {
		return false
	}
	status, err := StatusOf(r.Pid)
	return err == nil && status.Started == r.Started && status.State != 'Z' && status.State != 'X'
}

// WaitReaped waits until exited processes have left the process table. That depends on their parent, which is now the
// machine's init. Some init programs reap only every few seconds, so a timeout is not an error.
func WaitReaped(records []Record, timeout time.Duration) {
	deadline := time.Now().Add(timeout)
	for _, record := range records {
		for time.Now().Before(deadline) {
			status, err := StatusOf(record.Pid)
			if err != nil || status.Started != record.Started {
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// Kill kills the process immediately. It opens the pidfd before it compares the start time, so that the PID cannot be
// reused between the check and the signal.
func (r Record) Kill() error {
	if r.Pid <= 1 || r.Pid == os.Getpid() {
		return nil
	}
	descriptor, err := unix.PidfdOpen(r.Pid, 0)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EINVAL) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("opening process %d: %w", r.Pid, err)
	}
	defer unix.Close(descriptor)
	if !r.Alive() {
		return nil
	}
	if err := unix.PidfdSendSignal(descriptor, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("killing process %d: %w", r.Pid, err)
	}
	return nil
}

// KillAll kills all the processes and waits until they have exited.
func KillAll(records []Record, timeout time.Duration) error {
	var failures []error
	for _, record := range records {
		failures = append(failures, record.Kill())
	}
	deadline := time.Now().Add(timeout)
	for _, record := range records {
		for record.Alive() {
			if time.Now().After(deadline) {
				failures = append(failures, fmt.Errorf("process %d did not exit; `cat /proc/%d/stack` may show what it is waiting for",
					record.Pid, record.Pid))
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	return errors.Join(failures...)
}
