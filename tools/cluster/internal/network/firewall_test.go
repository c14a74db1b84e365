package network

import (
	"slices"
	"strings"
	"testing"

	"bizra.io/cluster/internal/layout"
)

// verdicts returns the rules of the first named cluster that contain a word.
func verdicts(t *testing.T, reach Reach, word string) (rules []string) {
	place := layout.Layout{Name: "a"}
	addresses, err := place.ChooseAddresses("", nil)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(firewall(place, addresses, reach)) {
		if line = strings.TrimSpace(line); strings.HasSuffix(line, word) {
			rules = append(rules, line)
		}
	}
	return rules
}

func TestOtherClustersMayOpenOnlyNodePorts(t *testing.T) {
	inbound := slices.DeleteFunc(verdicts(t, NodePorts, "accept"), func(rule string) bool { return !strings.HasPrefix(rule, `iifname "bz-*"`) })
	want := []string{
		`iifname "bz-*" oifname "bz-a-br0" ct state established,related accept`,
		`iifname "bz-*" oifname "bz-a-br0" ip daddr 10.90.0.0/24 tcp dport 30000-32767 accept`,
	}
	if !slices.Equal(inbound, want) {
		t.Errorf("got %q", inbound)
	}
}

func TestAPartitionAcceptsOnlyTheClustersOwnTraffic(t *testing.T) {
	want := []string{`iifname "bz-a-br0" oifname "bz-a-br0" accept`, `iifname { "bz-a-br0", "lo" } ip daddr 10.90.0.1 accept`}
	if got := verdicts(t, Partitioned, "accept"); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestEverythingElseOfThisClusterIsDroppedAndNothingOfOthers(t *testing.T) {
	want := []string{
		`iifname "bz-a-br0" counter drop`, `oifname "bz-a-br0" counter drop`,
		`iifname "bz-a-br0" counter drop`, `ip daddr 10.90.0.1 counter drop`,
	}
	for _, reach := range []Reach{NodePorts, Partitioned} {
		if got := verdicts(t, reach, "drop"); !slices.Equal(got, want) {
			t.Errorf("got %q", got)
		}
	}
}
