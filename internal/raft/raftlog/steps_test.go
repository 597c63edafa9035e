package raftlog

import (
	"bytes"
	"errors"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// inSteps makes all steps so large: their time is too short for more.
func inSteps(bytes int64) func(*Options) {
	return func(o *Options) {
		o.LeastStep = bytes
		o.StepTime = time.Nanosecond
	}
}

// watch has fn decide about all calls for the files of replicas.
func (p *placer) watch(fn func(testkit.Op) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.before = func(op testkit.Op) error {
		if p.mem.PathBase(op.Path) != "0.seg" {
			return nil
		}
		return fn(op)
	}
}

// startBlocks appends an entry with so many blocks, at a block of the replica's file.
func (p *placer) startBlocks(id ident.ReplicaID, index ident.Index, at int64, blocks int) (Entry, <-chan error) {
	data := testkit.Noise(uint64(index), 100+blocks*block)
	e := Entry{Index: index, Term: 2, Data: data, Summed: uint32(len(data)), Sum: crc.Sum(data)}
	done := make(chan error, 1)
	p.Append(&Append{
		Replica: id, HardState: HardState{Term: 2}, Entries: []Entry{e}, Done: func(err error) { done <- err },
		Places: []Place{{Index: index, File: fileOf(id), At: at * block, From: 100, Size: uint32(blocks * block)}},
		SyncFailed: func(err error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.failed = append(p.failed, err)
		},
	})
	return e, done
}

// mostUnsynced returns the most bytes that the files of replicas have had without a sync, and forgets the calls.
func (p *placer) mostUnsynced() (most int64) {
	p.t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()

	var sum int64
	of := map[string]int64{}
	for _, op := range p.ops {
		switch op.Kind {
		case testkit.OpWriteAt:
			of[op.Path] += op.Size
			sum += op.Size
			most = max(most, sum)
		case testkit.OpSyncData:
			sum -= of[op.Path]
			delete(of, op.Path)
		}
	}
	if sum != 0 {
		p.t.Errorf("%d bytes were never synced", sum)
	}
	p.ops = nil
	return most
}

// TestStepsWriteTheSameBytes: steps end anywhere in a run, also within the blocks that two entries share.
func TestStepsWriteTheSameBytes(t *testing.T) {
	var want []byte
	for _, step := range []int64{0, block, 2 * block, 5*block + 100, 150 * block} {
		withPlacer(t, func(o *Options) {
			o.LeastRun = 3 * runBytes
			if step > 0 {
				inSteps(step)(o)
			}
		}, func(p *placer) {
			r := &runner{placer: p, file: make([]byte, runStart)}
			releaseFrames := r.blockSyncLoop()
			release := r.hold("sync", ".seg")
			r.start(3, hugeEntry(2), 1) // meanwhile the run collects
			synctest.Wait()
			r.send(60)
			release()
			synctest.Wait()
			releaseFrames()
			r.wait()
			r.wantEnds(slices.Concat([]string{">"}, slices.Repeat([]string{"<>"}, 58), []string{"<"})...)

			for _, op := range r.ops {
				if op.Kind == testkit.OpWriteAt && (op.At%block != 0 || op.Size%block != 0) {
					p.t.Fatalf("steps of %d: %d bytes at %d are no whole blocks", step, op.Size, op.At)
				}
			}
			got := testkit.Must(vfs.ReadFile(crash(r.mem, 0, 0), fileOf(1), 1<<30))
			if step == 0 {
				want = got
			} else if most := r.mostUnsynced(); most != step&^(block-1) || !bytes.Equal(got, want) {
				p.t.Errorf("steps of %d: %d bytes unsynced; same bytes: %v", step, most, bytes.Equal(got, want))
			}
		})
	}
}

// TestRuleO1BetweenSteps: a sync between two steps acknowledges nothing, and a power loss there leaves no entry.
func TestRuleO1BetweenSteps(t *testing.T) {
	withPlacer(t, inSteps(2*block), func(p *placer) {
		next := make(chan struct{})
		p.watch(func(op testkit.Op) error {
			if op.Kind == testkit.OpWriteAt || op.Kind == testkit.OpSyncData {
				<-next
			}
			return nil
		})
		e, done := p.startBlocks(1, 2, 1, 7)
		for call := range 8 {
			synctest.Wait()
			if len(done) > 0 {
				p.t.Fatalf("the append is done after %d calls", call)
			}
			wantEntries(p.t, openWith(p.t, placeOptions(crash(p.mem, 50, uint64(call)))), 1, nil)
			next <- struct{}{}
		}
		check(p.t, <-done)
		p.wantPlaced(1, 2)
		p.wantDurable(1, e)
	})
}

// TestRuleO9InSteps: small shares of a round go first and together. Later records of a replica wait for its last step.
func TestRuleO9InSteps(t *testing.T) {
	withPlacer(t, inSteps(4*block), func(p *placer) {
		release := p.hold("sync", ".seg")
		p.startBlocks(20, 2, 1, 1)
		synctest.Wait()
		e, largest := p.startBlocks(1, 2, 1, 12)
		voted := make(chan error, 1)
		p.Append(&Append{Replica: 1, HardState: HardState{Term: 3, Vote: 7}, Done: func(err error) { voted <- err }})
		var small []<-chan error
		for id := ident.ReplicaID(2); id <= 6; id++ {
			_, done := p.startBlocks(id, 2, 1, 2)
			small = append(small, done)
		}

		releaseLargest := p.hold("sync", fileOf(1))
		release()
		synctest.Wait()
		if slices.ContainsFunc(small, func(done <-chan error) bool { return len(done) == 0 }) {
			p.t.Error("a small append waits for the largest")
		}
		if len(largest)+len(voted) > 0 {
			p.t.Error("a record is done before the last step of its replica")
		}
		releaseLargest()
		check(p.t, errors.Join(<-largest, <-voted))
		if most := p.mostUnsynced(); most != 4*block {
			p.t.Errorf("%d bytes were unsynced", most)
		}
		p.wantDurable(1, e)
	})
}

// TestFailureBetweenSteps: the log gets the entry whole. A failed sync is reported once, and the file is not used
// again. After a full disk, the next entry gets its place.
func TestFailureBetweenSteps(t *testing.T) {
	for kind, failure := range map[string]error{testkit.OpSyncData: syscall.EIO, testkit.OpWriteAt: syscall.ENOSPC} {
		for failing := 1; failing <= 3; failing++ {
			withPlacer(t, inSteps(2*block), func(p *placer) {
				calls := 0
				p.watch(func(op testkit.Op) error {
					if op.Kind != kind {
						return nil
					}
					if calls++; calls == failing {
						return failure
					}
					return nil
				})
				first, done := p.startBlocks(1, 2, 1, 6)
				check(p.t, <-done)
				second, done := p.startBlocks(1, 3, 8, 6)
				check(p.t, <-done)

				if kind == testkit.OpSyncData {
					p.wantPlaced(1)
					if len(p.failed) != 1 || !errors.Is(p.failed[0], failure) || calls != failing {
						p.t.Errorf("sync %d has failed: %d syncs, and the reports %v", failing, calls, p.failed)
					}
				} else {
					p.wantPlaced(1, 3)
					check(p.t, errors.Join(p.failed...))
				}
				p.wantDurable(1, first, second)
			})
		}
	}
}

// TestStepsFollowTheDisk: a step has what the disk stores in StepTime, also after the disk has become much slower, and
// after a round that has stored nothing.
func TestStepsFollowTheDisk(t *testing.T) {
	const stepTime, blocks = 8 * time.Millisecond, 32
	withPlacer(t, func(o *Options) {
		o.LeastStep = block
		o.StepTime = stepTime
	}, func(p *placer) {
		index := ident.Index(2)
		// stepAfter appends so many entries, and returns the step of the last one in blocks.
		stepAfter := func(entries int, perBlock time.Duration) (step int64) {
			p.watch(func(op testkit.Op) error {
				if op.Kind == testkit.OpWriteAt {
					time.Sleep(time.Duration(op.Size/block) * perBlock)
				}
				return nil
			})
			for range entries {
				_, done := p.startBlocks(1, index, int64(index)*(blocks+1), blocks)
				check(p.t, <-done)
				p.Trim(1, index)
				index++
				step = p.mostUnsynced() / block
			}
			return step
		}

		if step := stepAfter(10, 10*time.Microsecond); step != blocks {
			p.t.Errorf("a fast disk gets steps of %d blocks", step)
		}
		if step := stepAfter(30, time.Millisecond); step != 8 {
			p.t.Errorf("a slow disk gets steps of %d blocks", step)
		}

		synctest.Wait() // the sync loop may still write the last trim
		p.statsMu.Lock()
		p.stats.FastestWrite = 0
		p.statsMu.Unlock()
		check(p.t, p.mem.Remove(fileOf(2)))
		releaseFrames := p.hold("sync", "")
		_, done := p.startBlocks(2, 2, 1, blocks)
		synctest.Wait()
		if fastest := p.Stats().FastestWrite; fastest != 0 {
			p.t.Errorf("a round without a write counts as one of %v", fastest)
		}
		releaseFrames()
		check(p.t, <-done)
		if step := stepAfter(1, time.Millisecond); step != 8 {
			p.t.Errorf("after a round without a write, steps have %d blocks", step)
		}
	})
}

// TestLightAppendWaitsForOneStep: it passes the appends of other replicas, and takes the earlier ones of its own along
// (rule O9). One that comes later does not wait for the end of the batch. A power cut after any step keeps what it
// has acknowledged.
func TestLightAppendWaitsForOneStep(t *testing.T) {
	withPlacer(t, inSteps(block), func(p *placer) {
		var order []ident.ReplicaID
		start := func(id ident.ReplicaID, index ident.Index, light bool, then func()) {
			p.Append(&Append{
				Replica: id, HardState: HardState{Term: 2}, Entries: run(id, index, 1, 2, block), Light: light,
				Done: func(err error) {
					check(p.t, err)
					order = append(order, id)
					p.wantDurable(id, run(id, 2, int(p.Replica(id).LastIndex())-1, 2, block)...)
					then()
				},
			})
		}

		release := (&runner{placer: p}).blockSyncLoop()
		start(3, 2, false, func() { start(6, 3, true, func() {}) })
		for id := ident.ReplicaID(4); id <= 7; id++ {
			start(id, 2, false, func() {})
		}
		start(7, 3, true, func() {})
		release()
		synctest.Wait()

		if !slices.Equal(order, []ident.ReplicaID{7, 7, 3, 6, 6, 4, 5}) {
			p.t.Errorf("the order is %v", order)
		}
		p.wantDurable(6, run(6, 2, 2, 2, block)...)
	})
}

func TestStepsLastOnlyBesideLightAppends(t *testing.T) {
	withPlacer(t, nil, func(p *placer) {
		before := p.stepTime()
		check(p.t, appendWait(p.Log, &Append{Replica: 1, HardState: HardState{Term: 2}, Light: true}))
		during := p.stepTime()
		time.Sleep(2 * stepsFor)
		if after := p.stepTime(); before != 0 || during != leastStepTime || after != 0 {
			p.t.Errorf("steps of %v, %v and %v", before, during, after)
		}
	})
}

func TestStepsEndWhenTheLightReplicaGetsHeavy(t *testing.T) {
	withPlacer(t, func(*Options) {}, func(p *placer) {
		check(p.t, appendWait(p.Log, &Append{Replica: 1, HardState: HardState{Term: 2}, Light: true}))
		for _, heavy := range []ident.ReplicaID{2, 1} {
			_, done := p.startBlocks(heavy, 2, 0, 1)
			check(p.t, <-done)
			if inSteps := p.stepTime() > 0; inSteps != (heavy == 2) {
				p.t.Errorf("after records of replica %d, the log writes in steps: %v", heavy, inSteps)
			}
		}
	})
}
