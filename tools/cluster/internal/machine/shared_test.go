package machine

import (
	"reflect"
	"testing"
	"time"

	"bizra.io/cluster/internal/layout"
)

func TestTheLastClusterRestoresWhatTheFirstObserved(t *testing.T) {
	original := layout.State{Boot: "1", Sysctls: map[string]string{"kernel/panic": "0"},
		CreatedFolders: []string{"/var/lib/cni"}, LoopDevices: []string{"loop0"}, FirewallChains: []string{"INPUT"}}
	first := layout.Layout{Dir: t.TempDir()}
	if err := first.Save(original); err != nil {
		t.Fatal(err)
	}
	second := layout.State{Boot: "1", Sysctls: map[string]string{"kernel/panic": "10"}, FirewallChains: []string{"INPUT"}}
	withoutState := t.TempDir()
	Inherit(&second, []string{withoutState, first.Dir})

	if got, want := ToRestore(original, []string{"second"}), (layout.State{Boot: "1", FirewallChains: []string{"INPUT"}}); !reflect.DeepEqual(got, want) {
		t.Errorf("a cluster that is not the last must remove only its firewall rules, got %+v", got)
	}
	if got := ToRestore(second, nil); !reflect.DeepEqual(got, original) {
		t.Errorf("the last cluster restores %+v, want %+v", got, original)
	}
}

func TestTheLockHasOneHolder(t *testing.T) {
	unlock, err := Lock()
	if err != nil {
		t.Fatal(err)
	}
	second := make(chan error)
	go func() {
		unlock, err := Lock()
		if err == nil {
			unlock()
		}
		second <- err
	}()
	select {
	case err := <-second:
		t.Fatalf("the second caller did not wait: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	unlock()
	if err := <-second; err != nil {
		t.Fatal(err)
	}
}
