package layout

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// State holds what a later run needs to repair or remove the cluster.
type State struct {
	// Instance is the random ID in the environment of every process of this cluster.
	Instance string `json:"instance"`
	// Name and Size are those of a named cluster's Layout.
	Name string `json:"name,omitempty"`
	Size int    `json:"size,omitempty"`
	// Bin is the directory of the binaries that the cluster was started with.
	Bin string `json:"bin"`
	// Boot is the machine's boot ID. If it has changed, none of the cluster's processes is running.
	Boot string `json:"boot"`
	// Complete is false until the first `up` has finished.
	Complete  bool      `json:"complete"`
	Addresses Addresses `json:"addresses"`
	// CreatedFolders are mount points that did not exist on the machine before.
	CreatedFolders []string `json:"createdFolders"`
	// Sysctls are the original values of the kernel settings that a kubelet changes.
	Sysctls map[string]string `json:"sysctls"`
	// LoopDevices are the loop devices that existed before the cluster.
	LoopDevices []string `json:"loopDevices"`
	// FirewallChains are the iptables chains in which the cluster added a rule for the nodes' traffic.
	FirewallChains []string `json:"firewallChains"`
	// FirewallRules are rules that mentioned the cluster's links before it was created. They are never removed.
	FirewallRules []string `json:"firewallRules"`
}

// NewInstance returns a new random ID.
func NewInstance() string {
	id := make([]byte, 12)
	rand.Read(id) //nolint:errcheck // documented to never fail
	return hex.EncodeToString(id)
}

// ErrNoState means that no cluster is recorded in the state directory.
var ErrNoState = errors.New("no cluster is recorded")

// Load reads the state of the cluster.
func (l Layout) Load() (State, error) {
	data, err := os.ReadFile(l.Path("state.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return State{}, ErrNoState
	}
	if err != nil {
		return State{}, fmt.Errorf("reading the cluster's state: %w", err)
	}
	var state State
	if err := json.Unmarshal(data, &state); err != nil {
		return State{}, fmt.Errorf("%s is not readable; run `cluster down`, then `cluster up`: %w", l.Path("state.json"), err)
	}
	return state, nil
}

// Save replaces the state atomically, so that an interrupted run leaves either the old or the new state.
func (l Layout) Save(state State) error {
	data, err := json.MarshalIndent(state, "", "  ")
	if err != nil {
		return fmt.Errorf("encoding the cluster's state: %w", err)
	}
	// The state holds no secret. A user who started the cluster with sudo must be able to run `cluster kubeconfig`
	// without it.
	return WriteFile(l.Path("state.json"), append(data, '\n'), 0o644)
}

// WriteFile replaces a file atomically and creates its directory.
func WriteFile(path string, data []byte, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	temporary := path + ".new"
	if err := os.WriteFile(temporary, data, mode); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}
