//go:build integration

package restore

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
)

// TestRecoverWithoutLinks: on a file system that refuses hard links, files are copied.
func TestRecoverWithoutLinks(t *testing.T) {
	disk, records := survivor(t, false)
	refused := 0
	linkless := testkit.Watch(disk, func(op testkit.Op) error {
		if op.Kind == testkit.OpLink {
			refused++
			return syscall.EPERM
		}
		return nil
	})
	rep := must(Recover(t.Context(), RecoverOptions{FS: linkless, Dir: testDir}))
	if refused == 0 {
		t.Fatal("nothing was to be linked")
	}
	disk = disk.CrashClone(vfs.CrashCloneCfg{})
	holds(t, disk, rep.NewCluster, records)
	serves(t, disk, records, 150)
}

// failing fails the nth change of the disk and all after it.
func failing(disk vfs.FS, n int) (vfs.FS, *int) {
	count := 0
	return testkit.Watch(disk, func(op testkit.Op) error {
		if !op.Writes() {
			return nil
		}
		count++
		if count > n {
			return syscall.ENOSPC
		}
		return nil
	}), &count
}

// TestFailedAttemptTakesNoSpace: the files of a failed attempt are removed when the disk allows it.
func TestFailedAttemptTakesNoSpace(t *testing.T) {
	disk, _ := survivor(t, false)
	fsys := testkit.Watch(disk, func(op testkit.Op) error {
		if strings.Contains(op.Path, "raftlog.recovered") && op.Kind == testkit.OpCreate {
			return syscall.ENOSPC
		}
		return nil
	})
	if _, err := Recover(t.Context(), RecoverOptions{FS: fsys, Dir: testDir}); !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	for _, name := range must(vfs.List(disk, testDir)) {
		if strings.Contains(name, "recovered") {
			t.Errorf("%s is left", name)
		}
	}
}

// TestRecoverOnAFailingDisk fails every change of the disk in turn. The command then returns an error, and the old
// data directory is untouched or the same command, run again, finishes.
func TestRecoverOnAFailingDisk(t *testing.T) {
	t.Parallel()
	first, records := survivor(t, false)
	old := identityOf(t, first)
	kinds := map[string]int{}
	for n := 0; ; n++ {
		disk := first.CrashClone(vfs.CrashCloneCfg{})
		fsys, count := failing(disk, n)
		_, err := Recover(t.Context(), RecoverOptions{FS: fsys, Dir: testDir})
		if err == nil && *count <= n {
			break
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("change %d failed: %v", n, err)
		}
		kinds[crashed(t, disk, old, records)]++
	}
	if kinds["old"] < 10 || kinds["under way"] < 3 {
		t.Fatalf("left %v", kinds)
	}
}

// TestRestoreOnAFailingDisk is the same for a restore, with every third change.
func TestRestoreOnAFailingDisk(t *testing.T) {
	t.Parallel()
	old, records := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	for n := 0; ; n += 3 {
		disk := vfs.NewCrashableMem()
		fsys, count := failing(disk, n)
		_, err := restore(t, fsys, b, false)
		if err == nil && *count <= n {
			break
		}
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("change %d failed: %v", n, err)
		}
		// The very last change, the sync that makes it durable that all is done, may fail when all is done.
		if _, err := restore(t, disk, b, false); err != nil && !isNotEmpty(err) {
			t.Fatalf("after change %d failed: %v", n, err)
		}
		holds(t, disk, identityOf(t, disk).Cluster, records)
	}
}

// TestRestoreAndAnErrorOfTheDisk fails each operation on the new replicas' files in turn, reads too. Such an error does
// not mean that a backup is corrupt. The command fails, and does not start a partition empty.
func TestRestoreAndAnErrorOfTheDisk(t *testing.T) {
	t.Parallel()
	old, records := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	failed := 0
	for n := 0; ; n++ {
		disk := vfs.NewCrashableMem()
		count := 0
		rep, err := restore(t, testkit.Watch(disk, func(op testkit.Op) error {
			if strings.Contains(op.Path, "replicas.recovered/") && op.Kind != testkit.OpClose {
				count++
				if count == n+1 {
					return syscall.EIO
				}
			}
			return nil
		}), b, false)
		if count <= n {
			break
		}
		if err == nil { // the failed operation was not needed
			if rep.Count(Kept) != 4 {
				t.Fatalf("operation %d failed: %+v", n, rep.RaftGroups)
			}
			continue
		}
		failed++
		if names := must(vfs.List(disk, testDir)); len(names) == 1 {
			continue // only the LOCK is left
		}
		must(restore(t, disk, b, false))
		holds(t, disk, identityOf(t, disk).Cluster, records)
	}
	if failed < 100 {
		t.Fatalf("%d operations failed", failed)
	}
}
