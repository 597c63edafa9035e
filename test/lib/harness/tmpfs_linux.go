package harness

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// diskPrefix is the beginning of the source name of our mounts. This process's id follows.
const diskPrefix = "chronik-disk-"

// DisksMissing returns why small disks are not possible here, or nil if they are.
func DisksMissing() error {
	if os.Geteuid() != 0 {
		return errors.New("mounting a small disk needs root")
	}
	return nil
}

// mountDisk makes dir a file system of size bytes. It is unmounted when the test ends. If the test process
// died, the next one unmounts it.
func mountDisk(tb testing.TB, dir string, size int64) {
	tb.Helper()
	if err := DisksMissing(); err != nil {
		tb.Skip(err)
	}
	removeLeftDisks(tb)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		tb.Fatal(err)
	}
	if err := syscall.Mount(diskPrefix+strconv.Itoa(os.Getpid()), dir, "tmpfs", 0,
		fmt.Sprintf("size=%d", size)); err != nil {
		tb.Fatalf("mounting a disk of %d bytes: %v", size, err)
	}
	tb.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			tb.Errorf("unmounting %s: %v", dir, err)
		}
	})
}

func removeLeftDisks(tb testing.TB) {
	tb.Helper()
	b, err := os.ReadFile("/proc/mounts")
	if err != nil {
		tb.Fatal(err)
	}
	for line := range strings.SplitSeq(string(b), "\n") {
		f := strings.Fields(line)
		if len(f) < 3 || f[2] != "tmpfs" {
			continue
		}
		digits, ours := strings.CutPrefix(f[0], diskPrefix)
		if pid, err := strconv.Atoi(digits); ours && err == nil && !running(pid) {
			tb.Logf("unmounting %s of a process that died", f[1])
			_ = syscall.Unmount(f[1], syscall.MNT_DETACH) // another process may have unmounted it already
		}
	}
}

// running reports whether a process with this id exists.
func running(pid int) bool {
	_, err := os.Stat(fmt.Sprintf("/proc/%d", pid))
	return err == nil
}

// fillerName is the file that fills a disk.
const fillerName = "filler"

// FillDisk fills the small disk of node id until left bytes are free, also after the node has freed some. EmptyDisk
// frees the space again.
func (c *Cluster) FillDisk(id int, left int64) {
	c.TB.Helper()
	disk := filepath.Dir(c.Node(id).Dir)
	var st syscall.Statfs_t
	if err := syscall.Statfs(disk, &st); err != nil {
		c.TB.Fatal(err)
	}
	f, err := os.OpenFile(filepath.Join(disk, fillerName), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		c.TB.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		c.TB.Fatal(err)
	}
	// The node writes at the same time. If a write does not fit, a slightly smaller one follows. A signal makes the
	// kernel give back the whole write, so each is small.
	const step = 32 << 20
	for rest := int64(st.Bavail)*st.Bsize - left; rest >= st.Bsize; {
		take := min(rest, step)
		err := syscall.Fallocate(int(f.Fd()), 0, size, take)
		switch {
		case err == nil:
			size, rest = size+take, rest-take
		case errors.Is(err, syscall.ENOSPC):
			rest = take - max(take/64, st.Bsize)
		case !errors.Is(err, syscall.EINTR):
			c.TB.Fatal(err)
		}
	}
}

// EmptyDisk frees the space that FillDisk took.
func (c *Cluster) EmptyDisk(id int) {
	c.TB.Helper()
	if err := os.Remove(filepath.Join(filepath.Dir(c.Node(id).Dir), fillerName)); err != nil {
		c.TB.Error(err)
	}
}
