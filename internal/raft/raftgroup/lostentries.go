package raftgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/repairstate"
	"chronik/internal/raft/raftlog"
)

// A replica whose log has lost the payloads of entries is corrupt. It goes on voting and storing entries, and its
// repair fetches them (rules X3 to X5 of package raftlog). If no replica has one:
//
//   - An applied entry is trimmed after a checkpoint. A follower that lacks it gets a snapshot.
//   - An entry that a peer has trimmed is committed. Unless the peer's segment has the lost blocks, the replica is
//     replaced, and so gets a snapshot.
//   - Otherwise the replica does not lead. If a majority lacks the entry, its leader truncates it. If not, the group waits.

// FetchEntryFunc gets an entry from another replica of the group. Its errors are those of a RepairFunc.
type FetchEntryFunc func(ctx context.Context, r *Replica, index ident.Index, term ident.Term) (raftlog.Entry, error)

// searchBytes is how much of its log a repair reads at a time.
const searchBytes = 1 << 20

func (p pacerPort) EntriesLost(lost *raftlog.LostError) { p.r.reportLost(lost) }

// reportLost begins the repair of the log. Any goroutine may call it.
func (r *shared) reportLost(lost *raftlog.LostError) {
	err := fmt.Errorf("%w: %w", replicastate.ErrLostEntries, lost)
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		switch {
		case r.ended():
		case r.stateless && r.role != raft.StateLeader: // it neither applies nor sends entries, so it keeps its vote
		case r.stateless || r.h.opt.FetchEntry == nil:
			r.quarantinePermanently(err)
		default:
			if r.isIntact() {
				r.notifyCorruption(CorruptLog, err)
			}
			r.report(repairstate.Log, err)
			r.stepRepair()
		}
	})
}

// restoreLog is the part of a repair that reads the whole log, and fetches the entries that are lost.
func (r *shared) restoreLog(ctx context.Context, view *raftlog.View) (restored int, failure error) {
	var needless, needed ident.Index
	var trimFailure error
	for next, last := view.FirstIndex(), view.LastIndex(); next <= min(last, view.LastIndex()) && ctx.Err() == nil; {
		es, err := view.Entries(next, min(last, view.LastIndex())+1, searchBytes)
		lost, isLost := errors.AsType[*raftlog.LostError](err)
		if !isLost {
			if err != nil && !errors.Is(err, raftlog.ErrCompacted) && !errors.Is(err, raftlog.ErrUnavailable) {
				return restored, fmt.Errorf("%w: %w", replicastate.ErrLostEntries, err)
			}
			next = max(next+ident.Index(len(es)), view.FirstIndex())
			continue
		}

		n, err := r.restoreEntries(ctx, view, lost)
		restored, next = restored+n, lost.Last+1
		switch missing, applied := lost.First+ident.Index(n), ident.Index(r.applied.Load()); {
		case err == nil:
		case missing <= applied:
			needless = min(lost.Last, applied)
			next, trimFailure = needless+1, errAwaitsTrim
		case failure == nil:
			needed, failure = missing, err
		}
	}

	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.logSearched(needless, needed) })
	if failure = cmp.Or(failure, trimFailure); failure != nil {
		return restored, fmt.Errorf("%w: %w", replicastate.ErrLostEntries, failure)
	}
	return restored, nil
}

var errAwaitsTrim = fmt.Errorf("%w, but the next checkpoint replaces them", replicastate.ErrNoIntactCopy)

// restoreEntries returns how many of the first entries are durable again.
func (r *shared) restoreEntries(ctx context.Context, view *raftlog.View, lost *raftlog.LostError) (int, error) {
	if applied := ident.Index(r.applied.Load()); lost.First <= applied && len(view.Places(lost.First, lost.Last+1)) > 0 {
		r.reportFiles(fmt.Errorf("%w: %w", ErrCorrupt, lost)) // the bad block is one of a segment
	}

	var copies []raftlog.Entry
	var failure error
	for i := lost.First; i <= lost.Last && failure == nil; i++ {
		var e raftlog.Entry
		if e, failure = r.fetchEntry(ctx, i, lost.Term); failure == nil {
			copies = append(copies, e)
		}
	}
	if err := view.Restore(copies); err != nil {
		return 0, err
	}
	return len(copies), failure
}

// logSearched takes the result of restoreLog: the last applied entry without a copy, and the first other one.
func (r *raftSide) logSearched(needless, needed ident.Index) {
	if r.stateless {
		return
	}
	r.pacer.ReadAgain()
	if needless > 0 {
		r.onLogPressure(needless, true)
	}

	r.repair.LogSearched(needed > 0)
	if needed > 0 && r.role == raft.StateLeader {
		r.stepDown()
	}
}

// ReadEntry returns an entry for the repair of another replica. Errors: raftlog.ErrCompacted if a checkpoint here has
// replaced it, raftlog.ErrUnavailable if the log has none with this term, and those of the disk.
func (h *Host) ReadEntry(group ident.RaftGroupID, index ident.Index, term ident.Term) (raftlog.Entry, error) {
	failure := raftlog.ErrUnavailable
	for r := range h.ReplicasOf(group) {
		view := h.opt.Log.Replica(r.ID())
		if view == nil {
			continue
		}

		es, err := view.Entries(index, index+1, 0)
		if len(es) == 1 && es[0].Term == term {
			return es[0], nil
		}
		if err != nil && !errors.Is(err, raftlog.ErrUnavailable) {
			failure = err
		}
	}
	return raftlog.Entry{}, failure
}
