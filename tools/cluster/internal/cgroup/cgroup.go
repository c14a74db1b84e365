// Package cgroup creates and removes the cluster's control groups. It supports cgroup v1 (one hierarchy for each
// controller) and the single cgroup v2 hierarchy.
package cgroup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Hierarchy is one mounted tree of control groups.
type Hierarchy struct {
	Mount   string
	Version int
	// Cpuset is true if a new group needs its CPUs and memory nodes set before it accepts processes.
	Cpuset bool
}

// Discover finds the hierarchies that kubelets and containers will use.
func Discover() ([]Hierarchy, error) {
	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("reading the mount table: %w", err)
	}
	hierarchies := Parse(string(table))
	if len(hierarchies) == 0 {
		return nil, errors.New("no cgroup file system is mounted; containers cannot run on this machine")
	}
	return hierarchies, nil
}

// Parse reads a mount table. In hybrid mode, a v2 hierarchy without controllers exists alongside the v1 hierarchies.
// runc creates groups there too, so it is included for cleanup.
func Parse(table string) []Hierarchy {
	var first, second []Hierarchy
	for line := range strings.SplitSeq(table, "\n") {
		before, after, ok := strings.Cut(line, " - ")
		fields, kind := strings.Fields(before), strings.Fields(after)
		if !ok || len(fields) < 5 || len(kind) < 3 {
			continue
		}
		switch kind[0] {
		case "cgroup":
			hierarchy := Hierarchy{Mount: fields[4], Version: 1}
			for option := range strings.SplitSeq(kind[2], ",") {
				hierarchy.Cpuset = hierarchy.Cpuset || option == "cpuset"
			}
			first = append(first, hierarchy)
		case "cgroup2":
			second = append(second, Hierarchy{Mount: fields[4], Version: 2})
		}
	}
	return append(first, second[:min(1, len(second))]...)
}

// Create creates a group and its parents, ready to accept processes.
func Create(hierarchies []Hierarchy, group string) error {
	for _, hierarchy := range hierarchies {
		current := hierarchy.Mount
		for part := range strings.SplitSeq(group, "/") {
			parent := current
			current = filepath.Join(current, part)
			if hierarchy.Version == 2 {
				if err := delegate(parent); err != nil {
					return err
				}
			}
			if err := os.Mkdir(current, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("creating cgroup %s (needs root and a writable hierarchy): %w", current, err)
			}
			if hierarchy.Cpuset {
				for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
					if err := inherit(parent, current, file); err != nil {
						return err
					}
				}
			}
		}
	}
	return nil
}

func inherit(parent, child, file string) error {
	value, err := os.ReadFile(filepath.Join(parent, file))
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(child, file), value, 0o644)
}

// delegate lets the children of a version 2 group use every controller that the group has.
func delegate(group string) error {
	controllers, err := os.ReadFile(filepath.Join(group, "cgroup.controllers"))
	if err != nil {
		return err
	}
	for controller := range strings.FieldsSeq(string(controllers)) {
		// Some controllers cannot be enabled (cpu with real-time tasks). Containers need only the others.
		_ = os.WriteFile(filepath.Join(group, "cgroup.subtree_control"), []byte("+"+controller), 0o644)
	}
	return nil
}

// Join moves a process, and therefore its future children, into a group.
func Join(hierarchies []Hierarchy, group string, pid int) error {
	for _, hierarchy := range hierarchies {
		file := filepath.Join(hierarchy.Mount, group, "cgroup.procs")
		if err := os.WriteFile(file, []byte(strconv.Itoa(pid)), 0o644); err != nil {
			return fmt.Errorf("moving process %d into %s: %w", pid, filepath.Dir(file), err)
		}
	}
	return nil
}

// Processes lists the pids in a group and all groups below it.
func Processes(hierarchies []Hierarchy, group string) []int {
	seen := map[int]bool{}
	var pids []int
	for _, hierarchy := range hierarchies {
		root := filepath.Join(hierarchy.Mount, group)
		// A group may be removed during the walk, in which case it has no processes.
		_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || entry.Name() != "cgroup.procs" {
				return nil
			}
			data, _ := os.ReadFile(path)
			for field := range strings.FieldsSeq(string(data)) {
				if pid, err := strconv.Atoi(field); err == nil && pid > 0 && !seen[pid] {
					seen[pid] = true
					pids = append(pids, pid)
				}
			}
			return nil
		})
	}
	return pids
}

// Remove deletes a group and its descendants. It waits for the kernel to release processes that have just exited.
func Remove(hierarchies []Hierarchy, group string, timeout time.Duration) error {
	deadline := time.Now().Add(timeout)
	for {
		left := Existing(hierarchies, group)
		for _, root := range left {
			removeTree(root)
		}
		if left = Existing(hierarchies, group); len(left) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("these cgroups are still busy: %s", strings.Join(left, " "))
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func removeTree(group string) {
	entries, err := os.ReadDir(group)
	if err != nil {
		return
	}
	for _, entry := range entries {
		if entry.IsDir() {
			removeTree(filepath.Join(group, entry.Name()))
		}
	}
	// A cgroup can be removed only with rmdir. The caller retries while it is busy.
	_ = os.Remove(group)
}

// Existing lists the directories of a group that exist.
func Existing(hierarchies []Hierarchy, group string) []string {
	var found []string
	for _, hierarchy := range hierarchies {
		directory := filepath.Join(hierarchy.Mount, group)
		if _, err := os.Stat(directory); err == nil {
			found = append(found, directory)
		}
	}
	return found
}
