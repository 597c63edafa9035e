//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// The limits of a rented disk. The first two are those of a usual network disk in a cloud.
const (
	diskRate       = 125_000_000 // bytes a second
	diskOperations = 3000        // a second
	// diskDirty is the most that the page cache holds back from a disk. So a server without fsync must write, too.
	diskDirty = 64 << 20
)

// rentedDisk is a new loop device with limits and with ext4. All limits name only this device. No process changes its
// cgroup, and no other limit is touched.
type rentedDisk struct {
	dir    string // where it is mounted
	device string // MAJOR:MINOR
	undo   []func() error
}

// rentDisks makes a disk for each node. It returns errMissing if this machine or user cannot do that. The caller must
// call returnDisks, also after an error.
func rentDisks(ctx context.Context, dir string, size int64) (disks []*rentedDisk, err error) {
	rules, err := ownRules()
	if err != nil {
		return nil, err
	}
	for i := range replicas {
		d := &rentedDisk{dir: filepath.Join(dir, fmt.Sprint("disk-", i+1))}
		disks = append(disks, d)
		if err := d.make(ctx, size, rules); err != nil {
			return disks, err
		}
	}
	return disks, disks[0].checkLimits()
}

// ownRules returns the rules that limit a disk for this process and its children.
func ownRules() ([]rule, error) {
	if os.Geteuid() != 0 {
		return nil, fmt.Errorf("%w: only root can make disks with limits", errMissing)
	}
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	return throttleRules("/sys/fs/cgroup", string(groups))
}

// returnDisks removes everything that rentDisks has made. No process may use the disks any more.
func returnDisks(disks []*rentedDisk) (err error) {
	for _, d := range disks {
		for _, undo := range slices.Backward(d.undo) {
			err = errors.Join(err, undo())
		}
	}
	return err
}

// rule is a file of a cgroup, and the texts after a device's number that set and remove a limit.
type rule struct{ file, set, remove string }

// throttleRules returns the rules for the cgroup of this process, which the nodes inherit. Version 2 charges writeback
// to that cgroup, too. Version 1 charges it to the root, so only there do all writes share one limit.
func throttleRules(root, groups string) ([]rule, error) {
	var unified string
	for line := range strings.Lines(groups) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(rest, ":")
		switch {
		case controllers == "":
			unified = path
		case controllers == "blkio" && path != "/":
			return nil,
				fmt.Errorf("%w: with cgroup v1, only the root of blkio limits writeback, and this process is in %s",
					errMissing, path)
		case controllers == "blkio":
			files := filepath.Join(root, "blkio", "blkio.throttle.")
			rate, operations := fmt.Sprint(diskRate), fmt.Sprint(diskOperations)
			return []rule{
				{files + "read_bps_device", rate, "0"},
				{files + "read_iops_device", operations, "0"},
				{files + "write_bps_device", rate, "0"},
				{files + "write_iops_device", operations, "0"},
			}, nil
		}
	}
	file := filepath.Join(root, unified, "io.max")
	if _, err := os.Stat(file); err != nil {
		return nil, fmt.Errorf("%w: the cgroup of this process cannot limit disks; run the command with "+
			"'systemd-run --scope -p IOAccounting=yes -p MemoryAccounting=yes': %w", errMissing, err)
	}
	return []rule{{
		file, fmt.Sprintf("rbps=%[1]d wbps=%[1]d riops=%[2]d wiops=%[2]d", diskRate, diskOperations),
		"rbps=max wbps=max riops=max wiops=max",
	}}, nil
}

func (d *rentedDisk) make(ctx context.Context, size int64, rules []rule) error {
	path, err := d.attach(size)
	if err != nil {
		return err
	}
	mkfs := exec.CommandContext(ctx, "mkfs.ext4", "-q", "-m", "0", "-T", "largefile", "-N", "20000",
		"-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0", path)
	if out, err := mkfs.CombinedOutput(); err != nil {
		return fmt.Errorf("mkfs.ext4: %w: %s", err, out)
	}
	if err := os.Mkdir(d.dir, 0o755); err != nil {
		return err
	}
	if err := unix.Mount(path, d.dir, "ext4", 0, ""); err != nil {
		return fmt.Errorf("mount %s: %w", path, err)
	}
	d.undo = append(d.undo, func() error {
		return patiently("unmount "+d.dir, func() error { return unix.Unmount(d.dir, 0) })
	})
	for _, r := range rules {
		if err := setFile(r.file, d.device+" "+r.set); err != nil {
			return err
		}
		d.undo = append(d.undo, func() error { return setFile(r.file, d.device+" "+r.remove) })
	}
	cache := filepath.Join("/sys/class/bdi", d.device)
	err = first(setFile(filepath.Join(cache, "max_bytes"), fmt.Sprint(diskDirty)),
		setFile(filepath.Join(cache, "strict_limit"), "1"))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: only Linux 6.2 and later can limit the page cache of one disk: %w", errMissing, err)
	}
	return err
}

// attach adds a loop device for a new file, and returns its path. The device does not use the file's page cache.
func (d *rentedDisk) attach(size int64) (string, error) {
	control, err := os.Open("/dev/loop-control")
	if err != nil {
		return "", fmt.Errorf("%w: no loop devices: %w", errMissing, err)
	}
	d.undo = append(d.undo, control.Close)
	const anyNumber = ^uintptr(0)
	number, _, errno := unix.Syscall(unix.SYS_IOCTL, control.Fd(), unix.LOOP_CTL_ADD, anyNumber)
	if errno != 0 {
		return "", fmt.Errorf("%w: add a loop device: %w", errMissing, errno)
	}
	path := fmt.Sprint("/dev/loop", number)
	d.undo = append(d.undo, func() error {
		return patiently("remove "+path, func() error {
			return unix.IoctlSetInt(int(control.Fd()), unix.LOOP_CTL_REMOVE, int(number))
		})
	})
	image, err := os.Create(d.dir + ".img")
	if err != nil {
		return "", err
	}
	defer func() { _ = image.Close() }() // the device has its own
	if err := image.Truncate(size); err != nil {
		return "", err
	}
	device, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", fmt.Errorf("%w: %w", errMissing, err)
	}
	d.undo = append(d.undo, device.Close) // the last close detaches the file
	config := unix.LoopConfig{Fd: uint32(image.Fd()), Size: 4096}
	config.Info.Flags = unix.LO_FLAGS_AUTOCLEAR | unix.LO_FLAGS_DIRECT_IO
	if err := unix.IoctlLoopConfigure(int(device.Fd()), &config); err != nil {
		return "", fmt.Errorf("attach %s: %w", path, err)
	}
	var st unix.Stat_t
	err = unix.Fstat(int(device.Fd()), &st)
	d.device = fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))
	return path, err
}

// patiently repeats a step while the kernel still uses its object.
func patiently(what string, step func() error) error {
	err := step()
	for end := time.Now().Add(10 * time.Second); errors.Is(err, unix.EBUSY) && time.Now().Before(end); err = step() {
		time.Sleep(20 * time.Millisecond)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// setFile writes to a file of the kernel, which must exist.
func setFile(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// checkLimits fails if plain writes are faster than the limits allow.
func (d *rentedDisk) checkLimits() error {
	const tolerance = 1.3 // the kernel allows a short burst
	for _, c := range []struct {
		what        string
		flag        int
		size, count int
		least       float64 // seconds
	}{
		{"direct writes of 1 MB", unix.O_DIRECT, 1_024_000, 125, 125 * 1_024_000.0 / diskRate},
		{"direct writes of 4 KiB", unix.O_DIRECT, 4096, diskOperations, 1},
		{"buffered writes of 1 MB", 0, 1_024_000, 250, (250*1_024_000.0 - diskDirty) / diskRate},
	} {
		took, err := timeWrites(filepath.Join(d.dir, "check"), c.flag, c.size, c.count)
		if err != nil {
			return fmt.Errorf("%s: %w", c.what, err)
		}
		fmt.Fprintf(os.Stderr, "limited disk: %d %s take %.2f s; the limits demand %.2f s\n", c.count, c.what, took,
			c.least)
		if took*tolerance < c.least {
			return fmt.Errorf("the limits of the disk do not hold for %s", c.what)
		}
	}
	return nil
}

// timeWrites returns the seconds that the writes to a new file take, without a sync.
func timeWrites(path string, flag, size, count int) (seconds float64, err error) {
	block, err := unix.Mmap(-1, 0, size, unix.PROT_READ, unix.MAP_ANON|unix.MAP_PRIVATE) // aligned for O_DIRECT
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, unix.Munmap(block)) }()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|flag, 0o644)
	if err != nil {
		return 0, err
	}
	began := time.Now()
	for i := 0; i < count && err == nil; i++ {
		_, err = f.Write(block)
	}
	return time.Since(began).Seconds(), errors.Join(err, f.Close(), os.Remove(path))
}

// work is what all disks have written so far.
type work struct{ bytes, writes int64 }

// workOf has all dirty pages written, and then reads the counters.
func workOf(disks []*rentedDisk) (w work, err error) {
	for _, d := range disks {
		if err := syncDisk(d.dir); err != nil {
			return w, err
		}
		file := filepath.Join("/sys/dev/block", d.device, "stat")
		bytes, err := readCounter(file, deviceBytes)
		if err != nil {
			return w, err
		}
		writes, err := readCounter(file, deviceWrites)
		if err != nil {
			return w, err
		}
		w.bytes, w.writes = w.bytes+bytes, w.writes+writes
	}
	return w, nil
}
