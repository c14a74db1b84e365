package layout

import (
	"net/netip"
	"strings"
	"testing"
)

func fromVariables(t *testing.T, name, nodes string) (Layout, error) {
	t.Setenv("BIZRA_CLUSTER_DIR", "/state/run")
	t.Setenv(NameVariable, name)
	t.Setenv(NodesVariable, nodes)
	return FromEnvironment()
}

func TestNamesAndSizesFollowTheEnvironment(t *testing.T) {
	for _, want := range []struct{ name, nodes, dir, bridge, lastLink, lastCgroup string }{
		{"", "", "/state/run", "bizra-br0", "bizra-v4", "bizra/node4"},
		{"a", "", "/state/run-a", "bz-a-br0", "bz-a-v0", "bizra-a/node0"},
		{"east", "3", "/state/run-east", "bz-east-br0", "bz-east-v2", "bizra-east/node2"},
	} {
		place, err := fromVariables(t, want.name, want.nodes)
		if err != nil {
			t.Fatal(err)
		}
		last := place.Nodes()[len(place.Nodes())-1]
		if place.Dir != want.dir || place.Bridge() != want.bridge || last.Link() != want.lastLink || last.Cgroup() != want.lastCgroup {
			t.Errorf("got %s %s %s %s, want %v", place.Dir, place.Bridge(), last.Link(), last.Cgroup(), want)
		}
		if !IsBridge(place.Bridge()) || IsBridge(last.Link()) {
			t.Errorf("only %s is a bridge", place.Bridge())
		}
	}
}

func TestInvalidNamesAndSizesAreRejected(t *testing.T) {
	for _, bad := range [][2]string{{"a-b", ""}, {"A", ""}, {"mybizra", ""}, {"../a", ""}, {"ninechars", ""}, {"a", "0"}, {"a", "6"}, {"a", "x"}, {"", "2"}} {
		if _, err := fromVariables(t, bad[0], bad[1]); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func TestCleanupByPrefixMatchesNoOtherCluster(t *testing.T) {
	places := []Layout{{}, {Name: "a"}, {Name: "ab"}, {Name: "br0"}}
	for _, one := range places {
		for _, other := range places {
			// Firewall rules are matched by substring.
			if one != other && strings.Contains(other.Bridge(), one.LinkPrefix()) {
				t.Errorf("%s matches %s", one.LinkPrefix(), other.Bridge())
			}
		}
	}
}

func TestNamedClustersLeaveTheDefaultAddressesFree(t *testing.T) {
	place := Layout{Name: "a"}
	var inUse []netip.Prefix
	for range namedMax {
		plan, err := place.ChooseAddresses("", inUse)
		if err != nil || plan.overlaps(inUse) {
			t.Fatalf("got %v, %v beside %v", plan, err, inUse)
		}
		inUse = append(inUse, plan.Nodes, plan.Pods, plan.Services)
	}
	if _, err := place.ChooseAddresses("", inUse); err == nil {
		t.Error("got a plan although all are in use")
	}
	if plan, err := (Layout{}).ChooseAddresses("", inUse); err != nil || plan.Nodes.String() != "10.89.0.0/24" {
		t.Errorf("the default cluster got %v, %v", plan, err)
	}
	if _, err := place.ChooseAddresses("ipv6", nil); err == nil {
		t.Error("a named cluster accepted IPv6, which its firewall does not support")
	}
}
