// Package cleanup removes a complete or partly created cluster, and then checks for leftovers.
package cleanup

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/cgroup"
	"bizra.io/cluster/internal/controlplane"
	"bizra.io/cluster/internal/layout"
	"bizra.io/cluster/internal/loopdevice"
	"bizra.io/cluster/internal/machine"
	"bizra.io/cluster/internal/network"
	"bizra.io/cluster/internal/process"
)

// timeout limits the wait for the kernel to release a resource.
const timeout = 20 * time.Second

// Sweep removes everything. It continues after an error, to remove as much as possible, and returns all errors. The
// caller must hold machine.Lock.
func Sweep(place layout.Layout, state layout.State, hierarchies []cgroup.Hierarchy) error {
	var failures []error
	attempt := func(what string, err error) {
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", what, err))
		}
	}
	ended, err := killAll(place, state, hierarchies)
	attempt("ending processes", err)
	for _, node := range place.Nodes() {
		attempt("disconnecting "+node.Name(), network.DisconnectNode(node, state.Addresses))
	}
	links, err := network.Links(place)
	attempt("listing links", err)
	for _, link := range links {
		attempt("removing link "+link, network.RemoveLink(link))
	}
	// Without its rules, a remaining bridge would forward to the machine's other networks.
	if len(failures) == 0 {
		attempt("removing firewall rules", network.RemoveFirewall(place))
	}
	attempt("removing control groups", cgroup.Remove(hierarchies, place.Cgroup(), timeout))
	attempt("unmounting", unmount(place))
	attempt("releasing loop devices", releaseLoopDevices(place))
	others, err := network.Others(place)
	if err == nil {
		err = machine.Restore(place, machine.ToRestore(state, others))
	}
	attempt("restoring the machine", err)
	if len(failures) > 0 {
		// Keep the state, which a retry needs.
		return errors.Join(failures...)
	}
	if err := machine.RemoveDisk(place); err != nil {
		return err
	}
	if err := os.RemoveAll(place.Dir); err != nil {
		return fmt.Errorf("removing the state directory: %w", err)
	}
	process.WaitReaped(ended, timeout/2)
	return nil
}

// killAll repeats, because a process may have started another just before it was killed.
func killAll(place layout.Layout, state layout.State, hierarchies []cgroup.Hierarchy) (ended []process.Record, err error) {
	for range 5 {
		records := processesOf(place, state, hierarchies)
		names := controlplane.Names
		for _, node := range place.Nodes() {
			names = append(names, node.Name())
		}
		for _, name := range names {
			record, err := process.Read(place.Record(name))
			if err == nil && record.Alive() {
				records = append(records, record)
			}
		}
		if len(records) == 0 {
			return ended, nil
		}
		ended = append(ended, records...)
		if err := process.KillAll(records, timeout); err != nil {
			return ended, err
		}
	}
	return ended, errors.New("new processes keep appearing")
}

// processesOf finds the cluster's processes without their records: by the ID in their environment and by cgroup.
func processesOf(place layout.Layout, state layout.State, hierarchies []cgroup.Hierarchy) []process.Record {
	records := process.Marked(state.Instance)
	known := map[int]bool{}
	for _, record := range records {
		known[record.Pid] = true
	}
	for _, pid := range cgroup.Processes(hierarchies, place.Cgroup()) {
		if record, err := process.RecordOf(pid); err == nil && record.Alive() && !known[pid] {
			records = append(records, record)
		}
	}
	return records
}

func unmount(place layout.Layout) error {
	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return err
	}
	points := MountsBelow(string(table), place.Dir)
	var failures []error
	// Later mounts may be stacked on earlier ones.
	for _, point := range slices.Backward(points) {
		if err := unix.Unmount(point, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) {
			failures = append(failures, fmt.Errorf("%s: %w", point, err))
		}
	}
	return errors.Join(failures...)
}

func releaseLoopDevices(place layout.Layout) error {
	deadline := time.Now().Add(timeout)
	for {
		devices, err := loopdevice.List()
		if err != nil {
			return err
		}
		left := loopdevice.Below(devices, place.Dir)
		if len(left) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s is still attached to %s", left[0].Path, left[0].Backing)
		}
		// The kernel is usually about to detach them automatically.
		if time.Until(deadline) < timeout/2 {
			for _, device := range left {
				if err := loopdevice.Detach(device.Path); err != nil {
					return err
				}
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
}
