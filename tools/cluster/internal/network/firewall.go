package network

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"bizra.io/cluster/internal/layout"
)

// Reach says what a named cluster may exchange with the other named clusters.
type Reach int

const (
	// NodePorts allows TCP connections to node ports, in both directions.
	NodePorts Reach = iota
	// Partitioned drops every packet, including those of established connections.
	Partitioned
)

// nodePorts is the API server's default range.
const nodePorts = "30000-32767"

// dropTable returns commands that delete the cluster's table, whether or not it exists. The table's name has the link
// prefix, so the check for leftovers finds it.
func dropTable(place layout.Layout) (table, commands string) {
	table = "inet " + place.LinkPrefix() + "firewall"
	return table, fmt.Sprintf("add table %[1]s\ndelete table %[1]s\n", table)
}

// firewall renders the cluster's nftables table. Every rule names the cluster's own bridge or address, so the table
// affects no other traffic. A packet between two clusters must pass the tables of both.
func firewall(place layout.Layout, addresses layout.Addresses, reach Reach) string {
	table, replace := dropTable(place)
	between := `
		iifname $bridge oifname $named accept
		iifname $named oifname $bridge ct state established,related accept
		iifname $named oifname $bridge ip daddr $nodes tcp dport ` + nodePorts + ` accept`
	if reach == Partitioned {
		between = ""
	}
	return replace + strings.NewReplacer(
		"$bridge", `"`+place.Bridge()+`"`, "$named", `"`+layout.NamedLinkPrefix+`*"`,
		"$nodes", addresses.Nodes.String(), "$control", addresses.Bridge().String(),
	).Replace(`table `+table+` {
	chain forward {
		type filter hook forward priority filter; policy accept;
		iifname $bridge oifname $bridge accept`+between+`
		iifname $bridge counter drop
		oifname $bridge counter drop
	}
	chain input {
		type filter hook input priority filter; policy accept;
		iifname { $bridge, "lo" } ip daddr $control accept
		iifname $bridge counter drop
		ip daddr $control counter drop
	}
}
`)
}

// SetFirewall replaces the rules of a named cluster atomically, and then lets the machine route the packets from its
// bridge. That setting belongs to the bridge, so the machine's other links still do not forward.
func SetFirewall(place layout.Layout, addresses layout.Addresses, reach Reach) error {
	if err := nft(firewall(place, addresses, reach)); err != nil {
		return fmt.Errorf("setting the firewall rules of %s: %w", place.Bridge(), err)
	}
	if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+place.Bridge()+"/forwarding", []byte("1"), 0o644); err != nil {
		return fmt.Errorf("enabling IP forwarding on %s: %w", place.Bridge(), err)
	}
	return nil
}

// RemoveFirewall deletes the rules of a named cluster. The default cluster has none.
func RemoveFirewall(place layout.Layout) error {
	if place.Name == "" {
		return nil
	}
	_, commands := dropTable(place)
	return nft(commands)
}

func nft(commands string) error {
	command := exec.Command("nft", "--file", "-")
	command.Stdin = strings.NewReader(commands)
	if output, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, bytes.TrimSpace(output))
	}
	return nil
}
