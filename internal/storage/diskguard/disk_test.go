package diskguard

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// TestDisk holds correctness rule 31: records are refused before the disk is full, where requests in flight count
// too. Then entries from leaders are not accepted either. The ballast is for the raftlog only.
func TestDisk(t *testing.T) {
	const file = 1 << 20 // so the reserve is 2 MiB and the ballast a little more than 1 MiB
	fs := vfs.NewCrashableMem()
	if err := fs.MkdirAll("/data", 0o755); err != nil {
		t.Fatal(err)
	}
	var inFlight used
	d := New(fs, "/data", "/data", &inFlight, file, slog.New(slog.DiscardHandler))
	space := 0
	d.OnSpace = func() { space++ }
	for _, c := range []struct {
		name                 string
		free                 uint64
		flight               int64
		full, tight, ballast bool
		gave                 bool // the log asks for room and gets it
		space                int
	}{
		{"no room for a ballast", 4 * file, 0, false, false, false, false, 0},
		{"room", 5 * file, 0, false, false, true, false, 0},
		{"at the reserve", 2 * file, 0, false, false, true, false, 0},
		{"below it", 2*file - 1, 0, true, false, true, false, 0},
		{"above it, without slack", 2 * file, 0, true, false, true, false, 0},
		{"above it", 2*file + file/4, 0, false, false, true, false, 1},
		{"what is in flight comes on top, twice", 3 * file, file/2 + 1, true, false, true, false, 1},
		{"and is done", 3 * file, 0, false, false, true, false, 2},
		{"one file is left", file, 0, true, false, true, false, 2},
		{"less", file - 1, 0, true, true, true, false, 2},
		{"nothing is left", 0, 0, true, true, true, false, 2},
		{"the log needs a file", 0, 0, true, true, false, true, 2},
		{"which makes no space", 2 * file, 0, true, true, false, false, 2},
		{
			"leaders are followed again, clients' records wait for what is in flight", 3 * file, file/2 + 1, true,
			false, false, false, 3,
		},
		{"space returns", 10 * file, 0, false, false, true, false, 4},
	} {
		fs.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: c.free, UsedBytes: 1<<40 - c.free})
		inFlight = used(c.flight)
		testkit.NoErr(t, d.Look())
		if c.gave && !d.MoveBallast("/data/log") {
			t.Errorf("%s: no ballast", c.name)
		}
		_, err := fs.Stat("/data/" + ballastName)
		full, tight := d.full.Load(), d.tight.Load()
		if (err == nil) != c.ballast || d.hasBallast() != c.ballast {
			t.Errorf("%s: its file is there: %v, and known: %v", c.name, err == nil, d.hasBallast())
		}
		if full != c.full || tight != c.tight || space != c.space {
			t.Errorf("%s: full %v, tight %v, space returned %d times", c.name, full, tight, space)
		}
	}
	if !d.MoveBallast("/data/log") || d.MoveBallast("/data/log") {
		t.Error("the ballast moves once")
	}
}

// TestBallastOutlivesARestart: a node that starts while its disk is nearly full knows the ballast it has, on a real
// disk.
func TestBallastOutlivesARestart(t *testing.T) {
	dir := t.TempDir()
	var inFlight used
	d := New(vfs.Default, dir, dir, &inFlight, 1<<20, slog.New(slog.DiscardHandler))
	if d.hasBallast() {
		t.Error("a ballast before it was made")
	}
	testkit.NoErr(t, d.Look())
	again := New(vfs.Default, dir, dir, &inFlight, 1<<20, slog.New(slog.DiscardHandler))
	if !d.hasBallast() || !again.hasBallast() || !again.MoveBallast(filepath.Join(dir, "log")) {
		t.Errorf("made: %v, known after a restart: %v", d.hasBallast(), again.hasBallast())
	}
	if third := New(vfs.Default, dir, dir, &inFlight, 1<<20, slog.New(slog.DiscardHandler)); third.hasBallast() {
		t.Error("known after it was given up")
	}
}

// TestBallastWithoutRoomIsNone: a ballast without blocks does not count as room, now or after a restart.
func TestBallastWithoutRoomIsNone(t *testing.T) {
	mem := vfs.NewCrashableMem()
	mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
	full := true
	wrapped := testkit.Watch(mem, func(op testkit.Op) error {
		if full && op.Kind == testkit.OpPreallocate {
			return syscall.ENOSPC
		}
		return nil
	})
	if err := mem.MkdirAll("/data", 0o755); err != nil {
		t.Fatal(err)
	}
	var inFlight used
	open := func() *Disk {
		return New(wrapped, "/data", "/data", &inFlight, 1<<20, slog.New(slog.DiscardHandler))
	}
	d := open()
	testkit.WantErr(t, d.Look(), syscall.ENOSPC)
	if _, err := mem.Stat("/data/" + ballastName); d.hasBallast() || !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("has it: %v, its file: %v", d.hasBallast(), err)
	}
	// A crash between the creation of the file and the allocation of its blocks leaves the file.
	f, err := mem.Create("/data/" + ballastName)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	if open().hasBallast() {
		t.Error("an empty file is taken for the ballast")
	}
	full = false
	testkit.NoErr(t, d.Look())
	if !d.hasBallast() {
		t.Error("not made once there was room")
	}
}

// TestDiskOfTheRaftlog: either disk can be the full one, and the report names it. The log's ballast is on its disk.
func TestDiskOfTheRaftlog(t *testing.T) {
	const file = 1 << 20
	disks := twoDisks{vfs.NewCrashableMem(), map[string]uint64{"/data": 900 * file, "/log": 900 * file}}
	testkit.Mkdirs(t, disks, "/log")
	testkit.Tree{ballastName: nil}.Write(t, disks, "/data")
	d := New(disks, "/data", "/log", new(used), file, slog.New(slog.DiscardHandler))
	for _, c := range []struct {
		data, log uint64
		full      bool
		problem   bool
	}{
		{900, 900, false, false},
		{900, 40, false, true},
		{40, 900, false, true},
		{40, 0, true, true},
		{0, 40, true, true},
		{900, 900, false, false},
	} {
		disks.free["/data"], disks.free["/log"] = c.data*file, c.log*file
		testkit.NoErr(t, d.Look())
		r := d.Report()
		if c.problem {
			testkit.Golden(t, fmt.Sprintf("data %d, raftlog %d", c.data, c.log), r.Problem)
		}
		if (r.Problem != "") != c.problem || r.FreeBytes != int64(c.data*file) {
			t.Errorf("%+v: %+v", c, r)
		}
		if d.StaysFull() != c.full || d.Tight() != c.full || d.Short() != c.full {
			t.Errorf("%+v: full %v, tight %v, short %v", c, d.StaysFull(), d.Tight(), d.Short())
		}
	}
	data, log := testkit.Must(vfs.List(disks, "/data")), testkit.Must(vfs.List(disks, "/log"))
	if !slices.Equal(data, []string{checkpointsBallastName}) || !slices.Equal(log, []string{ballastName}) {
		t.Errorf("ballasts: %v and %v", data, log)
	}
	if !d.MoveBallast("/log/next") {
		t.Error("the log gets no ballast")
	}
}

// twoDisks has the free bytes of each directory.
type twoDisks struct {
	vfs.FS
	free map[string]uint64
}

func (d twoDisks) GetDiskUsage(dir string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 1000 << 20, AvailBytes: d.free[dir]}, nil
}

// used is the number of bytes in flight.
type used int64

func (u *used) Used() int64 { return int64(*u) }

// TestBallastWithoutFallocate: on such a file system, the bytes of the ballast are written.
func TestBallastWithoutFallocate(t *testing.T) {
	mem := vfs.NewCrashableMem()
	testkit.NoErr(t, mem.MkdirAll("/data", 0o755))
	mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 40})
	failure := syscall.EIO
	disk := testkit.Watch(mem, func(op testkit.Op) error {
		if op.Kind == testkit.OpPreallocate {
			return failure
		}
		return nil
	})
	d := New(disk, "/data", "/data", new(used), 1<<20, slog.New(slog.DiscardHandler))
	testkit.WantErr(t, d.Look(), syscall.EIO)
	failure = syscall.EOPNOTSUPP
	testkit.NoErr(t, d.Look())
	if st, err := mem.Stat("/data/" + ballastName); err != nil || st.Size() != int64(d.ballast.bytes) {
		t.Errorf("the ballast is not written: %v", err)
	}
}

// A disk that is full at the first look may have been so before the start.
func TestFullSince(t *testing.T) {
	mem := vfs.NewCrashableMem()
	testkit.NoErr(t, mem.MkdirAll("/data", 0o755))
	d := New(mem, "/data", "/data", new(used), 1<<20, slog.New(slog.DiscardHandler))
	since := func(free uint64) api.Onset {
		mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 30, AvailBytes: free})
		testkit.NoErr(t, d.Look())
		return d.Report().FullSince
	}

	atStart, withRoom, again := since(0), since(1<<29), since(0)
	if atStart.IsZero() || !atStart.OrEarlier || !withRoom.IsZero() || again.IsZero() || again.OrEarlier {
		t.Errorf("at the start %v, with room %v, then %v", atStart, withRoom, again)
	}
}
