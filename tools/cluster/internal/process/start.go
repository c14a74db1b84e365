package process

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"

	"bizra.io/cluster/internal/layout"
)

// Command describes a program that outlives this one.
type Command struct {
	Arguments   []string
	Directory   string
	Environment []string
	Log         string
	// Namespaces are CLONE_NEW* flags.
	Namespaces uintptr
	// Inherited becomes file descriptor 3 and up.
	Inherited []*os.File
}

// Start runs the command in a new session and returns its record, which the caller must save.
func Start(command Command) (Record, error) {
	if err := os.MkdirAll(filepath.Dir(command.Log), 0o755); err != nil {
		return Record{}, err
	}
	log, err := os.OpenFile(command.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return Record{}, err
	}
	defer log.Close()
	process := exec.Command(command.Arguments[0], command.Arguments[1:]...)
	process.Dir, process.Env = command.Directory, command.Environment
	process.Stdout, process.Stderr, process.ExtraFiles = log, log, command.Inherited
	process.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Cloneflags: command.Namespaces}
	if err := process.Start(); err != nil {
		return Record{}, fmt.Errorf("starting %s: %w", command.Arguments[0], err)
	}
	record, err := RecordOf(process.Process.Pid)
	if err != nil {
		return Record{}, err
	}
	// Reap the process if it exits while this program is still running. Otherwise init reaps it.
	go process.Wait() //nolint:errcheck // its log shows why it exited
	return record, nil
}

// Environment returns the environment of every cluster process. Nothing is inherited from the caller, in particular no
// proxy settings.
func Environment(place layout.Layout, instance string) []string {
	return []string{
		"PATH=" + place.Bin + ":/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
		"HOME=/root",
		layout.InstanceVariable + "=" + instance,
	}
}

// Marked finds every running process that has a cluster's ID in its environment, including those that an interrupted
// run started but did not record.
func Marked(instance string) []Record {
	if instance == "" {
		return nil
	}
	marker := []byte(layout.InstanceVariable + "=" + instance)
	var found []Record
	for _, pid := range All() {
		environment, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
		if err != nil || !HasVariable(environment, marker) {
			continue
		}
		if record, err := RecordOf(pid); err == nil && record.Alive() {
			found = append(found, record)
		}
	}
	return found
}

// HasVariable searches a block of NUL-terminated assignments for one assignment.
func HasVariable(environment, assignment []byte) bool {
	for entry := range bytes.SplitSeq(environment, []byte{0}) {
		if bytes.Equal(entry, assignment) {
			return true
		}
	}
	return false
}

// All lists the pids of the machine.
func All() []int {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var pids []int
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Children returns the command lines of the processes whose parent is `parent`, by PID. It does not interpret the
// subcommand of a multi-call binary, so callers compare the arguments.
func Children(parent int) map[int][]string {
	children := map[int][]string{}
	for _, pid := range All() {
		status, err := StatusOf(pid)
		if err != nil || status.Parent != parent {
			continue
		}
		if line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); err == nil {
			var arguments []string
			for argument := range bytes.SplitSeq(bytes.TrimRight(line, "\x00"), []byte{0}) {
				arguments = append(arguments, string(argument))
			}
			children[pid] = arguments
		}
	}
	return children
}
