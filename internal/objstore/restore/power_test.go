//go:build integration

package restore

import (
	"math/rand/v2"
	"os"
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
)

// remains are the orders in which the cuts of a run keep nothing, half or all of the unsynced bytes. Without
// 'make crash', half of the orders are tried. Under the race detector one order is enough: repetition does not find
// more races.
func remains() []int {
	switch {
	case testkit.Racing:
		return []int{1}
	case os.Getenv("CHRONIK_TEST_LONG") == "":
		return []int{0, 1}
	}
	return []int{0, 1, 2, 3}
}

// cut is a disk after the power went just before a change of it: after the change before.
type cut struct {
	op   testkit.Op
	n    int // changes made
	disk *vfs.MemFS
}

// cutting cuts the power before every change that is made through the returned file
// system; the changes go on. The cuts keep nothing, half and all of the unsynced bytes, in turn, from the from-th on.
// Without links files are copied.
func cutting(disk *vfs.MemFS, from int, links bool) (vfs.FS, *[]cut) {
	var cuts []cut
	rng := rand.New(rand.NewPCG(7, uint64(from)))
	percents := []int{0, 50, 100, 50}
	n := 0
	return testkit.Watch(disk, func(op testkit.Op) error {
		if op.Kind == testkit.OpLink && !links {
			return syscall.EPERM
		}
		if op.Writes() {
			cuts = append(cuts, cut{
				op, n, disk.CrashClone(vfs.CrashCloneCfg{
					UnsyncedDataPercent: percents[(from+n)%len(percents)], RNG: rng,
				}),
			})
			n++
		}
		return nil
	}), &cuts
}

// TestRecoverPowerCuts: cut before any change, a data directory is the old one, untouched, or one that the command, run
// again, finishes.
func TestRecoverPowerCuts(t *testing.T) {
	t.Parallel()
	first, records := survivor(t, false)
	old := identityOf(t, first)
	kinds := map[string]int{}
	for i, links := range []bool{true, false} {
		orders := remains()
		if len(orders) == 2 { // one with links, the other without
			orders = orders[i : i+1]
		}
		for _, from := range orders {
			disk := first.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 2))})
			fsys, cuts := cutting(disk, from, links)
			must(Recover(t.Context(), RecoverOptions{FS: fsys, Dir: testDir}))
			for _, c := range *cuts {
				t.Logf("cut before change %d, %v of %s", c.n, c.op.Kind, c.op.Path) // of the last one, if it fails
				kinds[crashed(t, c.disk, old, records)]++
			}
		}
	}
	if kinds["old"] < 20 || kinds["under way"] < 6 {
		t.Fatalf("left %v", kinds)
	}
}

// TestRestorePowerCuts is the same for a restore: it is repeated or finished, and restores everything.
func TestRestorePowerCuts(t *testing.T) {
	t.Parallel()
	old, records := survivor(t, true)
	b := buckettest.NewMem()
	upload(t, old, b, everything)
	changes, resumed := 0, 0
	for _, from := range remains() {
		fsys, cuts := cutting(vfs.NewCrashableMem(), from, true)
		must(restore(t, fsys, b, false))
		for _, c := range *cuts {
			changes++
			t.Logf("cut before change %d, %v of %s", c.n, c.op.Kind, c.op.Path)
			rep, err := restore(t, c.disk, b, false)
			switch {
			case isNotEmpty(err):
				// complete, except for the sync that makes it final
			case err != nil:
				t.Fatal(err)
			case rep.Resumed:
				resumed++
			}
			now := c.disk.CrashClone(vfs.CrashCloneCfg{})
			holds(t, now, identityOf(t, now).Cluster, records)
		}
	}
	if changes < 50 || resumed == 0 {
		t.Fatalf("%d cuts, %d of them resumed", changes, resumed)
	}
}
