// Command cluster runs a five-node Kubernetes cluster on one machine, for tests. See README.md.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/layout"
	"bizra.io/cluster/internal/lifecycle"
	"bizra.io/cluster/internal/network"
	"bizra.io/cluster/internal/node"
)

const usage = `Run a five-node Kubernetes cluster on this machine, for tests.

  cluster up                  start the cluster, or restart its stopped components
  cluster down                remove the cluster and all of its state
  cluster status              show every component; fail if one is unhealthy
  cluster load-image <tar>    load an OCI or Docker image archive into every node
  cluster node-off <i>        power off node i (0-4), keeping its disk
  cluster node-on <i>         power on node i
  cluster node-exec <i> <command...>   run a command inside node i
  cluster partition           cut a named cluster off from the other named clusters
  cluster reconnect           end the partition
  cluster kubeconfig          print the path of the administrator's kubeconfig
  cluster logs                print the log directories

Environment:
  BIZRA_CLUSTER_DIR      state directory (default $HOME/.cache/bizra/cluster/run)
  BIZRA_CLUSTER_BIN      directory of the binaries from build.sh (default: the directory of this binary)
  BIZRA_CLUSTER_FAMILY   set to ipv6 to create an IPv6-only cluster
  BIZRA_CLUSTER_NAME     select a named cluster, which runs beside others (state in $BIZRA_CLUSTER_DIR-<name>)
  BIZRA_CLUSTER_NODES    number of nodes of a new named cluster, 1 to 5 (default 1)
`

func main() {
	// Daemons outlive the caller, so they must not inherit its file descriptors (a script's lock, make's pipes).
	_ = unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC) // best effort: needs Linux 5.11
	// containerd applies the umask to a container's root directory, which users other than root must be able to enter.
	unix.Umask(0o022)
	if len(os.Args) > 1 && os.Args[1] == node.InitCommand {
		fail(node.Init(os.Args[2:]))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout); err != nil {
		fail(err)
	}
}

func fail(err error) {
	fmt.Fprintf(os.Stderr, "cluster: %v\n", err)
	os.Exit(1)
}

// command is one subcommand.
type command struct {
	// arguments is the exact argument count, or -1 for a node followed by a command line.
	arguments int
	// running means that the command needs an existing cluster. changing means that it takes the cluster's lock.
	running, changing bool
	run               func(ctx context.Context, cluster *lifecycle.Cluster, arguments []string, out io.Writer) error
}

var commands = map[string]command{
	"up": {0, false, true, func(ctx context.Context, cluster *lifecycle.Cluster, _ []string, _ io.Writer) error {
		return cluster.Up(ctx)
	}},
	"down": {0, false, true, func(_ context.Context, cluster *lifecycle.Cluster, _ []string, _ io.Writer) error {
		return cluster.Down()
	}},
	"status": {0, true, false, func(ctx context.Context, cluster *lifecycle.Cluster, _ []string, out io.Writer) error {
		return cluster.Status(ctx, out)
	}},
	"load-image": {1, true, true, func(ctx context.Context, cluster *lifecycle.Cluster, arguments []string, _ io.Writer) error {
		return cluster.LoadImage(ctx, arguments[0])
	}},
	"node-off": {1, true, true, withNode(func(_ context.Context, cluster *lifecycle.Cluster, index int, _ []string) error {
		return cluster.NodeOff(index)
	})},
	"node-on": {1, true, true, withNode(func(ctx context.Context, cluster *lifecycle.Cluster, index int, _ []string) error {
		return cluster.NodeOn(ctx, index)
	})},
	"node-exec": {-1, true, false, withNode(func(_ context.Context, cluster *lifecycle.Cluster, index int, rest []string) error {
		return cluster.NodeExec(index, rest)
	})},
	"partition": {0, true, true, func(_ context.Context, cluster *lifecycle.Cluster, _ []string, _ io.Writer) error {
		return cluster.SetReach(network.Partitioned)
	}},
	"reconnect": {0, true, true, func(_ context.Context, cluster *lifecycle.Cluster, _ []string, _ io.Writer) error {
		return cluster.SetReach(network.NodePorts)
	}},
	"kubeconfig": {0, true, false, func(_ context.Context, cluster *lifecycle.Cluster, _ []string, out io.Writer) error {
		_, err := fmt.Fprintln(out, cluster.Layout.Kubeconfig())
		return err
	}},
	"logs": {0, true, false, func(_ context.Context, cluster *lifecycle.Cluster, _ []string, out io.Writer) error {
		for _, directory := range cluster.LogDirectories() {
			if _, err := fmt.Fprintln(out, directory); err != nil {
				return err
			}
		}
		return nil
	}},
}

func withNode(run func(context.Context, *lifecycle.Cluster, int, []string) error) func(context.Context, *lifecycle.Cluster, []string, io.Writer) error {
	return func(ctx context.Context, cluster *lifecycle.Cluster, arguments []string, _ io.Writer) error {
		index, err := strconv.Atoi(arguments[0])
		if err != nil {
			return fmt.Errorf("%q is not a node index (0 to %d)", arguments[0], cluster.Layout.NodeCount()-1)
		}
		return run(ctx, cluster, index, arguments[1:])
	}
}

func run(ctx context.Context, arguments []string, out io.Writer) error {
	if len(arguments) == 0 || arguments[0] == "help" || arguments[0] == "--help" || arguments[0] == "-h" {
		_, err := io.WriteString(out, usage)
		return err
	}
	chosen, ok := commands[arguments[0]]
	rest := arguments[1:]
	if !ok || (chosen.arguments >= 0 && len(rest) != chosen.arguments) || (chosen.arguments < 0 && len(rest) < 2) {
		return fmt.Errorf("unknown command or wrong arguments: %q\n\n%s", arguments, usage)
	}
	cluster, err := lifecycle.New(out)
	if errors.Is(err, layout.ErrNoState) && chosen.running {
		return fmt.Errorf("no cluster in %s; start one with `cluster up`", cluster.Layout.Dir)
	}
	if cluster == nil {
		return err
	}
	if err != nil && chosen.running {
		return err
	}
	if chosen.changing {
		unlock, err := cluster.Lock()
		if err != nil {
			return err
		}
		defer unlock()
	}
	return chosen.run(ctx, cluster, rest, out)
}
