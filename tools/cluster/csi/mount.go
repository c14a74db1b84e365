package csi

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// mountEntry is one line of the mount table.
type mountEntry struct {
	point, source string
}

func parseMounts(table string) []mountEntry {
	var entries []mountEntry
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.SplitSeq(table, "\n") {
		before, after, ok := strings.Cut(line, " - ")
		left, right := strings.Fields(before), strings.Fields(after)
		if ok && len(left) > 4 && len(right) > 1 {
			entries = append(entries, mountEntry{point: unescape.Replace(left[4]), source: unescape.Replace(right[1])})
		}
	}
	return entries
}

func mounts() ([]mountEntry, error) {
	table, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("reading the mount table: %w", err)
	}
	return parseMounts(string(table)), nil
}

func isMounted(path string) (bool, error) {
	entries, err := mounts()
	for _, entry := range entries {
		if entry.point == path {
			return true, nil
		}
	}
	return false, err
}

func bind(source, target string, readOnly bool) error {
	mounted, err := isMounted(target)
	if err != nil || mounted {
		return err
	}
	if err := os.MkdirAll(target, 0o750); err != nil {
		return err
	}
	if err := unix.Mount(source, target, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("bind-mounting %s on %s: %w", source, target, err)
	}
	if !readOnly {
		return nil
	}
	// The flags of a bind mount can be set only by remounting it.
	if err := unix.Mount("", target, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		return errors.Join(fmt.Errorf("making %s read-only: %w", target, err), unmount(target))
	}
	return nil
}

// unmount removes every mount at a path. It succeeds if there is none.
func unmount(path string) error {
	for {
		mounted, err := isMounted(path)
		if err != nil || !mounted {
			return err
		}
		if err := unix.Unmount(path, 0); err != nil {
			return fmt.Errorf("unmounting %s: %w", path, err)
		}
	}
}
