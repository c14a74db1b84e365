package machine

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/layout"
)

// Lock waits until no other cluster is being created or removed. Without it, two clusters could choose the same
// addresses, or each leave the kernel settings for the other to restore. It locks the network namespace, which holds
// the clusters' bridges, and so leaves no file behind.
func Lock() (unlock func(), err error) {
	file, err := os.Open("/proc/self/ns/net")
	if err != nil {
		return nil, fmt.Errorf("opening the network namespace: %w", err)
	}
	if err := unix.Flock(int(file.Fd()), unix.LOCK_EX); err != nil {
		file.Close()
		return nil, fmt.Errorf("locking the network namespace: %w", err)
	}
	return func() { file.Close() }, nil
}

// Inherit copies the machine's original state from a running cluster, given the state directories of all other
// clusters. A new cluster cannot observe that state, because the others have already changed it.
func Inherit(state *layout.State, others []string) {
	for _, directory := range others {
		if other, err := (layout.Layout{Dir: directory}).Load(); err == nil && other.Boot == state.Boot {
			state.Sysctls, state.CreatedFolders, state.LoopDevices = other.Sysctls, other.CreatedFolders, other.LoopDevices
			return
		}
	}
}

// ToRestore returns the part of the state that a stopping cluster must restore. While other clusters run, they need
// the kernel settings, mount points and loop devices, and the last of them restores those.
func ToRestore(state layout.State, others []string) layout.State {
	if len(others) > 0 {
		state.Sysctls, state.CreatedFolders, state.LoopDevices = nil, nil, nil
	}
	return state
}
