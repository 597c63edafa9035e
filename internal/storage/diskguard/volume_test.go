package diskguard

import (
	"fmt"
	"log/slog"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func TestInodesCountLikeBytes(t *testing.T) {
	mem := vfs.NewCrashableMem()
	testkit.Mkdirs(t, mem, "/data")
	d := New(mem, "/data", "/data", new(used), 1<<20, slog.New(slog.DiscardHandler))
	for _, c := range []struct {
		free, all uint64
		state     string
		tight     bool
	}{
		{5000, 10000, api.DiskOK, false},
		{499, 10000, api.DiskNearlyFull, false},
		{63, 10000, api.DiskFull, false},
		{0, 10000, api.DiskFull, true},
		{0, 0, api.DiskOK, false}, // btrfs
	} {
		mem.TestingSetDiskUsage(vfs.DiskUsage{
			TotalBytes: 1 << 40, AvailBytes: 1 << 39, FreeInodes: c.free, TotalInodes: c.all,
		})
		testkit.NoErr(t, d.Look())
		r := d.Report()
		named := r.Problem != ""
		if named {
			testkit.Golden(t, fmt.Sprint(c.free, " free"), r.Problem)
		}
		if r.State != c.state || d.Tight() != c.tight || named != (c.state != api.DiskOK) {
			t.Errorf("%+v: tight %v, %+v", c, d.Tight(), r)
		}
	}
}

// statfs does not show every limit. After a failed write, the disk is full for as long as a probe fails.
func TestLimitsThatOnlyAWriteShows(t *testing.T) {
	for _, c := range []struct {
		op  string
		err error
	}{
		{testkit.OpPreallocate, syscall.EDQUOT},
		{testkit.OpCreate, syscall.EDQUOT},
		{testkit.OpWriteAt, syscall.ENOSPC},
	} {
		mem := vfs.NewCrashableMem()
		testkit.Mkdirs(t, mem, "/data")
		mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39})
		var refuses, failed bool
		d := New(testkit.Watch(mem, func(op testkit.Op) error {
			if refuses && op.Kind == c.op {
				return c.err
			}
			return nil
		}), "/data", "/data", new(used), 1<<20, slog.New(slog.DiscardHandler))
		d.WriteFailed = func() bool { return failed }
		resumed := false
		d.OnSpace = func() { resumed = true }

		for _, step := range []struct{ refuses, failed, full bool }{
			{false, true, false}, // one failure alone proves nothing
			{true, false, false}, // no probe without a reason
			{true, true, true},
			{true, false, true},
			{false, false, false},
		} {
			refuses, failed = step.refuses, step.failed
			testkit.NoErr(t, d.Look())
			problem := d.Report().Problem
			if step.full {
				testkit.Golden(t, c.op, problem)
			}
			if d.StaysFull() != step.full || d.Tight() != step.full || (problem != "") != step.full {
				t.Errorf("%s, %+v: full %v, tight %v, %q", c.op, step, d.StaysFull(), d.Tight(), problem)
			}
		}
		if names := testkit.Must(mem.List("/data")); !resumed || slices.Contains(names, probeName) {
			t.Errorf("%s: resumed %v, files %v", c.op, resumed, names)
		}
	}
}

// XFS refuses allocations until a buffered write has made it reclaim its speculative blocks.
func TestSpeculativeBlocksAreReclaimed(t *testing.T) {
	mem := vfs.NewCrashableMem()
	testkit.Mkdirs(t, mem, "/data")
	mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 500 << 20, AvailBytes: 20 << 20, Speculates: true})
	writes := 0
	d := New(testkit.Watch(mem, func(op testkit.Op) error {
		if op.Kind == testkit.OpWriteAt {
			writes++
		}
		if op.Kind == testkit.OpPreallocate && writes < 2 { // the probe's own byte still finds a block
			return syscall.ENOSPC
		}
		return nil
	}), "/data", "/data", new(used), 1<<20, slog.New(slog.DiscardHandler))
	d.WriteFailed = func() bool { return true }

	testkit.NoErr(t, d.Look())
	if names := testkit.Must(mem.List("/data")); d.Full() || slices.Contains(names, probeName) {
		t.Errorf("%q, files %v", d.Report().Problem, names)
	}

	mem.TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 500 << 20, AvailBytes: 1 << 19, Speculates: true})
	writes = 0
	testkit.NoErr(t, d.Look())
	if writes > 0 {
		t.Errorf("%d writes take the last bytes, which the raftlog needs", writes)
	}
}

func TestSpeculativeBlocksCountAsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const mib = 1 << 20
		xfs := vfs.DiskUsage{TotalBytes: 500 * mib, AvailBytes: 9 * mib, UsedBytes: 491 * mib, Speculates: true}
		other, ext4 := xfs, xfs
		other.ID[0], ext4.Speculates = 1, false
		mem := vfs.NewCrashableMem()
		mem.TestingSetDiskUsage(xfs)
		beyond := uint64(100 * mib)
		s := &Speculative{FS: mem, Dir: "/data", Measure: func() uint64 { return beyond }}

		if u := s.Correct(xfs); u.AvailBytes != 109*mib || u.UsedBytes != 391*mib {
			t.Errorf("%+v", u)
		}
		if s.Correct(other) != other || s.Correct(ext4) != ext4 {
			t.Error("another disk gets the room, too")
		}

		beyond = 0
		time.Sleep(10 * time.Millisecond)
		if u := s.Correct(xfs); u != xfs {
			t.Errorf("after the blocks are gone: %+v", u)
		}
	})
}
