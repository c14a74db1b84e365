package cleanup

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"bizra.io/cluster/internal/cgroup"
	"bizra.io/cluster/internal/layout"
	"bizra.io/cluster/internal/loopdevice"
	"bizra.io/cluster/internal/machine"
	"bizra.io/cluster/internal/network"
	"bizra.io/cluster/internal/process"
)

// Finding is the result of one check.
type Finding struct {
	// Kind is the type of resource that was checked.
	Kind string
	// Left lists the resources that still exist.
	Left []string
}

// Inspect looks for everything that a cluster may leave on a machine.
func Inspect(place layout.Layout, state layout.State, hierarchies []cgroup.Hierarchy) ([]Finding, error) {
	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("reading the mount table: %w", err)
	}
	devices, err := loopdevice.List()
	if err != nil {
		return nil, err
	}
	links, err := network.Links(place)
	if err != nil {
		return nil, err
	}
	others, err := network.Others(place)
	if err != nil {
		return nil, err
	}
	state = machine.ToRestore(state, others)
	var loops []string
	for _, device := range loopdevice.Below(devices, place.Dir) {
		loops = append(loops, device.Path+" ("+device.Backing+")")
	}
	var processes []string
	for _, record := range processesOf(place, state, hierarchies) {
		status, err := process.StatusOf(record.Pid)
		if err == nil {
			processes = append(processes, fmt.Sprintf("%d (%s)", record.Pid, status.Name))
		}
	}
	var directories []string
	for _, directory := range append([]string{place.Dir, place.Disk()}, state.CreatedFolders...) {
		if _, err := os.Lstat(directory); !errors.Is(err, fs.ErrNotExist) {
			directories = append(directories, directory)
		}
	}
	rules := slices.DeleteFunc(machine.FirewallRules(place), func(rule string) bool { return slices.Contains(state.FirewallRules, rule) })
	return []Finding{
		{"processes", processes},
		{"mounts", MountsBelow(string(table), place.Dir)},
		{"loop devices", loops},
		{"namespaces", Namespaces(state)},
		{"links and routes", links},
		{"cgroups", cgroup.Existing(hierarchies, place.Cgroup())},
		{"iptables and nftables rules", rules},
		{"kernel settings", changedSettings(state)},
		{"folders", directories},
	}, nil
}

// MountsBelow returns the mount points under a directory, from a mount table.
func MountsBelow(table, directory string) []string {
	var found []string
	for line := range strings.SplitSeq(table, "\n") {
		if fields := strings.Fields(line); len(fields) > 4 {
			// Whitespace and backslashes are written as octal escapes.
			point := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(fields[4])
			if strings.HasPrefix(point, strings.TrimSuffix(directory, "/")+"/") {
				found = append(found, point)
			}
		}
	}
	return found
}

// Namespaces finds the namespaces, other than this process's, that are still held by processes with the cluster's ID. A
// node's namespaces exist exactly as long as its processes.
func Namespaces(state layout.State) []string {
	own, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return nil
	}
	seen := map[string]bool{}
	var found []string
	for _, record := range process.Marked(state.Instance) {
		name, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", record.Pid))
		if err == nil && name != own && !seen[name] {
			seen[name] = true
			found = append(found, name)
		}
	}
	return found
}

func changedSettings(state layout.State) []string {
	var changed []string
	for setting, value := range state.Sysctls {
		now, err := os.ReadFile(filepath.Join("/proc/sys", setting))
		if err == nil && strings.TrimSpace(string(now)) != value {
			changed = append(changed, setting)
		}
	}
	return changed
}
