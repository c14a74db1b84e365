// Package lifecycle implements the commands. It starts and stops the cluster's components in the right order.
package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/cgroup"
	"bizra.io/cluster/internal/controlplane"
	"bizra.io/cluster/internal/layout"
	"bizra.io/cluster/internal/machine"
	"bizra.io/cluster/internal/network"
	"bizra.io/cluster/internal/node"
	"bizra.io/cluster/internal/render"
)

// Cluster is a cluster, running or not.
type Cluster struct {
	Layout      layout.Layout
	State       layout.State
	Hierarchies []cgroup.Hierarchy
	progress    progress
}

// progress prints one line for each step, with the seconds since the start.
type progress struct {
	out   io.Writer
	start time.Time
	mutex *sync.Mutex
}

func (p progress) say(format string, arguments ...any) {
	p.mutex.Lock()
	defer p.mutex.Unlock()
	fmt.Fprintf(p.out, "[%5.1fs] %s\n", time.Since(p.start).Seconds(), fmt.Sprintf(format, arguments...))
}

// New reads the environment and the cluster's recorded state. If there is no state, the error is layout.ErrNoState, and
// the returned cluster can still be used for Up and Down.
func New(out io.Writer) (*Cluster, error) {
	place, err := layout.FromEnvironment()
	if err != nil {
		return nil, err
	}
	hierarchies, err := cgroup.Discover()
	if err != nil {
		return nil, err
	}
	cluster := &Cluster{Layout: place, Hierarchies: hierarchies,
		progress: progress{out: out, start: time.Now(), mutex: &sync.Mutex{}}}
	err = cluster.load()
	if errors.Is(err, errOtherName) {
		return nil, err
	}
	return cluster, err
}

var errOtherName = errors.New("the state directory belongs to another cluster")

func (c *Cluster) load() error {
	state, err := c.Layout.Load()
	if err != nil {
		return err
	}
	if state.Name != c.Layout.Name {
		return fmt.Errorf("%w: %s was created with %s=%q; set BIZRA_CLUSTER_DIR as it was then", errOtherName, c.Layout.Dir,
			layout.NameVariable, state.Name)
	}
	c.State, c.Layout.Size = state, state.Size
	// A running cluster keeps using the binaries it was started with, as long as they exist.
	if _, err := os.Stat(filepath.Join(state.Bin, "agent")); err == nil {
		c.Layout.Bin = state.Bin
	}
	return nil
}

// Lock waits for exclusive access to the cluster. The kernel releases the lock however the process exits.
func (c *Cluster) Lock() (unlock func(), err error) {
	if err := os.MkdirAll(filepath.Dir(c.Layout.Lock()), 0o755); err != nil {
		return nil, err
	}
	file, err := os.OpenFile(c.Layout.Lock(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	err = unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		c.progress.say("waiting for another command that is changing this cluster")
		err = unix.Flock(int(file.Fd()), unix.LOCK_EX)
	}
	if err != nil {
		return nil, fmt.Errorf("locking %s: %w", c.Layout.Lock(), err)
	}
	// Reload the state, which the other command may have changed.
	if err := c.load(); err != nil && !errors.Is(err, layout.ErrNoState) {
		c.progress.say("%v", err)
	}
	return func() { file.Close() }, nil
}

// exclusively runs a step that must not overlap with the creation or removal of another cluster.
func exclusively(step func() error) error {
	unlock, err := machine.Lock()
	if err != nil {
		return err
	}
	defer unlock()
	return step()
}

// refuseOther protects a cluster with another state directory, because link and cgroup names are global to the machine.
func (c *Cluster) refuseOther() error {
	owner := network.Owner(c.Layout)
	if owner == "" || owner == c.Layout.Dir {
		return nil
	}
	if _, err := os.Stat(filepath.Join(owner, "state.json")); err != nil {
		return nil // only leftovers
	}
	if name := c.Layout.Name; name != "" {
		return fmt.Errorf("a cluster named %s with its state in %s is running on this machine; choose another name, or set "+
			"BIZRA_CLUSTER_DIR=%s to use it", name, owner, strings.TrimSuffix(owner, "-"+name))
	}
	return fmt.Errorf("a cluster with its state in %s is running on this machine; remove it with `BIZRA_CLUSTER_DIR=%s cluster down`, "+
		"or set BIZRA_CLUSTER_DIR to use it", owner, owner)
}

func (c *Cluster) controlPlane() controlplane.ControlPlane {
	return controlplane.ControlPlane{Layout: c.Layout, State: c.State, Hierarchies: c.Hierarchies}
}

// Node returns a handle to control one node.
func (c *Cluster) Node(index int) (node.Node, error) {
	if index < 0 || index >= c.Layout.NodeCount() {
		return node.Node{}, fmt.Errorf("there is no node %d: nodes are 0 to %d", index, c.Layout.NodeCount()-1)
	}
	runc, err := exec.LookPath("runc")
	if err != nil {
		return node.Node{}, fmt.Errorf("finding runc (see packages.txt): %w", err)
	}
	cores, mebibytes, err := machine.Size()
	if err != nil {
		return node.Node{}, err
	}
	millicores, reserved := render.Reserve(cores, mebibytes)
	return node.Node{
		Node: render.Node{Node: c.Layout.Node(index), Addresses: c.State.Addresses, Runc: runc,
			ReservedMillicores: millicores, ReservedMebibytes: reserved},
		State: c.State, Hierarchies: c.Hierarchies,
	}, nil
}

// eachNode runs a function for all nodes concurrently.
func (c *Cluster) eachNode(work func(node.Node) error) error {
	failures := make([]error, c.Layout.NodeCount())
	var group sync.WaitGroup
	for index := range c.Layout.NodeCount() {
		group.Go(func() {
			target, err := c.Node(index)
			if err == nil {
				err = work(target)
			}
			failures[index] = err
		})
	}
	group.Wait()
	return errors.Join(failures...)
}

// wait polls until a check passes.
func wait(ctx context.Context, timeout, pause time.Duration, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("timed out after %s: %w", timeout, err)
		case <-time.After(pause):
		}
	}
}
