// Package machine records the cluster's changes to the host machine, so that `down` can undo them: mount points, kernel
// settings, loop devices and firewall rules.
package machine

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/layout"
	"bizra.io/cluster/internal/loopdevice"
)

// programs must be installed on the machine. packages.txt lists the Debian packages that provide them.
var programs = []string{"runc", "nft", "iptables", "conntrack", "mkfs.xfs", "xfs_growfs"}

// binaries come from build.sh.
var binaries = []string{
	"kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy", "etcd", "coredns",
	"containerd", "containerd-shim-runc-v2", "ctr", "bridge", "host-local", "loopback", "agent", "pause",
}

// settings are the machine-wide kernel settings that a kubelet or Prepare changes.
var settings = []string{
	"vm/overcommit_memory", "vm/panic_on_oom", "kernel/panic", "kernel/panic_on_oops", "kernel/keys/root_maxkeys", "kernel/keys/root_maxbytes",
	inotifyInstances,
}

// inotifyInstances is the per-user limit on inotify instances. The daemons of all nodes run as one user, and many
// machines allow only 128.
const (
	inotifyInstances       = "fs/inotify/max_user_instances"
	inotifyInstancesNeeded = 1024
)

// mountPoints are the directories that every node mounts over.
var mountPoints = []string{"/var/lib/kubelet", "/var/lib/cni", "/var/log"}

// Check reports missing prerequisites before anything is started.
func Check(place layout.Layout) error {
	if os.Geteuid() != 0 {
		return errors.New("the cluster needs root to create namespaces, links and mounts; run this with sudo")
	}
	var missing []string
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			missing = append(missing, program)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("missing programs: %s; install the packages listed in tools/cluster/packages.txt",
			strings.Join(missing, ", "))
	}
	for _, binary := range binaries {
		if _, err := os.Stat(place.Binary(binary)); err != nil {
			return fmt.Errorf("no %s in %s: run tools/cluster/build.sh and set BIZRA_CLUSTER_BIN to the directory it prints",
				binary, place.Bin)
		}
	}
	return nil
}

// BootID returns an ID that changes with every boot.
func BootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(id))
}

// Observe records the machine's state before the cluster changes it.
func Observe(place layout.Layout, state *layout.State) error {
	state.Boot = BootID()
	state.Sysctls = map[string]string{}
	for _, setting := range settings {
		if value, err := os.ReadFile(filepath.Join("/proc/sys", setting)); err == nil {
			state.Sysctls[setting] = strings.TrimSpace(string(value))
		}
	}
	state.LoopDevices = loopdevice.Nodes()
	for _, directory := range mountPoints {
		if _, err := os.Stat(directory); errors.Is(err, fs.ErrNotExist) {
			state.CreatedFolders = append(state.CreatedFolders, directory)
		}
	}
	for _, rule := range rules(place) {
		if rule.needed() {
			state.FirewallChains = append(state.FirewallChains, rule.chain)
		}
	}
	state.FirewallRules = FirewallRules(place)
	return nil
}

// FirewallRules lists the rules that name a link of the cluster.
func FirewallRules(place layout.Layout) []string {
	var found []string
	for _, command := range [][]string{{"iptables-save"}, {"nft", "list", "ruleset"}} {
		// If the program is not installed, it cannot have created any rules.
		text, _ := exec.Command(command[0], command[1:]...).Output()
		found = append(found, linesWith(string(text), place.LinkPrefix())...)
	}
	return found
}

func linesWith(text, name string) []string {
	var found []string
	for line := range strings.SplitSeq(text, "\n") {
		if strings.Contains(line, name) {
			found = append(found, strings.TrimSpace(line))
		}
	}
	return found
}

// Prepare makes the changes that Observe planned.
func Prepare(place layout.Layout, state layout.State) error {
	for _, directory := range mountPoints {
		if err := os.MkdirAll(directory, 0o755); err != nil {
			return fmt.Errorf("creating the mount point %s: %w", directory, err)
		}
	}
	for _, rule := range rules(place) {
		if slices.Contains(state.FirewallChains, rule.chain) && !rule.exists() {
			if output, err := rule.iptables("-I").CombinedOutput(); err != nil {
				return fmt.Errorf("adding a firewall rule for the nodes: %w: %s", err, bytes.TrimSpace(output))
			}
		}
	}
	path := filepath.Join("/proc/sys", inotifyInstances)
	if allowed, err := strconv.Atoi(state.Sysctls[inotifyInstances]); err == nil && allowed < inotifyInstancesNeeded {
		if err := os.WriteFile(path, []byte(strconv.Itoa(inotifyInstancesNeeded)), 0o644); err != nil {
			return fmt.Errorf("raising the inotify instance limit: %w", err)
		}
	}
	return nil
}

// rule allows the nodes' traffic in one chain of the machine's firewall. Traffic between nodes needs a rule because
// Docker's rules also apply to bridged packets. Traffic to the control plane needs one because it runs on the machine
// itself.
type rule struct {
	chain     string
	arguments []string
}

func rules(place layout.Layout) []rule {
	destination := place.Bridge()
	if place.Name != "" {
		// The clusters' own nftables rules restrict this traffic further.
		destination = layout.NamedLinkPrefix + "+"
	}
	return []rule{
		{"FORWARD", []string{"-i", place.Bridge(), "-o", destination, "-j", "ACCEPT"}},
		{"INPUT", []string{"-i", place.Bridge(), "-j", "ACCEPT"}},
	}
}

func (r rule) iptables(action string) *exec.Cmd {
	return exec.Command("iptables", append([]string{action, r.chain}, r.arguments...)...)
}

func (r rule) needed() bool {
	output, err := exec.Command("iptables", "-S", r.chain).Output()
	return err == nil && r.mayDrop(string(output))
}

// mayDrop reports whether a chain, in the format of `iptables -S`, can drop packets.
func (r rule) mayDrop(listed string) bool {
	return strings.TrimSpace(listed) != "-P "+r.chain+" ACCEPT"
}

func (r rule) exists() bool { return r.iptables("-C").Run() == nil }

// Restore undoes every change.
func Restore(place layout.Layout, state layout.State) error {
	var failures []error
	for setting, value := range state.Sysctls {
		path := filepath.Join("/proc/sys", setting)
		if now, err := os.ReadFile(path); err == nil && strings.TrimSpace(string(now)) != value {
			failures = append(failures, os.WriteFile(path, []byte(value), 0o644))
		}
	}
	for _, directory := range state.CreatedFolders {
		// A directory that is not empty is now used by something else.
		if err := unix.Rmdir(directory); err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOTEMPTY) {
			failures = append(failures, fmt.Errorf("removing the mount point %s: %w", directory, err))
		}
	}
	for _, rule := range rules(place) {
		if slices.Contains(state.FirewallChains, rule.chain) && rule.exists() {
			failures = append(failures, rule.iptables("-D").Run())
		}
	}
	if len(state.LoopDevices) > 0 {
		failures = append(failures, deleteLoopDevices(state.LoopDevices))
	}
	return errors.Join(failures...)
}

func deleteLoopDevices(before []string) error {
	devices, err := loopdevice.List()
	if err != nil {
		return err
	}
	var attached []string
	for _, device := range devices {
		attached = append(attached, filepath.Base(device.Path))
	}
	var failures []error
	for _, name := range loopdevice.Nodes() {
		if !slices.Contains(before, name) && !slices.Contains(attached, name) {
			failures = append(failures, loopdevice.Delete(name))
		}
	}
	return errors.Join(failures...)
}

// Size returns the number of CPUs and the memory in MiB.
func Size() (cores, mebibytes int, err error) {
	var information unix.Sysinfo_t
	if err := unix.Sysinfo(&information); err != nil {
		return 0, 0, fmt.Errorf("reading the machine's memory size: %w", err)
	}
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(0, &set); err != nil {
		return 0, 0, fmt.Errorf("reading the machine's CPU count: %w", err)
	}
	return set.Count(), int(uint64(information.Totalram) * uint64(information.Unit) >> 20), nil
}
