// Package node runs one Kubernetes node as a set of namespaces (mount, UTS, IPC, network and PID) on the machine's file
// system. PID 1 of the node is this binary, run as `cluster node-init`. It prepares the mounts and the network, starts
// the node's daemons, restarts them when they exit, and reaps orphans.
package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/apiclient"
	"bizra.io/cluster/internal/layout"
	"bizra.io/cluster/internal/network"
)

// InitCommand is the hidden sub-command that a node's pid 1 runs.
const InitCommand = "node-init"

// startSignal tells PID 1 that its link and cgroups are ready. If the pipe closes without it, the parent process has
// died, and the node exits.
const startSignal = "start\n"

// apiServerTimeout limits how long the kubelet's start is delayed while the API server is not ready. Starting earlier
// would only take CPU time from the API server's own startup.
const apiServerTimeout = time.Minute

// Init is pid 1 of a node; it returns only if the node cannot be set up.
func Init(arguments []string) error {
	if os.Getpid() != 1 || len(arguments) != 3 {
		return errors.New("this command is pid 1 of a node and is started by `cluster up`")
	}
	index, err := strconv.Atoi(arguments[2])
	if err != nil {
		return fmt.Errorf("node index: %w", err)
	}
	node := layout.Layout{Dir: arguments[0], Bin: arguments[1]}.Node(index)
	signal, err := io.ReadAll(os.NewFile(3, "start"))
	if err != nil || string(signal) != startSignal {
		return errors.New("the process that started this node exited before the node was connected")
	}
	state, err := node.Layout.Load()
	if err != nil {
		return err
	}
	node.Layout.Name, node.Layout.Size = state.Name, state.Size
	if err := unix.Sethostname([]byte(node.Name())); err != nil {
		return fmt.Errorf("setting the host name: %w", err)
	}
	if err := mount(node); err != nil {
		return err
	}
	if err := network.ConfigureNode(node, state.Addresses); err != nil {
		return err
	}
	removeStaleSockets()
	fmt.Printf("%s is set up\n", node.Name())
	daemons := newSupervisor(node)
	go startDaemons(node, state, daemons)
	daemons.reap()
	return nil
}

// mount gives the node private copies of the kubelet and containerd directories, so that all nodes can use the standard
// paths. The mounts disappear with the namespace.
func mount(node layout.Node) error {
	// Mounts must not propagate out of the node, whatever the machine's propagation setting is.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("separating the node's mounts: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("mounting /proc: %w", err)
	}
	if err := unix.Mount("tmpfs", "/run", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755"); err != nil {
		return fmt.Errorf("mounting /run: %w", err)
	}
	for _, directory := range []string{"/run/containerd", "/run/netns", "/run/lock"} {
		if err := os.MkdirAll(directory, 0o711); err != nil {
			return err
		}
	}
	for target, own := range map[string]string{
		"/var/log": node.Path("var-log"), "/var/lib/kubelet": node.Path("kubelet"), "/var/lib/cni": node.Path("var-lib-cni"),
	} {
		if err := os.MkdirAll(own, 0o755); err != nil {
			return err
		}
		if err := unix.Mount(own, target, "", unix.MS_BIND, ""); err != nil {
			return fmt.Errorf("mounting %s over %s: %w", own, target, err)
		}
	}
	// The kubelet's mounts must reach the containers.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SHARED, ""); err != nil {
		return fmt.Errorf("sharing the node's mounts with its containers: %w", err)
	}
	return nil
}

// removeStaleSockets removes the sockets left by a power-off. Otherwise the kubelet would wait for plugins that are not
// running.
func removeStaleSockets() {
	for _, pattern := range []string{"/var/lib/kubelet/plugins_registry/*", "/var/lib/kubelet/plugins/*/*.sock"} {
		stale, _ := filepath.Glob(pattern)
		for _, socket := range stale {
			_ = os.Remove(socket)
		}
	}
}

func startDaemons(node layout.Node, state layout.State, daemons *supervisor) {
	agent := node.Layout.Binary("agent")
	daemons.start("containerd", node.Layout.Binary("containerd"), "--config", node.Path("containerd.toml"))
	waitForSocket(layout.ContainerdSocket)
	waitForAPIServer(node, state)
	daemons.start("kubelet", node.Layout.Binary("kubelet"), "--config="+node.Path("kubelet.yaml"),
		"--kubeconfig="+node.Layout.Path(node.Name()+".kubeconfig"), "--hostname-override="+node.Name(),
		"--node-ip="+state.Addresses.Node(node.Index).String(), "--root-dir=/var/lib/kubelet",
		"--node-labels=topology.kubernetes.io/zone="+node.Zone()+",topology.kubernetes.io/region=bizra", "--v=2")
	daemons.start("kube-proxy", node.Layout.Binary("kube-proxy"), "--kubeconfig="+node.Layout.Path("proxy.kubeconfig"),
		"--proxy-mode=nftables", "--cluster-cidr="+state.Addresses.Pods.String(), "--hostname-override="+node.Name(),
		// The connection-tracking limits belong to the whole machine; leave them as they are.
		"--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")
	daemons.start("csi-driver", agent, "csi-driver", "--node="+node.Name(), "--volumes="+node.Volumes(),
		"--kubeconfig="+node.Layout.Path("storage.kubeconfig"))
	daemons.start("policy-agent", agent, "policy-agent", "--node="+node.Name(), "--host="+state.Addresses.Bridge().String(),
		"--kubeconfig="+node.Layout.Path("policy.kubeconfig"))
}

// Daemons are the programs that pid 1 of a node keeps running.
var Daemons = []string{"containerd", "kubelet", "kube-proxy", "csi-driver", "policy-agent"}

func waitForSocket(path string) {
	for {
		connection, err := net.Dial("unix", path)
		if err == nil {
			connection.Close()
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func waitForAPIServer(node layout.Node, state layout.State) {
	ctx, cancel := context.WithTimeout(context.Background(), apiServerTimeout)
	defer cancel()
	client, err := apiclient.ForNode(node, state.Addresses)
	for err == nil && ctx.Err() == nil {
		if client.Ready(ctx) == nil {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
	fmt.Printf("continuing without an API server: %v\n", errors.Join(err, ctx.Err()))
}
