package machine

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"bizra.io/cluster/internal/layout"
	"bizra.io/cluster/internal/loopdevice"
)

// diskBytes is the maximum size of the state. The file is sparse.
const diskBytes = 64 << 30

// MountDisk mounts a dedicated file system on the state directory if it is on overlayfs, as in most containers.
// containerd's images are overlays, which cannot be stacked on another overlay.
func MountDisk(place layout.Layout) error {
	var system unix.Statfs_t
	if err := unix.Statfs(place.Dir, &system); err != nil {
		return fmt.Errorf("inspecting the file system of %s: %w", place.Dir, err)
	}
	if system.Type != unix.OVERLAYFS_SUPER_MAGIC {
		return nil
	}
	disk, err := os.OpenFile(place.Disk(), os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer disk.Close()
	if err := disk.Truncate(diskBytes); err != nil {
		return fmt.Errorf("creating %s: %w", place.Disk(), err)
	}
	if output, err := exec.Command("mkfs.xfs", "-q", place.Disk()).CombinedOutput(); err != nil {
		return fmt.Errorf("creating a file system in %s: %w: %s", place.Disk(), err, output)
	}
	device, err := loopdevice.Attach(place.Disk())
	if err != nil {
		return err
	}
	defer device.Close()
	if err := unix.Mount(device.Name(), place.Dir, "xfs", 0, ""); err != nil {
		return fmt.Errorf("mounting %s: %w", place.Disk(), err)
	}
	return nil
}

// RemoveDisk undoes MountDisk. If the disk image does not exist, any mount there is not the cluster's and is kept.
func RemoveDisk(place layout.Layout) error {
	if _, err := os.Stat(place.Disk()); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := unix.Unmount(place.Dir, unix.MNT_DETACH); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("unmounting %s: %w", place.Dir, err)
	}
	if err := os.Remove(place.Disk()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}
