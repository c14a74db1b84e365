// Package layout defines the directories, links, cgroups and addresses that the test cluster uses on a machine.
// Starting, repairing and removing the cluster all use these definitions, so they cannot disagree.
package layout

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

const (
	// NodeCount is the number of nodes in the default cluster: one for each of four validators, and a spare. No cluster
	// has more.
	NodeCount = 5
	// InstanceVariable is the environment variable that marks every process of a cluster with the cluster's random ID.
	InstanceVariable = "BIZRA_CLUSTER_INSTANCE"
	// ContainerdSocket is containerd's address inside a node.
	ContainerdSocket = "/run/containerd/containerd.sock"
	// PauseImage is the sandbox image of every Pod.
	PauseImage = "localhost/pause:latest"
	// StorageDriver is the name of the CSI driver.
	StorageDriver = "volumes.bizra.test"
	// APIServerPort is where the API server listens on the bridge address.
	APIServerPort = 6443
)

// Hidden lists the directories that each node mounts over. No file that the cluster needs may be under them.
var Hidden = []string{"/run", "/var/run", "/var/log", "/var/lib/kubelet", "/var/lib/cni", "/proc"}

// Layout holds the name, the size and the directories of one cluster.
type Layout struct {
	// Name is empty for the default cluster.
	Name string
	// Size is the number of nodes of a named cluster, and zero for the default cluster.
	Size int
	// Dir holds all state; it is removed by `down`.
	Dir string
	// Bin holds the binaries from build.sh.
	Bin string
}

// FromEnvironment reads BIZRA_CLUSTER_DIR and BIZRA_CLUSTER_BIN. The defaults are the user's cache directory and the
// directory of the running binary. A named cluster appends its name to the state directory.
func FromEnvironment() (Layout, error) {
	dir, bin := os.Getenv("BIZRA_CLUSTER_DIR"), os.Getenv("BIZRA_CLUSTER_BIN")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return Layout{}, fmt.Errorf("cannot determine the state directory; set HOME or BIZRA_CLUSTER_DIR: %w", err)
		}
		dir = filepath.Join(home, ".cache", "bizra", "cluster", "run")
	}
	if bin == "" {
		self, err := os.Executable()
		if err != nil {
			return Layout{}, fmt.Errorf("finding the directory of this binary (set BIZRA_CLUSTER_BIN): %w", err)
		}
		bin = filepath.Dir(self)
	}
	layout := Layout{}
	for _, directory := range []struct {
		name, value string
		target      *string
	}{{"BIZRA_CLUSTER_DIR", dir, &layout.Dir}, {"BIZRA_CLUSTER_BIN", bin, &layout.Bin}} {
		absolute, err := filepath.Abs(directory.value)
		if err != nil {
			return Layout{}, fmt.Errorf("%s=%s: %w", directory.name, directory.value, err)
		}
		for _, hidden := range Hidden {
			if absolute == hidden || strings.HasPrefix(absolute, hidden+"/") {
				return Layout{}, fmt.Errorf("%s=%s: every node mounts over %s; choose another directory",
					directory.name, absolute, hidden)
			}
		}
		*directory.target = absolute
	}
	return layout.named(os.Getenv(NameVariable), os.Getenv(NodesVariable))
}

// Path joins parts to the state directory.
func (l Layout) Path(parts ...string) string {
	return filepath.Join(append([]string{l.Dir}, parts...)...)
}

// Binary returns the path of one of the cluster's binaries.
func (l Layout) Binary(name string) string { return filepath.Join(l.Bin, name) }

// Kubeconfig is the administrator's kubeconfig.
func (l Layout) Kubeconfig() string { return l.Path("admin.kubeconfig") }

// Record is the file with the pid of a process.
func (l Layout) Record(process string) string { return l.Path("pids", process) }

// Log is the log file of a control-plane process.
func (l Layout) Log(process string) string { return l.Path("logs", process+".log") }

// Certificate and Key are the files of one identity.
func (l Layout) Certificate(name string) string { return l.Path("pki", name+".crt") }

// Key is the private key that belongs to Certificate.
func (l Layout) Key(name string) string { return l.Path("pki", name+".key") }

// Lock is the lock file. It is outside the state directory, so that it survives the directory's removal.
func (l Layout) Lock() string { return l.Dir + ".lock" }

// Disk is the image file for the state directory's dedicated file system, if one is needed.
func (l Layout) Disk() string { return l.Dir + ".disk" }

// Node is the layout of one node.
type Node struct {
	Layout Layout
	Index  int
}

// Node returns the layout of node `index`.
func (l Layout) Node(index int) Node { return Node{Layout: l, Index: index} }

// Nodes returns the layouts of all nodes.
func (l Layout) Nodes() []Node {
	nodes := make([]Node, l.NodeCount())
	for i := range nodes {
		nodes[i] = l.Node(i)
	}
	return nodes
}

// Name is the Kubernetes name of the node.
func (n Node) Name() string { return fmt.Sprintf("node%d", n.Index) }

// Zone spreads the nodes over three zones.
func (n Node) Zone() string { return "zone-" + string(rune('a'+n.Index%3)) }

// Link is the node's link in the root network namespace.
func (n Node) Link() string { return fmt.Sprintf("%sv%d", n.Layout.LinkPrefix(), n.Index) }

// HardwareAddress is fixed, so that neighbor caches stay valid when the node is powered off and on.
func (n Node) HardwareAddress() string { return fmt.Sprintf("02:b1:2a:00:00:%02x", 0x10+n.Index) }

// Cgroup is the parent of the node's processes and Pods.
func (n Node) Cgroup() string { return filepath.Join(n.Layout.Cgroup(), n.Name()) }

// Path joins parts to the node's directory.
func (n Node) Path(parts ...string) string {
	return n.Layout.Path(append([]string{"nodes", n.Name()}, parts...)...)
}

// Log is a log file of the node.
func (n Node) Log(process string) string { return n.Path("logs", process+".log") }

// Volumes is the directory of the node's volume images.
func (n Node) Volumes() string { return n.Path("volumes") }

// Addresses is the address plan of the cluster's networks.
type Addresses struct {
	Nodes    netip.Prefix `json:"nodes"`
	Services netip.Prefix `json:"services"`
	Pods     netip.Prefix `json:"pods"`
}

// FamilyVariable is the environment variable that selects an IPv6-only cluster if it is "ipv6".
const FamilyVariable = "BIZRA_CLUSTER_FAMILY"

// ChooseAddresses returns the first plan of an address family that overlaps none of the prefixes in use.
func ChooseAddresses(family string, inUse []netip.Prefix) (Addresses, error) {
	var plans []Addresses
	for shift := range 6 {
		switch family {
		case "", "ipv4":
			plans = append(plans, Addresses{
				Nodes:    netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/24", 89-shift)),
				Services: netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", 97+shift)),
				Pods:     netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", 245-shift)),
			})
		case "ipv6":
			// This is the largest Service range that the API server accepts.
			plans = append(plans, Addresses{
				Nodes:    netip.MustParsePrefix(fmt.Sprintf("fd%02x:b12a:0:1::/64", shift)),
				Services: netip.MustParsePrefix(fmt.Sprintf("fd%02x:b12a:0:2::/108", shift)),
				Pods:     netip.MustParsePrefix(fmt.Sprintf("fd%02x:b12a:0:100::/56", shift)),
			})
		default:
			return Addresses{}, fmt.Errorf("%s=%s: it must be ipv4 or ipv6", FamilyVariable, family)
		}
	}
	return firstFree(plans, inUse)
}

func firstFree(plans []Addresses, inUse []netip.Prefix) (Addresses, error) {
	for _, plan := range plans {
		if !plan.overlaps(inUse) {
			return plan, nil
		}
	}
	return Addresses{}, fmt.Errorf("every address range the cluster can use, from %v to %v, is already routed on this machine; "+
		"remove one of these routes (`ip route`)", plans[0], plans[len(plans)-1])
}

// IsOf reports whether the plan uses this address family.
func (a Addresses) IsOf(family string) bool { return a.Nodes.Addr().Is6() == (family == "ipv6") }

// Everywhere is the range of all addresses of the family.
func (a Addresses) Everywhere() netip.Prefix {
	if a.Nodes.Addr().Is6() {
		return netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	return netip.PrefixFrom(netip.IPv4Unspecified(), 0)
}

func (a Addresses) overlaps(others []netip.Prefix) bool {
	for _, other := range others {
		// A default route overlaps everything but does not occupy a range.
		if other.Bits() > 0 && (a.Nodes.Overlaps(other) || a.Services.Overlaps(other) || a.Pods.Overlaps(other)) {
			return true
		}
	}
	return false
}

// Bridge is the address of the bridge: the control plane and the cluster's DNS server listen here.
func (a Addresses) Bridge() netip.Addr { return a.Nodes.Addr().Next() }

// Node is the address of a node: its last byte is 10 for the first.
func (a Addresses) Node(index int) netip.Addr {
	return with(a.Nodes.Addr(), a.Nodes.Addr().BitLen()/8-1, byte(10+index))
}

// PodsOf is the range from which a node's Pods get their addresses.
func (a Addresses) PodsOf(index int) netip.Prefix {
	return netip.PrefixFrom(with(a.Pods.Addr(), a.Pods.Bits()/8, byte(index)), a.Pods.Bits()+8)
}

// with returns the address with one byte replaced.
func with(address netip.Addr, place int, value byte) netip.Addr {
	bytes := address.AsSlice()
	bytes[place] = value
	changed, _ := netip.AddrFromSlice(bytes)
	return changed
}

// KubernetesService is the cluster address of the API server: the first of the service range.
func (a Addresses) KubernetesService() netip.Addr { return a.Services.Addr().Next() }

// APIServer is the URL of the API server.
func (a Addresses) APIServer() string {
	return "https://" + netip.AddrPortFrom(a.Bridge(), APIServerPort).String()
}
