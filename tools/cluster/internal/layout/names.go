package layout

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

const (
	// NameVariable is the environment variable that selects a named cluster. Named clusters run side by side.
	NameVariable = "BIZRA_CLUSTER_NAME"
	// NodesVariable is the environment variable with the number of nodes of a new named cluster.
	NodesVariable = "BIZRA_CLUSTER_NODES"
	// NamedLinkPrefix starts the link names of all named clusters. It does not match the default cluster's links.
	NamedLinkPrefix = "bz-"
	// namedMax is the number of address plans for named clusters.
	namedMax = 8
)

// A name has no hyphen, so that no cluster's link prefix starts with another's. Its length is limited by the kernel's
// 15 bytes for a link name.
var (
	validName  = regexp.MustCompile(`^[a-z0-9]{1,8}$`)
	bridgeName = regexp.MustCompile(`^(bizra|bz-[a-z0-9]{1,8})-br0$`)
)

// named turns the default cluster's layout into that of a named cluster. `nodes` is empty for a single node.
func (l Layout) named(name, nodes string) (Layout, error) {
	if name == "" {
		if nodes != "" {
			return Layout{}, fmt.Errorf("%s needs %s: the default cluster always has %d nodes", NodesVariable, NameVariable, NodeCount)
		}
		return l, nil
	}
	if !validName.MatchString(name) {
		return Layout{}, fmt.Errorf("%s=%s: a name has 1 to 8 lowercase letters or digits", NameVariable, name)
	}
	// The default cluster would take this cluster's firewall rules for its own leftovers.
	if strings.HasSuffix(name, "bizra") {
		return Layout{}, fmt.Errorf("%s=%s: names that end in bizra are reserved", NameVariable, name)
	}
	l.Name, l.Dir, l.Size = name, l.Dir+"-"+name, 1
	if nodes != "" {
		count, err := strconv.Atoi(nodes)
		if err != nil || count < 1 || count > NodeCount {
			return Layout{}, fmt.Errorf("%s=%s: it must be a number from 1 to %d", NodesVariable, nodes, NodeCount)
		}
		l.Size = count
	}
	return l, nil
}

// NodeCount is the number of this cluster's nodes.
func (l Layout) NodeCount() int {
	if l.Size == 0 {
		return NodeCount
	}
	return l.Size
}

// LinkPrefix is the name prefix of every link that the cluster creates in the root network namespace.
func (l Layout) LinkPrefix() string {
	if l.Name == "" {
		return "bizra-"
	}
	return NamedLinkPrefix + l.Name + "-"
}

// Bridge is the link in the root network namespace that connects all nodes.
func (l Layout) Bridge() string { return l.LinkPrefix() + "br0" }

// IsBridge reports whether a link is the bridge of any cluster.
func IsBridge(link string) bool { return bridgeName.MatchString(link) }

// Cgroup is the directory in every cgroup hierarchy that holds the cluster's processes.
func (l Layout) Cgroup() string {
	if l.Name == "" {
		return "bizra"
	}
	return "bizra-" + l.Name
}

// ChooseAddresses returns a free address plan. Named clusters have their own plans, so the default cluster's addresses
// do not depend on which cluster starts first.
func (l Layout) ChooseAddresses(family string, inUse []netip.Prefix) (Addresses, error) {
	if l.Name == "" {
		return ChooseAddresses(family, inUse)
	}
	if family != "" && family != "ipv4" {
		return Addresses{}, fmt.Errorf("%s=%s: a named cluster supports only ipv4", FamilyVariable, family)
	}
	var plans []Addresses
	for shift := range namedMax {
		plans = append(plans, Addresses{
			Nodes:    netip.MustParsePrefix(fmt.Sprintf("10.90.%d.0/24", shift)),
			Services: netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", 112+shift)),
			Pods:     netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", 224+shift)),
		})
	}
	return firstFree(plans, inUse)
}
