package raftlog

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func withUpgrade(t *testing.T, upgraded bool, test func(r *runner)) {
	t.Helper()
	withPlacer(t, func(o *Options) {
		o.LeastRun = 3 * runBytes
		o.Upgraded = func() bool { return upgraded }
	}, func(p *placer) { test(&runner{placer: p, file: make([]byte, runStart)}) })
}

// sendRun appends three entries together, and returns how many bytes of the second one its frame has.
func (r *runner) sendRun() uint32 {
	release := r.blockSyncLoop()
	r.send(3)
	synctest.Wait()
	release()
	r.wait()
	places := r.Replica(1).Places(0, math.MaxUint64)
	return runBegin + runBytes - places[len(places)-2].Size
}

// versions returns those of the log's files, without repetitions.
func versions(t *testing.T, disk vfs.FS) (all []uint32) {
	t.Helper()
	numbers, _, err := listFiles(disk, testDir)
	check(t, err)
	for _, n := range numbers {
		all = append(all, be.Uint32(readFile(t, disk, testDir+"/"+fileName(n, logSuffix))[8:]))
	}
	return slices.Compact(all)
}

func TestSharedBlocksWaitForTheUpgrade(t *testing.T) {
	withUpgrade(t, false, func(r *runner) {
		for range 3 {
			if stored := r.sendRun(); stored < block {
				r.t.Errorf("the frame has only %d bytes of an entry", stored)
			}
		}
		if got := versions(r.t, r.mem); !slices.Equal(got, []uint32{2}) {
			r.t.Errorf("the files have the versions %v", got)
		}
	})
}

// TestRuleO15SharedBlocksAreWrittenOnce: frames lack these blocks as soon as the log has a file of version 3.
func TestRuleO15SharedBlocksAreWrittenOnce(t *testing.T) {
	withUpgrade(t, true, func(r *runner) {
		if stored := r.sendRun(); stored < block {
			r.t.Errorf("a file of version 2 has only %d bytes of an entry", stored)
		}
		r.sendRun() // it fills the file
		if stored := r.sendRun(); stored != runBegin+21 {
			r.t.Errorf("the frame has %d bytes of an entry", stored)
		}
		r.wantEnds(slices.Repeat([]string{">", "<>", "<"}, 3)...)

		// Apply may correct each stamp.
		segment := testkit.Must(r.mem.OpenReadWrite(fileOf(1)))
		for i := range r.entries {
			testkit.Must(segment.WriteAt(testkit.Noise(7, len(Stamp{})), int64(runStart+i*runBytes)))
		}
		check(r.t, segment.Sync())
		r.wantDurable(1, r.entries...)
	})
}

// TestVersion3StaysUntilTheConversion: a node that starts does not know yet that its cluster is upgraded.
func TestVersion3StaysUntilTheConversion(t *testing.T) {
	withUpgrade(t, true, func(r *runner) {
		for range 3 {
			r.sendRun()
		}
		disk := crash(r.mem, 0, 0)
		l := openWith(r.t, placeOptions(disk))
		check(r.t, l.Create([]Creation{voter(99)}))
		closeLog(r.t, l)
		if got := versions(r.t, disk); got[len(got)-1] != 3 {
			r.t.Errorf("after a restart, the files have the versions %v", got)
		}

		o := testOptions(disk)
		o.Convert = true
		l = openWith(r.t, o)
		check(r.t, disk.Remove(fileOf(1)))
		wantEntries(r.t, l, 1, r.entries)
		if got := versions(r.t, disk); !slices.Equal(got, []uint32{1}) {
			r.t.Errorf("after the conversion, the files have the versions %v", got)
		}
	})
}
