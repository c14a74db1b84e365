package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/cleanup"
	"bizra.io/cluster/internal/image"
	"bizra.io/cluster/internal/layout"
	"bizra.io/cluster/internal/network"
)

// Down removes the cluster and all of its resources from the machine, and prints what it checked.
func (c *Cluster) Down() error {
	if os.Geteuid() != 0 {
		return errors.New("removing the cluster needs root: run this with sudo")
	}
	return exclusively(c.down)
}

func (c *Cluster) down() error {
	if err := c.refuseOther(); err != nil {
		return err
	}
	swept := cleanup.Sweep(c.Layout, c.State, c.Hierarchies)
	findings, err := cleanup.Inspect(c.Layout, c.State, c.Hierarchies)
	if err != nil {
		return errors.Join(swept, err)
	}
	var kinds, left []string
	for _, finding := range findings {
		kinds = append(kinds, finding.Kind)
		for _, item := range finding.Left {
			left = append(left, fmt.Sprintf("%s: %s", finding.Kind, item))
		}
	}
	if swept != nil || len(left) > 0 {
		return errors.Join(swept, fmt.Errorf("these resources could not be removed:\n  %s", strings.Join(left, "\n  ")))
	}
	c.progress.say("the cluster is down; verified that none of these remain: %s", strings.Join(kinds, ", "))
	return nil
}

// SetReach partitions a named cluster from the others, or reconnects it. The machine can still reach it.
func (c *Cluster) SetReach(reach network.Reach) error {
	if c.Layout.Name == "" {
		return fmt.Errorf("only named clusters are connected to each other; set %s", layout.NameVariable)
	}
	return network.SetFirewall(c.Layout, c.State.Addresses, reach)
}

// NodeOff powers off a node.
func (c *Cluster) NodeOff(index int) error {
	target, err := c.Node(index)
	if err != nil {
		return err
	}
	if err := target.Stop(); err != nil {
		return err
	}
	c.progress.say("%s is off", target.Name())
	return nil
}

// NodeOn powers on a node.
func (c *Cluster) NodeOn(ctx context.Context, index int) error {
	target, err := c.Node(index)
	if err != nil {
		return err
	}
	archives, err := image.Kept(c.Layout)
	if err != nil {
		return err
	}
	fresh, err := c.ensureNode(ctx, target, archives)
	if err != nil {
		return err
	}
	if fresh {
		c.progress.say("%s is on", target.Name())
	} else {
		c.progress.say("%s is already on", target.Name())
	}
	return nil
}

// NodeExec replaces this process with a command that runs inside a node.
func (c *Cluster) NodeExec(index int, command []string) error {
	target, err := c.Node(index)
	if err != nil {
		return err
	}
	record, err := target.Init()
	if err != nil {
		return err
	}
	if !record.Alive() {
		return fmt.Errorf("%s is off; start it with `cluster node-on %d`", target.Name(), index)
	}
	nsenter, err := exec.LookPath("nsenter")
	if err != nil {
		return fmt.Errorf("entering a node needs nsenter; install util-linux: %w", err)
	}
	arguments := append([]string{nsenter, "--target", fmt.Sprint(record.Pid), "--mount", "--uts", "--ipc", "--net", "--pid", "--"},
		command...)
	return unix.Exec(nsenter, arguments, os.Environ())
}
