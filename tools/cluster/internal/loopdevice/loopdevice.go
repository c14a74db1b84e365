// Package loopdevice attaches volume images to block devices. Every device has the kernel's autoclear flag, so it is
// detached when its last user is gone, whether through an unmount or because its node is powered off.
package loopdevice

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Device is a loop device with a backing file.
type Device struct {
	// Path is /dev/loop<n>.
	Path string
	// Backing is the file's path as the kernel reports it, without the " (deleted)" suffix.
	Backing string
}

// attempts limits the retries when other processes compete for a free device.
const attempts = 64

// Attach attaches the file to a free device. The device stays attached only while it is in use, so the caller must
// mount it before closing the returned file.
func Attach(image string) (*os.File, error) {
	file, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, fmt.Errorf("this kernel or container provides no loop devices: %w", err)
	}
	defer control.Close()
	for range attempts {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, fmt.Errorf("requesting a free loop device: %w", err)
		}
		device, err := open(number)
		if err != nil {
			return nil, err
		}
		config := unix.LoopConfig{Fd: uint32(file.Fd()), Size: 512, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
		copy(config.Info.File_name[:len(config.Info.File_name)-1], filepath.Base(image))
		err = unix.IoctlLoopConfigure(int(device.Fd()), &config)
		if err == nil {
			return device, nil
		}
		device.Close()
		// Another node took the device first.
		if !errors.Is(err, unix.EBUSY) {
			return nil, fmt.Errorf("attaching %s to /dev/loop%d: %w", image, number, err)
		}
	}
	return nil, fmt.Errorf("no loop device for %s: other processes took the free device in all %d attempts", image, attempts)
}

// open also works in a container, whose /dev lacks the devices that the kernel creates on demand.
func open(number int) (*os.File, error) {
	const major = 7
	path := fmt.Sprintf("/dev/loop%d", number)
	device, err := os.OpenFile(path, os.O_RDWR, 0)
	if !errors.Is(err, os.ErrNotExist) {
		return device, err
	}
	if err := unix.Mknod(path, unix.S_IFBLK|0o660, int(unix.Mkdev(major, uint32(number)))); err != nil && !errors.Is(err, unix.EEXIST) {
		return nil, fmt.Errorf("creating %s: %w", path, err)
	}
	return os.OpenFile(path, os.O_RDWR, 0)
}

// Refresh updates a device's size to that of its backing file.
func Refresh(device string) error {
	file, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := unix.IoctlSetInt(int(file.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return fmt.Errorf("expanding %s: %w", device, err)
	}
	return nil
}

// Detach detaches an unused device that the kernel did not detach automatically.
func Detach(device string) error {
	file, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if err := unix.IoctlSetInt(int(file.Fd()), unix.LOOP_CLR_FD, 0); err != nil && !errors.Is(err, unix.ENXIO) {
		return fmt.Errorf("detaching %s: %w", device, err)
	}
	return nil
}

// List finds every attached device.
func List() ([]Device, error) {
	files, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		return nil, err
	}
	var devices []Device
	for _, file := range files {
		backing, err := os.ReadFile(file)
		if err != nil {
			continue // detached in the meantime
		}
		devices = append(devices, Device{
			Path:    "/dev/" + filepath.Base(filepath.Dir(filepath.Dir(file))),
			Backing: strings.TrimSuffix(strings.TrimSpace(string(backing)), " (deleted)"),
		})
	}
	return devices, nil
}

// Below returns the devices whose backing file is under a directory.
func Below(devices []Device, directory string) []Device {
	var found []Device
	for _, device := range devices {
		if strings.HasPrefix(device.Backing, strings.TrimSuffix(directory, "/")+"/") {
			found = append(found, device)
		}
	}
	return found
}

// Nodes lists all loop devices of the machine, attached or not.
func Nodes() []string {
	paths, _ := filepath.Glob("/sys/block/loop*")
	names := make([]string, len(paths))
	for i, path := range paths {
		names[i] = filepath.Base(path)
	}
	return names
}

// Delete removes an unattached device that the kernel created on demand.
func Delete(name string) error {
	var number uintptr
	if _, err := fmt.Sscanf(name, "loop%d", &number); err != nil {
		return fmt.Errorf("%q is not a loop device", name)
	}
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer control.Close()
	_, _, code := unix.Syscall(unix.SYS_IOCTL, control.Fd(), unix.LOOP_CTL_REMOVE, number)
	if code != 0 && code != unix.ENODEV {
		return fmt.Errorf("removing %s: %w", name, code)
	}
	return nil
}
