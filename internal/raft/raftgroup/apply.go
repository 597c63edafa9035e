package raftgroup

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/raftwire"
)

// spaceRetry is how long apply waits for disk space before it tries again by itself.
const spaceRetry = time.Second

// pass is one turn on the apply worker: it does everything in the queue.
func (a *applySide) pass() {
	items, size := a.toApply.take()
	defer a.h.flow.AddApplying(-size)
	a.h.onWork(Work{Kind: WorkApply, Priority: a.spec.Priority, Events: len(items)})
	for i := range items {
		if items[i].ahead {
			a.applyOne(&items[i])
			items[i] = applyItem{fn: func(*applySide) {}}
		}
	}
	items = joined(items)
	for i := range items {
		if a.applyOne(&items[i]) {
			items[i] = applyItem{}
			continue
		}
		// The rest stays in the queue, and only this replica waits.
		a.reportPart(&items[i])
		waiting := a.toApply.pause(items[i:])
		switch {
		case a.misplaced:
			a.misplaced = false
			a.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.makeWhole() })
		case a.waitsForRepair.Load():
			a.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.stepRepair() })
		case a.missing != nil:
			a.needFile(*a.missing, a.waitsAt)
			a.checkpointForSpace()
		default:
			a.freeAhead(waiting)
			a.checkpointForSpace()
		}
		a.h.timers.After(spaceRetry, a.toApply.resume)
		return
	}
}

// freeAhead lets the state machine free space that the waiting entries will free.
func (a *applySide) freeAhead(waiting []applyItem) {
	sm, ok := a.sm.(SpaceFreer)
	if !ok || !a.open {
		return
	}
	for i := range waiting {
		for _, e := range waiting[i].entries {
			if n := len(e.GetData()); e.GetType() == pb.EntryNormal && n > 0 && n <= etcdraft.SmallEntry &&
				sm.FreeAhead(Entry{
					Index: ident.Index(e.GetIndex()), Term: ident.Term(e.GetTerm()), Data: e.GetData(),
				}) {
				a.ckpt.renew = true
			}
		}
	}
}

// FreeSpace calls free on the apply worker, before entries that wait for disk space. If free has removed files of the
// state machine and returns true, a checkpoint follows: the files are deleted after it (correctness rule 12).
func (r *Replica) FreeSpace(free func() bool) {
	r.toApply.post(applyItem{ahead: true, fn: func(a *applySide) {
		if a.open && !a.dying.Load() && free() {
			a.ckpt.renew = true
			a.checkpointNow("removed records", nil)
		}
	}})
}

// joined merges items with consecutive entries into one: the state machine's files then get one write in place of many.
func joined(items []applyItem) []applyItem {
	n, size, own := 0, 0, false
	for i := range items {
		it := &items[i]
		more := 0
		for _, e := range it.entries {
			more += len(e.GetData())
		}
		if n > 0 && len(it.entries) > 0 && len(items[n-1].entries) > 0 && size+more <= joinBytes {
			last := &items[n-1]
			if !own { // the arrays belong to raft
				last.entries, last.responses, own = slices.Clip(last.entries), slices.Clip(last.responses), true
			}
			last.entries = append(last.entries, it.entries...)
			last.responses = append(last.responses, it.responses...)
			size += more
			continue
		}
		items[n] = *it
		n++
		size, own = more, false
	}
	clear(items[n:])
	return items[:n]
}

// applyOne does one item. It returns false if the item must be repeated: see mustWait.
func (a *applySide) applyOne(it *applyItem) (done bool) {
	defer func() {
		if p := recover(); p != nil {
			if v, ok := p.(invariant.Violation); ok {
				panic(v)
			}
			a.log.Error("apply panicked", "panic", p, "stack", string(debug.Stack()))
			a.failApply(fmt.Errorf("apply panicked: %v", p))
			done = true
		}
	}()
	switch {
	case it.fn != nil:
		it.fn(a)
		return true
	case a.dying.Load():
		return true
	case it.install != nil:
		return a.switchState(it.install)
	}
	if !a.applyEntries(it) {
		return false
	}
	if !a.dying.Load() {
		a.reportApplied(it)
		a.checkpointIfDue()
	}
	return true
}

// applyEntries applies the entries that are neither applied yet nor part of an installed snapshot. On a full disk it
// applies them one by one, so that an entry that frees space does not wait for one that needs it, and leaves the
// rest in the item.
func (a *applySide) applyEntries(it *applyItem) bool {
	es := it.entries
	most := len(es)
	for len(es) > 0 && !a.dying.Load() {
		e := es[0]
		if i := ident.Index(e.GetIndex()); uint64(i) <= a.fence.Load() || i <= a.index {
			es = es[1:]
			continue
		}
		if ident.Index(e.GetIndex()) != a.index+1 {
			invariant.Check(false, "group %d: entry %d applied after %d", a.spec.Group, e.GetIndex(), a.index)
		}
		n := 1
		if e.GetType() == pb.EntryNormal {
			alone := a.alone(e)
			for !alone && n < min(most, len(es)) && es[n].GetType() == pb.EntryNormal && !a.alone(es[n]) {
				n++
			}
			if !a.applyRun(es[:n]) {
				if n > 1 {
					most = 1
					continue
				}
				it.entries = es
				return false
			}
			if alone {
				a.noteNamedFile(e.GetData())
				a.checkpointNow("replaced files", nil)
			}
		} else {
			a.applyConf(e)
		}
		es = es[n:]
	}
	return true
}

// applyRun applies a run of normal entries with one call.
func (a *applySide) applyRun(es []*pb.Entry) bool {
	run := a.run[:0]
	size := 0
	for _, e := range es {
		if len(e.GetData()) > 0 {
			run = append(run, Entry{Index: ident.Index(e.GetIndex()), Term: ident.Term(e.GetTerm()), Data: e.GetData()})
			size += len(e.GetData())
		}
	}
	a.run = run
	var results []Result
	if len(run) > 0 {
		var err error
		start := time.Now()
		results, err = a.sm.Apply(run)
		a.h.timing.observeApply(start)
		if a.mustWait(run[0].Index, err) {
			return false
		}
		if err == nil && len(results) != len(run) {
			err = fmt.Errorf("%d results for %d entries", len(results), len(run))
		}
		if err != nil {
			a.failApply(fmt.Errorf("apply from index %d: %w", run[0].Index, err))
			return true
		}
	}
	a.appliedTo(es, size)
	next := 0 // waiters come in index order, and so do results
	first := ident.Index(es[0].GetIndex())
	a.proposals.Applied(a.index, func(i ident.Index, t ident.Term, conf bool) (Result, error) {
		if i < first || ident.Term(es[i-first].GetTerm()) != t {
			return nil, ErrLeadershipLost
		}
		if conf {
			return nil, ErrConfChangeRefused // raft put an empty entry in its place
		}
		for next < len(run) && run[next].Index < i {
			next++
		}
		return results[next], nil
	})
	clear(run)
	return true
}

// mustWait reports whether err means that the entry at index comes again: the disk is full, a file is missing or
// corrupt, or the blocks of an entry lie at a wrong place.
func (a *applySide) mustWait(index ident.Index, err error) bool {
	a.waitsForSpace.Store(err != nil && vfs.IsNoSpace(err))
	a.waitsForRepair.Store(errors.Is(err, replicastate.ErrAwaitsRepair))
	if a.waitsForRepair.Load() {
		a.reportFiles(err)
		return true
	}

	a.misplaced = errors.Is(err, ErrMisplaced)
	if a.misplaced || (err == nil && a.missing == nil) {
		return a.misplaced
	}
	if !errors.As(err, &a.missing) {
		a.missing = nil
	}
	a.waitsForFile.Store(a.missing != nil)
	if a.missing == nil && !vfs.IsNoSpace(err) {
		return false
	}
	if a.waitsAt != index {
		a.waitsAt = index
		a.log.Warn("apply waits", "index", index, "err", err)
	}
	return true
}

// appliedTo moves the applied index to the end of es.
func (a *applySide) appliedTo(es []*pb.Entry, size int) {
	last := es[len(es)-1]
	a.index, a.term = ident.Index(last.GetIndex()), ident.Term(last.GetTerm())
	a.ckpt.bytes += int64(size)
	first := es[0].GetIndex()
	if to := min(a.replayTo.Load(), last.GetIndex()); to >= first {
		a.count.replayed.Add(to - first + 1)
	}
	a.applied.Store(uint64(a.index))
}

// applyConf decides on a membership change, with the same result on every replica. The raft worker gets an accepted
// change before the entry's response.
func (a *applySide) applyConf(e *pb.Entry) {
	cc, err := etcdraft.DecodeConfChange(e)
	if err != nil {
		a.failApply(fmt.Errorf("membership change at index %d: %w", e.GetIndex(), err))
		return
	}
	next, err := a.mem.Next(cc, ident.Index(e.GetIndex()))
	if err != nil {
		a.log.Info("refused membership change", "index", e.GetIndex(), "err", err)
	} else {
		a.mem = next
		a.toRaft.post(localEvent{conf: &confApplied{index: ident.Index(e.GetIndex()), cc: cc, after: next}})
	}
	a.appliedTo([]*pb.Entry{e}, len(e.GetData()))
	a.proposals.Applied(a.index, func(i ident.Index, t ident.Term, _ bool) (Result, error) {
		if i != ident.Index(e.GetIndex()) || t != ident.Term(e.GetTerm()) {
			return nil, ErrLeadershipLost
		}
		return nil, err
	})
}
