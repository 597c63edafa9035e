package hosts

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// mount makes a file system of a kind with the options of its mkfs, mounts it, and calls hold.
func (d *Disk) mount(size int64, hold func() error, kind string, options ...string) error {
	if err := os.Mkdir(d.dir, 0o755); err != nil {
		return err
	}
	image, err := os.CreateTemp(filepath.Dir(d.dir), "image")
	if err != nil {
		return err
	}
	defer func() { _ = image.Close() }() // the device has its own
	if err := errors.Join(os.Remove(image.Name()), image.Truncate(size)); err != nil {
		return err
	}

	path, err := d.attach(image)
	if err != nil {
		return err
	}
	if _, err := run(slices.Concat([]string{"mkfs." + kind, "-q"}, options, []string{path})...); err != nil {
		return err
	}
	if err := unix.Mount(path, d.dir, kind, 0, ""); err != nil {
		return fmt.Errorf("%w: mount %s: %w", ErrMissing, path, err)
	}
	if err := hold(); err != nil {
		return errors.Join(err, unix.Unmount(d.dir, unix.MNT_DETACH))
	}
	return nil
}

// MountImage mounts the file system in a file at dir, through a new loop device. It has no guard, so the caller must be
// in a private mount namespace. Close fails while a file is open. After it, the kernel has nothing of the image cached.
func MountImage(dir string, image *os.File, kind string) (io.Closer, error) {
	d := &Disk{dir: dir}
	path, err := d.attach(image)
	if err == nil {
		err = os.NewSyscallError("mount "+kind, unix.Mount(path, dir, kind, 0, ""))
	}
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}

	d.undo = append(d.undo, func() error { return os.NewSyscallError("unmount "+dir, unix.Unmount(dir, 0)) })
	return d, nil
}

// hold opens the root of the file system, checks that it is on the new device, and starts the guard.
func (d *Disk) hold() error {
	root, err := os.Open(d.dir)
	if err != nil {
		return err
	}
	d.undo = append(d.undo, root.Close)
	var st unix.Stat_t
	if err := unix.Fstat(int(root.Fd()), &st); err != nil {
		return err
	}
	if deviceName(st.Dev) != d.device {
		return fmt.Errorf("%s is on the device %s, and not on %s", d.dir, deviceName(st.Dev), d.device)
	}
	args := []string{d.dir, d.device}
	for file, text := range d.group.rules(d.device, Limits{}) {
		args = append(args, file, text)
	}
	remove, err := guard(removeDisk, []*os.File{root}, args...)
	if err != nil {
		return err
	}
	d.root, d.undo = root, append(d.undo, remove)
	return nil
}

// attach adds a loop device for a file, and returns its path. The device does not use the file's page cache.
func (d *Disk) attach(image *os.File) (string, error) {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return "", fmt.Errorf("%w: no loop devices: %w", ErrMissing, err)
	}
	d.undo = append(d.undo, control.Close)
	const anyNumber = ^uintptr(0)
	number, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), unix.LOOP_CTL_ADD, anyNumber)
	if errno != 0 {
		return "", fmt.Errorf("%w: add a loop device: %w", ErrMissing, errno)
	}
	d.undo = append(d.undo, func() error { return removeDevice(control, int(number)) })
	path := fmt.Sprint("/dev/loop", number)
	device, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrMissing, err)
	}
	d.undo = append(d.undo, device.Close) // the last close detaches the file
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Size: 4096}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO
	if err := unix.IoctlLoopConfigure(int(device.Fd()), &config); err != nil { // it fails for a device with a file
		return "", fmt.Errorf("%w: attach %s: %w", ErrMissing, path, err)
	}
	var st unix.Stat_t
	err = unix.Fstat(int(device.Fd()), &st)
	d.device = deviceName(st.Rdev)
	return path, err
}

func deviceName(number uint64) string {
	return fmt.Sprintf("%d:%d", unix.Major(number), unix.Minor(number))
}

// removeDevice waits a little while the device is in use. A container that has started meanwhile may keep a copy of the
// mount. Then the kernel frees the file later, and only an empty device stays.
func removeDevice(control *os.File, number int) error {
	for range 100 {
		if err := unix.IoctlSetInt(int(control.Fd()), unix.LOOP_CTL_REMOVE, number); !errors.Is(err, unix.EBUSY) {
			return os.NewSyscallError("remove a loop device", err)
		}
		time.Sleep(20 * time.Millisecond)
	}
	return nil
}

// freeze freezes or thaws the file system. It uses the open root, because the path of an unmounted disk would lead to
// the machine's own file system.
func (d *Disk) freeze(frozen bool) error {
	if d.root == nil {
		return errClosed
	}
	const fifreeze, fithaw = 0xc0045877, 0xc0045878
	if frozen {
		return os.NewSyscallError("freeze", unix.IoctlSetInt(int(d.root.Fd()), fifreeze, 0))
	}
	return os.NewSyscallError("thaw", unix.IoctlSetInt(int(d.root.Fd()), fithaw, 0))
}
