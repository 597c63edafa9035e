package hosts

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Disk is a new loop device with ext4. It keeps the device open, so no other one can get its number. All limits name
// only that number. No process changes its cgroup, and no other limit is touched.
type Disk struct {
	dir    string
	device string
	root   *os.File // the open mount point; nil after Close
	group  cgroup
	limits Limits
	undo   []func() error
}

// Limits are amounts in a second. 0 means no limit.
type Limits struct{ ReadBytes, Reads, WriteBytes, Writes int }

var errClosed = errors.New("the disk does not exist")

// removeDisk ends the faults of the disk at $1, and unmounts it. Descriptor 3 is its root, and keeps the device $2.
// Pairs of a file and a text follow, which remove the limits. They come first, because thawing writes.
const removeDisk = `dir=$1 cache=/sys/class/bdi/$2
shift 2
while [ $# -gt 0 ]; do echo "$2" >"$1"; shift 2; done
echo 100 >"$cache/max_ratio"
echo 0 >"$cache/strict_limit"
fsfreeze -u /proc/self/fd/3 2>/dev/null
if [ "$dir" -ef /proc/self/fd/3 ]; then umount -l "$dir"; fi`

// NewDisk mounts a disk at dir, which must not exist. Its bytes are in a file without a name beside dir.
func NewDisk(dir string, size int64) (*Disk, error) {
	if err := need("disks with faults", "mkfs.ext4", "fsfreeze", "umount"); err != nil {
		return nil, err
	}
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMissing, err)
	}
	d := &Disk{dir: dir}
	if d.group, err = ownCgroup("/sys/fs/cgroup", string(groups)); err != nil {
		return nil, err
	}
	if err := d.mount(size, d.hold, "ext4", "-m", "0", "-T", "largefile", "-N", "20000",
		"-E", "nodiscard,lazy_itable_init=0,lazy_journal_init=0"); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	if err := d.Limit(Limits{}); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: the cgroup takes no limits: %w", ErrMissing, err), d.Close())
	}
	return d, nil
}

// MountFileSystem mounts a new file system of a kind, such as "xfs", at dir, which must not exist. options are those of
// its mkfs. It has no faults, so it needs no cgroup.
func MountFileSystem(dir string, size int64, kind string, options ...string) (io.Closer, error) {
	if err := need("file systems on loop devices", "mkfs."+kind, "umount"); err != nil {
		return nil, err
	}

	d := &Disk{dir: dir}
	hold := func() error {
		root, err := os.Open(dir)
		if err != nil {
			return err
		}
		d.undo = append(d.undo, root.Close)
		unmount, err := guard(`if [ "$1" -ef /proc/self/fd/3 ]; then umount -l "$1"; fi`, []*os.File{root}, dir)
		if err == nil {
			d.undo = append(d.undo, unmount)
		}
		return err
	}
	if err := d.mount(size, hold, kind, options...); err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return d, nil
}

// Dir is where the disk is mounted.
func (d *Disk) Dir() string { return d.dir }

// Device is MAJOR:MINOR.
func (d *Disk) Device() string { return d.device }

// Close removes the disk.
func (d *Disk) Close() (err error) {
	for _, undo := range slices.Backward(d.undo) {
		err = errors.Join(err, undo())
	}
	d.undo, d.root = nil, nil
	return err
}

// Limit replaces the limits of the disk. They hold for this process and its children.
func (d *Disk) Limit(to Limits) (err error) {
	if d.root == nil {
		return errClosed
	}
	d.limits = to
	for file, text := range d.group.rules(d.device, to) {
		err = errors.Join(err, setFile(file, text))
	}
	return err
}

// LimitCache sets the most bytes that the page cache holds back from the disk.
func (d *Disk) LimitCache(bytes int) error {
	if d.root == nil {
		return errClosed
	}
	cache := filepath.Join("/sys/class/bdi", d.device)
	err := errors.Join(setFile(filepath.Join(cache, "max_bytes"), fmt.Sprint(bytes)),
		setFile(filepath.Join(cache, "strict_limit"), "1"))
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: only Linux 6.2 and later can limit the page cache of one disk: %w", ErrMissing, err)
	}
	return err
}

// cgroup is the directory of one.
type cgroup struct {
	dir      string
	version1 bool
}

// ownCgroup returns the cgroup of this process, which its children inherit. Version 2 charges writeback to that cgroup,
// too. Version 1 charges it to the root, so only there do all writes share one limit.
func ownCgroup(root, groups string) (cgroup, error) {
	var unified string
	for line := range strings.Lines(groups) {
		_, rest, _ := strings.Cut(strings.TrimSpace(line), ":")
		controllers, path, _ := strings.Cut(rest, ":")
		switch {
		case controllers == "":
			unified = path
		case controllers == "blkio" && path != "/":
			return cgroup{},
				fmt.Errorf("%w: with cgroup v1, only the root of blkio limits writeback, and this process is in %s",
					ErrMissing, path)
		case controllers == "blkio":
			return cgroup{dir: filepath.Join(root, "blkio"), version1: true}, nil
		}
	}
	dir := filepath.Join(root, unified)
	if _, err := os.Stat(filepath.Join(dir, "io.max")); err != nil {
		return cgroup{}, fmt.Errorf("%w: the cgroup of this process cannot limit disks; run the command with "+
			"'systemd-run --scope -p IOAccounting=yes -p MemoryAccounting=yes': %w", ErrMissing, err)
	}
	return cgroup{dir: dir}, nil
}

// rules returns the texts that set the limits of a device, by file.
func (g cgroup) rules(device string, l Limits) map[string]string {
	if !g.version1 {
		text := fmt.Sprintf("%s rbps=%d riops=%d wbps=%d wiops=%d", device, l.ReadBytes, l.Reads, l.WriteBytes, l.Writes)
		return map[string]string{filepath.Join(g.dir, "io.max"): strings.ReplaceAll(text, "=0", "=max")}
	}
	rules := map[string]string{}
	for name, n := range map[string]int{
		"read_bps": l.ReadBytes, "read_iops": l.Reads, "write_bps": l.WriteBytes, "write_iops": l.Writes,
	} {
		rules[filepath.Join(g.dir, "blkio.throttle."+name+"_device")] = fmt.Sprint(device, " ", n)
	}
	return rules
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
