package csi

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/loopdevice"
)

const mebibyte = 1 << 20

// smallestBytes is slightly above the minimum that mkfs.xfs accepts (300 MiB).
const smallestBytes = 320 * mebibyte

// roundUp returns the actual size of a volume: a whole number of MiB, and at least the minimum for XFS.
func roundUp(bytes int64) int64 {
	return max(smallestBytes, (bytes+mebibyte-1)/mebibyte*mebibyte)
}

// imageStore holds the images of one node's volumes. The files are sparse, so only written data uses disk space.
type imageStore struct {
	directory string
}

func (s *imageStore) path(volume string) (string, error) {
	if volume == "" || volume == "." || volume == ".." || strings.ContainsRune(volume, '/') {
		return "", fmt.Errorf("%q is not a valid volume name", volume)
	}
	return filepath.Join(s.directory, volume+".xfs"), nil
}

// create creates an image unless it exists. The file gets its final name only when it is complete.
func (s *imageStore) create(volume string, bytes int64) error {
	path, err := s.path(volume)
	if err != nil {
		return err
	}
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	temporary := path + ".new"
	if err := os.WriteFile(temporary, nil, 0o600); err != nil {
		return err
	}
	if err := os.Truncate(temporary, bytes); err != nil {
		return err
	}
	if err := command("mkfs.xfs", "-q", "-f", temporary); err != nil {
		return err
	}
	return os.Rename(temporary, path)
}

// grow expands an image, and its file system if it is mounted, to at least the given size.
func (s *imageStore) grow(volume string, bytes int64) error {
	path, err := s.path(volume)
	if err != nil {
		return err
	}
	information, err := os.Stat(path)
	if err != nil {
		return err
	}
	if information.Size() < bytes {
		if err := os.Truncate(path, bytes); err != nil {
			return err
		}
	}
	device, err := attached(path)
	if err != nil || device == "" {
		return err
	}
	if err := loopdevice.Refresh(device); err != nil {
		return err
	}
	entries, err := mounts()
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if entry.source == device {
			return command("xfs_growfs", entry.point)
		}
	}
	return nil
}

// delete removes an image that is not in use.
func (s *imageStore) delete(volume string) error {
	path, err := s.path(volume)
	if err != nil {
		return err
	}
	device, err := attached(path)
	if err != nil {
		return err
	}
	if device != "" {
		return fmt.Errorf("volume %s is still in use on %s", volume, device)
	}
	for _, file := range []string{path, path + ".new"} {
		if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// mount mounts an image, and expands its file system if the file grew while it was unmounted.
func (s *imageStore) mount(volume, target string) error {
	path, err := s.path(volume)
	if err != nil {
		return err
	}
	mounted, err := isMounted(target)
	if err != nil || mounted {
		return err
	}
	if err := os.MkdirAll(target, 0o750); err != nil {
		return err
	}
	device, err := loopdevice.Attach(path)
	if err != nil {
		return err
	}
	// The kernel detaches the device when its last user is gone: this file if mounting fails, and otherwise the mount.
	defer device.Close()
	// Blocks that are freed in the volume are freed in the image as well.
	if err := unix.Mount(device.Name(), target, "xfs", unix.MS_NOATIME, "discard"); err != nil {
		return fmt.Errorf("mounting %s (%s): %w", device.Name(), path, err)
	}
	if err := command("xfs_growfs", target); err != nil {
		return errors.Join(err, unmount(target))
	}
	return nil
}

// attached finds the loop device of an image.
func attached(path string) (string, error) {
	devices, err := loopdevice.List()
	for _, device := range devices {
		if device.Backing == path {
			return device.Path, nil
		}
	}
	return "", err
}

func command(name string, arguments ...string) error {
	output, err := exec.Command(name, arguments...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(arguments, " "), err, bytes.TrimSpace(output))
	}
	return nil
}
