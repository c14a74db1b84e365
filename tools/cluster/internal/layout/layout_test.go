package layout

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
)

func TestAddressesAvoidRangesInUse(t *testing.T) {
	free, err := ChooseAddresses("", []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("192.0.2.0/24")})
	if err != nil || free.Nodes.String() != "10.89.0.0/24" {
		t.Fatalf("a default route must not occupy a range, got %v, %v", free, err)
	}
	for _, taken := range []string{"10.89.0.0/16", "10.97.3.0/24", "10.245.0.0/16"} {
		plan, err := ChooseAddresses("", []netip.Prefix{netip.MustParsePrefix(taken)})
		if err != nil || plan.overlaps([]netip.Prefix{netip.MustParsePrefix(taken)}) {
			t.Errorf("%s is in use, but the plan is %v, %v", taken, plan, err)
		}
	}
	if _, err := ChooseAddresses("", []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}); err == nil {
		t.Error("got a plan although all of 10.0.0.0/8 is in use")
	}
}

func TestAddressesOfAPlan(t *testing.T) {
	plan, err := ChooseAddresses("", nil)
	if err != nil {
		t.Fatal(err)
	}
	for got, want := range map[string]string{
		plan.Bridge().String():            "10.89.0.1",
		plan.Node(4).String():             "10.89.0.14",
		plan.PodsOf(3).String():           "10.245.3.0/24",
		plan.KubernetesService().String(): "10.97.0.1",
		plan.APIServer():                  "https://10.89.0.1:6443",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestAddressesOfAPlanForIPv6(t *testing.T) {
	plan, err := ChooseAddresses("ipv6", []netip.Prefix{netip.MustParsePrefix("fd00::/16")})
	if err != nil {
		t.Fatal(err)
	}
	for got, want := range map[string]string{
		plan.Bridge().String():     "fd01:b12a:0:1::1",
		plan.Node(4).String():      "fd01:b12a:0:1::e",
		plan.PodsOf(3).String():    "fd01:b12a:0:103::/64",
		plan.APIServer():           "https://[fd01:b12a:0:1::1]:6443",
		plan.Everywhere().String(): "::/0",
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if plan.IsOf("") || !plan.IsOf("ipv6") {
		t.Errorf("%v has the wrong address family", plan)
	}
	if _, err := ChooseAddresses("ipx", nil); err == nil {
		t.Error("an unknown address family was accepted")
	}
}

func TestNamesFitKernelLengthLimits(t *testing.T) {
	for _, place := range []Layout{{}, {Name: "longest8"}} {
		for _, node := range place.Nodes() {
			if len(node.Link()) > 15 || !strings.HasPrefix(node.Link(), place.LinkPrefix()) {
				t.Errorf("%s is not a valid link name", node.Link())
			}
		}
		if len(place.Bridge()) > 15 || !strings.HasPrefix(place.Bridge(), place.LinkPrefix()) {
			t.Errorf("%s is not a valid bridge name", place.Bridge())
		}
	}
}

func TestStateDirectoryMustBeVisibleInNodes(t *testing.T) {
	for _, hidden := range []string{"/run/cluster", "/var/log", "/var/lib/kubelet/x"} {
		t.Setenv("BIZRA_CLUSTER_DIR", hidden)
		if _, err := FromEnvironment(); err == nil {
			t.Errorf("%s is hidden in every node and must be rejected", hidden)
		}
	}
	t.Setenv("BIZRA_CLUSTER_DIR", "/running/is/fine")
	if place, err := FromEnvironment(); err != nil || place.Dir != "/running/is/fine" {
		t.Errorf("got %v, %v", place, err)
	}
}

func TestTheSudoUserCanReadTheClusterState(t *testing.T) {
	place := Layout{Dir: t.TempDir()}
	if err := place.Save(State{}); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(place.Path("state.json"))
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm()&0o004 == 0 {
		t.Errorf("only root can read it: %v", info.Mode())
	}
}

func TestStateIsReadBackAsWritten(t *testing.T) {
	place := Layout{Dir: t.TempDir()}
	if _, err := place.Load(); !errors.Is(err, ErrNoState) {
		t.Fatalf("an empty directory must have no state, got %v", err)
	}
	addresses, err := ChooseAddresses("", nil)
	if err != nil {
		t.Fatal(err)
	}
	written := State{Instance: NewInstance(), Addresses: addresses, Sysctls: map[string]string{"vm/panic_on_oom": "0"}}
	if err := place.Save(written); err != nil {
		t.Fatal(err)
	}
	read, err := place.Load()
	if err != nil || read.Instance != written.Instance || read.Addresses != addresses || read.Sysctls["vm/panic_on_oom"] != "0" {
		t.Errorf("wrote %+v, read %+v, %v", written, read, err)
	}
}
