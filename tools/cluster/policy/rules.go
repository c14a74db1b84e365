package policy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// table is the name of the agent's table; nothing else is touched.
const table = "bizra-policy"

// closedMark is the last rule of every chain. It denies all remaining traffic.
const closedMark = "counter drop"

// Inputs holds everything that the rules are rendered from.
type Inputs struct {
	// Node is the node whose Pods are isolated.
	Node string
	// Host is the API server's source address. It may reach every Pod, as a node may reach its own Pods.
	Host       netip.Addr
	Pods       []*core.Pod
	Namespaces []*core.Namespace
	Policies   []*networking.NetworkPolicy
}

// allowance is one rule of a policy, in either direction.
type allowance struct {
	peers []networking.NetworkPolicyPeer
	ports []networking.NetworkPolicyPort
}

// Render returns the script that replaces the agent's table. A Pod's chain returns for allowed traffic and drops the
// rest, so a packet between two isolated Pods must be allowed by both.
func (s Inputs) Render() string {
	var chains strings.Builder
	var ingress, egress []string
	for _, pod := range s.members() {
		if pod.Spec.NodeName != s.Node {
			continue
		}
		address := pod.Status.PodIP
		for _, direction := range []struct {
			kind        networking.PolicyType
			name, other string
			jumps       *[]string
		}{{networking.PolicyTypeIngress, "ingress", "saddr", &ingress}, {networking.PolicyTypeEgress, "egress", "daddr", &egress}} {
			allowed, closed := s.allowances(pod, direction.kind)
			if !closed {
				continue
			}
			chain := direction.name + "-" + strings.NewReplacer(".", "-", ":", "-").Replace(address)
			*direction.jumps = append(*direction.jumps, fmt.Sprintf("%s : jump %s", address, chain))
			fmt.Fprintf(&chains, "\n\t# %s/%s\n\tchain %s {\n", pod.Namespace, pod.Name, chain)
			// A Pod can always reach itself.
			fmt.Fprintf(&chains, "\t\t%s %s %s return\n", s.family(), direction.other, address)
			for _, one := range allowed {
				var receiver *core.Pod
				if direction.kind == networking.PolicyTypeIngress {
					receiver = pod
				}
				for _, line := range lines(direction.other, s.sources(pod.Namespace, one.peers), destinations(receiver, one.ports)) {
					fmt.Fprintf(&chains, "\t\t%sreturn\n", line)
				}
			}
			fmt.Fprintf(&chains, "\t\t%s\n\t}\n", closedMark)
		}
	}
	var script strings.Builder
	// Add the table first, so that deleting it cannot fail.
	fmt.Fprintf(&script, "add table inet %[1]s\ndelete table inet %[1]s\ntable inet %[1]s {\n", table)
	for _, hook := range []string{"forward", "input"} {
		// These hooks run after Service address translation. Traffic from a Pod to its own node passes the input hook.
		// Traffic from a node to its own Pods, such as probes, passes the output hook and is not filtered.
		fmt.Fprintf(&script, "\tchain %[1]s {\n\t\ttype filter hook %[1]s priority 10; policy accept;\n", hook)
		script.WriteString("\t\tct state established,related accept\n")
		if !s.Host.Is4() {
			// Allow IPv6 neighbor discovery. Its IPv4 equivalent, ARP, does not pass these rules.
			script.WriteString("\t\ticmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept\n")
		}
		if len(egress) > 0 {
			fmt.Fprintf(&script, "\t\t%s saddr vmap { %s }\n", s.family(), strings.Join(egress, ", "))
		}
		if hook == "forward" && len(ingress) > 0 {
			fmt.Fprintf(&script, "\t\t%s saddr %s accept\n", s.family(), s.Host)
			fmt.Fprintf(&script, "\t\t%s daddr vmap { %s }\n", s.family(), strings.Join(ingress, ", "))
		}
		script.WriteString("\t}\n")
	}
	script.WriteString(chains.String())
	script.WriteString("}\n")
	return script.String()
}

// family returns the nftables keyword for the cluster's single address family.
func (s Inputs) family() string {
	if s.Host.Is4() {
		return "ip"
	}
	return "ip6"
}

// members returns the Pods that currently hold an address, sorted by address. A terminated Pod has released its
// address. If two Pods report the same address after a node was off, the newer one holds it.
func (s Inputs) members() []*core.Pod {
	holders := map[netip.Addr]*core.Pod{}
	for _, pod := range s.Pods {
		address, err := netip.ParseAddr(pod.Status.PodIP)
		ended := pod.Status.Phase == core.PodSucceeded || pod.Status.Phase == core.PodFailed
		if err != nil || address.Is4() != s.Host.Is4() || pod.Spec.HostNetwork || ended {
			continue
		}
		if other := holders[address]; other == nil || other.CreationTimestamp.Before(&pod.CreationTimestamp) {
			holders[address] = pod
		}
	}
	var members []*core.Pod
	for _, address := range slices.SortedFunc(maps.Keys(holders), netip.Addr.Compare) {
		members = append(members, holders[address])
	}
	return members
}

// allowances returns the rules of all policies that select the Pod, and whether any policy does.
func (s Inputs) allowances(pod *core.Pod, kind networking.PolicyType) (allowed []allowance, closed bool) {
	for _, policy := range s.ordered() {
		if policy.Namespace != pod.Namespace || !slices.Contains(policy.Spec.PolicyTypes, kind) ||
			!selects(&policy.Spec.PodSelector, pod.Labels) {
			continue
		}
		closed = true
		if kind == networking.PolicyTypeIngress {
			for _, rule := range policy.Spec.Ingress {
				allowed = append(allowed, allowance{rule.From, rule.Ports})
			}
			continue
		}
		for _, rule := range policy.Spec.Egress {
			allowed = append(allowed, allowance{rule.To, rule.Ports})
		}
	}
	return allowed, closed
}

// ordered returns the policies sorted by name, so that the output is deterministic.
func (s Inputs) ordered() []*networking.NetworkPolicy {
	ordered := slices.Clone(s.Policies)
	slices.SortFunc(ordered, func(a, b *networking.NetworkPolicy) int {
		return strings.Compare(a.Namespace+"/"+a.Name, b.Namespace+"/"+b.Name)
	})
	return ordered
}

// sources returns alternative matches for the peer's address, with "%s" in place of the direction. Nil matches any
// peer.
func (s Inputs) sources(namespace string, peers []networking.NetworkPolicyPeer) []string {
	if len(peers) == 0 {
		return nil
	}
	matches := []string{}
	var addresses []string
	for _, pod := range s.members() {
		if slices.ContainsFunc(peers, func(peer networking.NetworkPolicyPeer) bool { return s.isPeer(namespace, peer, pod) }) {
			addresses = append(addresses, pod.Status.PodIP)
		}
	}
	if len(addresses) > 0 {
		matches = append(matches, fmt.Sprintf("%s %%[1]s { %s } ", s.family(), strings.Join(addresses, ", ")))
	}
	for _, peer := range peers {
		if peer.IPBlock == nil {
			continue
		}
		cidr, err := netip.ParsePrefix(peer.IPBlock.CIDR)
		if err != nil || cidr.Addr().Is4() != s.Host.Is4() {
			continue
		}
		match := fmt.Sprintf("%s %%[1]s %s ", s.family(), cidr)
		if cidr.Bits() == 0 {
			match = ""
		}
		for _, except := range peer.IPBlock.Except {
			match += fmt.Sprintf("%s %%[1]s != %s ", s.family(), except)
		}
		matches = append(matches, match)
	}
	return matches
}

// isPeer reports whether a peer of a policy in the given namespace selects this Pod.
func (s Inputs) isPeer(namespace string, peer networking.NetworkPolicyPeer, pod *core.Pod) bool {
	if peer.IPBlock != nil {
		return false
	}
	if peer.NamespaceSelector == nil {
		if pod.Namespace != namespace {
			return false
		}
	} else if index := slices.IndexFunc(s.Namespaces, func(one *core.Namespace) bool { return one.Name == pod.Namespace }); index < 0 ||
		!selects(peer.NamespaceSelector, s.Namespaces[index].Labels) {
		return false
	}
	return peer.PodSelector == nil || selects(peer.PodSelector, pod.Labels)
}

func selects(selector *meta.LabelSelector, of map[string]string) bool {
	parsed, err := meta.LabelSelectorAsSelector(selector)
	return err == nil && parsed.Matches(labels.Set(of))
}

// destinations returns alternative matches for protocol and port. Nil matches everything. A named port is looked up in
// the receiving Pod, which is known only for ingress, so it matches nothing for egress.
func destinations(receiver *core.Pod, ports []networking.NetworkPolicyPort) []string {
	if len(ports) == 0 {
		return nil
	}
	matches := []string{}
	for _, protocol := range []core.Protocol{core.ProtocolTCP, core.ProtocolUDP, core.ProtocolSCTP} {
		word := strings.ToLower(string(protocol))
		var numbers []string
		whole := false
		for _, port := range ports {
			if port.Protocol != nil && *port.Protocol != protocol || port.Protocol == nil && protocol != core.ProtocolTCP {
				continue
			}
			switch {
			case port.Port == nil:
				whole = true
			case port.Port.Type == intstr.String:
				numbers = append(numbers, named(receiver, protocol, port.Port.StrVal)...)
			case port.EndPort != nil:
				matches = append(matches, fmt.Sprintf("%s dport %d-%d ", word, port.Port.IntVal, *port.EndPort))
			default:
				numbers = append(numbers, fmt.Sprint(port.Port.IntVal))
			}
		}
		switch {
		case whole:
			matches = append(matches, fmt.Sprintf("meta l4proto %s ", word))
		case len(numbers) > 0:
			slices.Sort(numbers)
			matches = append(matches, fmt.Sprintf("%s dport { %s } ", word, strings.Join(slices.Compact(numbers), ", ")))
		}
	}
	return matches
}

func named(pod *core.Pod, protocol core.Protocol, name string) []string {
	var numbers []string
	if pod == nil {
		return nil
	}
	for _, container := range pod.Spec.Containers {
		for _, port := range container.Ports {
			if port.Name == name && (port.Protocol == protocol || port.Protocol == "" && protocol == core.ProtocolTCP) {
				numbers = append(numbers, fmt.Sprint(port.ContainerPort))
			}
		}
	}
	return numbers
}

// lines returns every combination of a source and a destination.
func lines(direction string, sources, destinations []string) []string {
	if sources == nil {
		sources = []string{""}
	}
	if destinations == nil {
		destinations = []string{""}
	}
	var lines []string
	for _, source := range sources {
		for _, destination := range destinations {
			if source != "" {
				source = strings.ReplaceAll(source, "%[1]s", direction)
			}
			lines = append(lines, source+destination)
		}
	}
	return lines
}
