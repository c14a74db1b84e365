package network

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"

	"bizra.io/cluster/internal/layout"
)

// isolated runs the test again in a new network namespace. It returns true in that second run.
func isolated(t *testing.T) bool {
	const variable = "BIZRA_TEST_ISOLATED"
	if os.Getenv(variable) != "" {
		return true
	}
	command := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	command.Env = append(os.Environ(), variable+"=1")
	command.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
	}
	output, err := command.CombinedOutput()
	if errors.As(err, new(*exec.ExitError)) {
		t.Fatalf("%s", output)
	} else if err != nil {
		t.Skipf("this machine allows no user namespaces: %v", err)
	} else if bytes.Contains(output, []byte("--- SKIP")) {
		t.Skipf("%s", output)
	}
	return false
}

func addBridges(prefix string, count int) error {
	for index := range count {
		attributes := netlink.NewLinkAttrs()
		attributes.Name = fmt.Sprint(prefix, index)
		if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attributes}); err != nil {
			return err
		}
	}
	return nil
}

func TestListsAreCompleteWhileAnotherProgramAddsLinks(t *testing.T) {
	if !isolated(t) {
		return
	}
	// The kernel sends this many links in several parts, between which the list can change.
	const count = 100
	place := layout.Layout{Name: "a"}
	if err := addBridges(place.LinkPrefix(), count); err != nil {
		t.Skipf("this machine allows no bridges in user namespaces: %v", err)
	}
	added := make(chan error, 1)
	go func() { added <- addBridges("other", 2*count) }()
	for len(added) == 0 {
		links, linksErr := Links(place)
		_, othersErr := Others(place)
		_, rangesErr := InUse(place)
		if err := errors.Join(linksErr, othersErr, rangesErr); err != nil || len(links) != count {
			t.Fatalf("found %d of %d links: %v", len(links), count, err)
		}
	}
	if err := <-added; err != nil {
		t.Fatal(err)
	}
}
