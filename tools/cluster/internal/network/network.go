// Package network builds the cluster's network: a bridge in the root network namespace, a link from it into each node,
// and the routes to the Pods. Nothing is masqueraded, so a Pod's source address is always preserved.
// Named clusters are also routed to each other, through a firewall.
package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/layout"
)

func network(prefix netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: prefix.Addr().AsSlice(), Mask: net.CIDRMask(prefix.Bits(), prefix.Addr().BitLen())}
}

// InUse lists the ranges that the machine routes over links that are not the cluster's.
func InUse(place layout.Layout) ([]netip.Prefix, error) {
	links, err := listLinks()
	if err != nil {
		return nil, err
	}
	ours := map[int]bool{}
	for _, link := range links {
		ours[link.Attrs().Index] = strings.HasPrefix(link.Attrs().Name, place.LinkPrefix())
	}
	routes, err := listRoutes()
	if err != nil {
		return nil, err
	}
	var prefixes []netip.Prefix
	for _, route := range routes {
		if ours[route.LinkIndex] || route.Dst == nil {
			continue
		}
		if prefix, err := netip.ParsePrefix(route.Dst.String()); err == nil {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes, nil
}

// EnsureBridge creates the bridge, with the cluster's state directory as its alias.
func EnsureBridge(place layout.Layout, addresses layout.Addresses) error {
	bridge, err := netlink.LinkByName(place.Bridge())
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		attributes := netlink.NewLinkAttrs()
		attributes.Name = place.Bridge()
		if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attributes}); err != nil {
			return fmt.Errorf("creating the bridge %s: %w", place.Bridge(), err)
		}
		bridge, err = netlink.LinkByName(place.Bridge())
	}
	if err != nil {
		return fmt.Errorf("finding the bridge %s: %w", place.Bridge(), err)
	}
	if err := netlink.LinkSetAlias(bridge, place.Dir); err != nil {
		return fmt.Errorf("setting the alias of %s: %w", place.Bridge(), err)
	}
	return open(bridge, addresses.Bridge(), addresses)
}

// open brings up a link and assigns an address. It disables IPv6 duplicate address detection, which would make the
// address unusable for a second.
func open(link netlink.Link, own netip.Addr, addresses layout.Addresses) error {
	name := link.Attrs().Name
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("bringing up %s: %w", name, err)
	}
	address := &netlink.Addr{IPNet: &net.IPNet{IP: own.AsSlice(), Mask: network(addresses.Nodes).Mask}}
	if own.Is6() {
		address.Flags = unix.IFA_F_NODAD
	}
	if err := netlink.AddrReplace(link, address); err != nil {
		return fmt.Errorf("assigning %s the address %s: %w", name, address, err)
	}
	return nil
}

// Owner returns the state directory of the cluster that owns the bridge, or an empty string if there is no bridge.
func Owner(place layout.Layout) string {
	bridge, err := netlink.LinkByName(place.Bridge())
	if err != nil {
		return ""
	}
	return bridge.Attrs().Alias
}

// Others returns the state directories of the machine's other clusters, from the aliases of their bridges.
func Others(place layout.Layout) ([]string, error) {
	links, err := listLinks()
	if err != nil {
		return nil, err
	}
	var directories []string
	for _, link := range links {
		if name := link.Attrs().Name; layout.IsBridge(name) && name != place.Bridge() {
			directories = append(directories, link.Attrs().Alias)
		}
	}
	return directories, nil
}

// ConnectNode connects the network namespace of process `pid` to the bridge and adds the route to the node's Pods.
func ConnectNode(node layout.Node, addresses layout.Addresses, pid int) error {
	bridge, err := netlink.LinkByName(node.Layout.Bridge())
	if err != nil {
		return fmt.Errorf("finding the bridge %s: %w", node.Layout.Bridge(), err)
	}
	if err := RemoveLink(node.Link()); err != nil {
		return err
	}
	hardware, err := net.ParseMAC(node.HardwareAddress())
	if err != nil {
		return err
	}
	attributes := netlink.NewLinkAttrs()
	attributes.Name, attributes.MasterIndex = node.Link(), bridge.Attrs().Index
	link := &netlink.Veth{LinkAttrs: attributes, PeerName: "eth0", PeerHardwareAddr: hardware, PeerNamespace: netlink.NsPid(pid)}
	if err := netlink.LinkAdd(link); err != nil {
		return fmt.Errorf("linking %s to the bridge: %w", node.Name(), err)
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return fmt.Errorf("bringing up %s: %w", node.Link(), err)
	}
	return route(addresses.PodsOf(node.Index), addresses.Node(node.Index))
}

// Repair reconnects the link of a running node, and reports whether the link still exists.
func Repair(node layout.Node, addresses layout.Addresses) (bool, error) {
	link, err := netlink.LinkByName(node.Link())
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("finding link %s: %w", node.Link(), err)
	}
	bridge, err := netlink.LinkByName(node.Layout.Bridge())
	if err != nil {
		return false, fmt.Errorf("finding the bridge %s: %w", node.Layout.Bridge(), err)
	}
	if link.Attrs().MasterIndex != bridge.Attrs().Index {
		if err := netlink.LinkSetMaster(link, bridge); err != nil {
			return false, fmt.Errorf("linking %s to the bridge: %w", node.Name(), err)
		}
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return false, fmt.Errorf("bringing up %s: %w", node.Link(), err)
	}
	return true, route(addresses.PodsOf(node.Index), addresses.Node(node.Index))
}

func route(destination netip.Prefix, gateway netip.Addr) error {
	entry := &netlink.Route{Dst: network(destination), Gw: gateway.AsSlice()}
	if err := netlink.RouteReplace(entry); err != nil {
		return fmt.Errorf("routing %s via %s: %w", destination, gateway, err)
	}
	return nil
}

// DisconnectNode removes the node's link and the route to its Pods.
func DisconnectNode(node layout.Node, addresses layout.Addresses) error {
	if addresses.Pods.IsValid() {
		entry := &netlink.Route{Dst: network(addresses.PodsOf(node.Index)), Gw: addresses.Node(node.Index).AsSlice()}
		if err := netlink.RouteDel(entry); err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.ENETUNREACH) {
			return fmt.Errorf("removing the route to %s's Pods: %w", node.Name(), err)
		}
	}
	return RemoveLink(node.Link())
}

// RemoveLink deletes a link in the root namespace, if it exists.
func RemoveLink(name string) error {
	link, err := netlink.LinkByName(name)
	if errors.As(err, &netlink.LinkNotFoundError{}) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("finding link %s: %w", name, err)
	}
	// The link may disappear in the meantime if its peer's namespace is being destroyed.
	if err := netlink.LinkDel(link); err != nil && !errors.Is(err, unix.ENODEV) {
		return fmt.Errorf("removing link %s: %w", name, err)
	}
	return nil
}

// Links lists the cluster's links in the root namespace.
func Links(place layout.Layout) ([]string, error) {
	links, err := listLinks()
	if err != nil {
		return nil, err
	}
	var names []string
	for _, link := range links {
		if strings.HasPrefix(link.Attrs().Name, place.LinkPrefix()) {
			names = append(names, link.Attrs().Name)
		}
	}
	return names, nil
}

// ConfigureNode is run inside a node's namespace.
func ConfigureNode(node layout.Node, addresses layout.Addresses) error {
	loopback, err := netlink.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("finding lo: %w", err)
	}
	if err := netlink.LinkSetUp(loopback); err != nil {
		return fmt.Errorf("bringing up lo: %w", err)
	}
	link, err := netlink.LinkByName("eth0")
	if err != nil {
		return fmt.Errorf("finding eth0: %w", err)
	}
	if err := open(link, addresses.Node(node.Index), addresses); err != nil {
		return err
	}
	if err := route(addresses.Everywhere(), addresses.Bridge()); err != nil {
		return err
	}
	for other := range node.Layout.NodeCount() {
		if other != node.Index {
			if err := route(addresses.PodsOf(other), addresses.Node(other)); err != nil {
				return err
			}
		}
	}
	forwarding, translation := "ipv4/ip_forward", "iptables"
	if addresses.Nodes.Addr().Is6() {
		forwarding, translation = "ipv6/conf/all/forwarding", "ip6tables"
	}
	if err := os.WriteFile("/proc/sys/net/"+forwarding, []byte("1"), 0o644); err != nil {
		return fmt.Errorf("enabling IP forwarding on the node: %w", err)
	}
	// Without this setting, NAT is not reversed for replies between two Pods on one node. It does not exist if the
	// kernel lacks br_netfilter.
	_ = os.WriteFile("/proc/sys/net/bridge/bridge-nf-call-"+translation, []byte("1"), 0o644)
	return nil
}
