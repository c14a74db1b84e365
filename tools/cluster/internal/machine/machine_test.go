package machine

import (
	"reflect"
	"testing"
)

func TestRulesThatNameTheClustersLinks(t *testing.T) {
	rules := "-P FORWARD DROP\n-A FORWARD -i bizra-br0 -o bizra-br0 -j ACCEPT\n-A FORWARD -i eth0 -j ACCEPT\n"
	want := []string{"-A FORWARD -i bizra-br0 -o bizra-br0 -j ACCEPT"}
	if got := linesWith(rules, "bizra-"); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyAChainThatMayDropNeedsARule(t *testing.T) {
	input := rule{chain: "INPUT"}
	for listed, want := range map[string]bool{
		"-P INPUT ACCEPT\n": false,
		"-P INPUT DROP\n":   true,
		"-P INPUT ACCEPT\n-A INPUT -j REJECT --reject-with icmp-host-prohibited\n": true,
	} {
		if got := input.mayDrop(listed); got != want {
			t.Errorf("%q: got %v, want %v", listed, got, want)
		}
	}
}
