package raftlog

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"

	"chronik/internal/base/testkit"
)

func withLongRuns(t *testing.T, test func(r *runner)) {
	t.Helper()
	withPlacer(t, func(o *Options) { o.LeastRun = 3 * runBytes },
		func(p *placer) { test(&runner{placer: p, file: make([]byte, runStart)}) })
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

// TestRuleO15SharedBlocksAreWrittenOnce: frames lack these blocks.
func TestRuleO15SharedBlocksAreWrittenOnce(t *testing.T) {
	withLongRuns(t, func(r *runner) {
		r.sendRun()
		r.sendRun()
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
