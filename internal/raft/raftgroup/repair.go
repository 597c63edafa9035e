package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/repairstate"
	"chronik/internal/raft/raftlog"
)

// RepairFunc overwrites the corrupt parts of a replica's files with intact copies, and returns their number. With
// onlyKnown it looks only at those that the last call has left. It runs concurrently with Apply, and ends soon after
// ctx. After replicastate.ErrNoIntactCopy it is called again later. After most other errors the replica is replaced.
type RepairFunc func(ctx context.Context, r *Replica, onlyKnown bool) (repaired int, err error)

// GoneError wraps the replicastate.ErrNoIntactCopy of a RepairFunc if another replica no longer has a corrupt file.
type GoneError struct{ Err error }

// Error implements error.
func (e GoneError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e GoneError) Unwrap() error { return e.Err }

// CorruptionReporter is an optional interface of state machines that open in spite of corruption which a repair can
// remove.
type CorruptionReporter interface {
	CorruptionAtOpen() error
}

// This file feeds the replica's repairstate.Machine, and carries out its actions. It decides nothing.

// onRepair gives the repair an event, from any goroutine.
func (r *shared) onRepair(event func(*repairstate.Machine)) {
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		event(&r.repair)
		r.stepRepair()
	})
}

// stepRepair follows each event of the repair.
func (r *raftDriver) stepRepair() {
	if r.ended() {
		return
	}
	do := r.repair.Step(r.repairFacts())
	r.publishRepair()

	if do.Mark != repairstate.KeepMark {
		r.startMark(do.Mark)
	}
	if do.Attempt.Any() {
		r.startAttempt(do.Attempt)
	}
	if do.Verify {
		r.startVerify()
	}
	if do.SetTimer {
		r.h.timers.After(repairstate.HeldInterval, func() { r.onRepair((*repairstate.Machine).TimerFired) })
	}

	if do.HandOver {
		r.handover.transfer(r.handover.intactSuccessor())
	}
	if do.Resign {
		r.handover.transfer(0)
	}
	if do.AskForReplacement {
		r.askForReplacement(r.repair.Cause())
	}
	if r.neverApplies() {
		r.reads.Fail(ErrNotLeader)
	}
}

func (r *raftDriver) repairFacts() repairstate.Facts {
	return repairstate.Facts{
		Now:                time.Now(),
		Held:               !r.released.Load(),
		Follows:            r.role == raft.StateFollower && r.lead != raft.None,
		HasIntactSuccessor: r.role == raft.StateLeader && r.handover.intactSuccessor() != 0,
		ApplyWaits:         r.waitsForRepair.Load(),
	}
}

// publishRepair shows the state of the repair to other goroutines.
func (r *raftCore) publishRepair() {
	var view *repairstate.Machine
	if !r.repair.IsIntact() {
		view = new(r.repair)
	}
	if old := r.repairView.Swap(view); old != nil || view != nil {
		r.unpublished.status = true
	}
}

// repairContext returns the context of the jobs that read the state machine. closeState ends it.
func (r *raftCore) repairContext() context.Context {
	if r.repairJobs.ctx == nil {
		r.repairJobs.ctx, r.repairJobs.cancel = context.WithCancel(r.h.ctx)
	}
	return r.repairJobs.ctx
}

// repairJobs is made for the first job, because most replicas never have one.
type repairJobs struct {
	ctx    context.Context //nolint:containedctx // it lasts as long as the state machine
	cancel context.CancelFunc
}

func (r *raftCore) startVerify() {
	ctx := r.repairContext()
	r.tasks.Go(func() {
		if sm, ok := r.sm.(Verifier); ok {
			if err := sm.Verify(ctx); errors.Is(err, ErrCorrupt) || vfs.IsUnreadable(err) {
				r.reportFiles(err) // the report of the receiver was counted
			}
		}
		r.onRepair((*repairstate.Machine).VerifyEnded)
	})
}

func (r *raftCore) startAttempt(a repairstate.Attempt) {
	ctx, log := r.repairContext(), r.view
	r.tasks.Go(func() {
		res := r.attemptRepair(ctx, a, log)
		if ctx.Err() == nil {
			r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.attemptEnded(res) })
		}
	})
}

func (r *shared) attemptRepair(ctx context.Context, a repairstate.Attempt, log *raftlog.View) (res repairstate.Result) {
	began := time.Now()
	if a.Log {
		entries, err := r.restoreLog(ctx, log)
		res.Repaired, res.Log = entries, partResultOf(err)
	}
	if a.Files {
		batches, err := r.repairFiles(ctx, a.OnlyKnown)
		res.Repaired, res.Files = res.Repaired+batches, partResultOf(err)
	}

	if res.Files.Outcome == repairstate.Broken && ctx.Err() == nil {
		// The right bytes may be only in the page cache. A successor must copy them, and not link the files.
		r.h.opt.Receiver.MarkUnsynced(r.dir.LivePath())
	}
	res.Took = time.Since(began)
	return res
}

var errNoRepair = errors.New("this node repairs no replicas")

// partResultOf takes the error of a RepairFunc or of restoreLog.
func partResultOf(err error) repairstate.PartResult {
	res := repairstate.PartResult{Err: err}
	switch _, isGone := errors.AsType[GoneError](err); {
	case err == nil:
		res.Outcome = repairstate.Done
	case isGone:
		res.Outcome = repairstate.Gone
	case errors.Is(err, replicastate.ErrNoIntactCopy):
		res.Outcome = repairstate.NoCopy
	case isCorruption(err):
		res.Outcome = repairstate.Broken
	default:
		res.Outcome = repairstate.Hindered
	}
	return res
}

func (r *raftSide) attemptEnded(res repairstate.Result) {
	if r.stateless {
		return
	}
	r.takeFileReport() // it may be behind this event in the inbox
	before := r.repair.Reason()
	r.repair.AttemptEnded(res, r.repairFacts())
	r.stepRepair()

	switch reason := r.repair.Reason(); {
	case reason == nil:
		r.log.Info("repaired replica", "batches", res.Repaired, "took", res.Took)
		r.afterRepair()
	case res.Repaired > 0 && res.Log.Err == nil && res.Files.Err == nil:
		r.log.Info("repaired records, and checks the replica again", "batches", res.Repaired, "took", res.Took)
	case reason.Error() != before.Error() && reason.Error() != r.repair.Cause().Error():
		r.log.Error("replica stays corrupt", "err", reason)
	}
}

// afterRepair forgets what was concluded from the corrupt bytes.
func (r *raftSide) afterRepair() {
	r.h.opt.Server.ForgetHashes()
	r.pacer.ReadAgain()
	// The last checkpoint may still name records that were deleted to get rid of their corruption.
	r.onApplyWorker(func(a *applySide) { a.checkpointNow("corruption", nil) })
}

// repairMark is an empty file in a generation whose repair has not succeeded yet. Without it, the replica would count
// as an intact copy after a restart.
const repairMark = "corrupt"

var errUnrepaired = fmt.Errorf("%w: its repair had not ended before the restart", ErrCorrupt)

// corruptionAtOpen returns why the files of a replica that was just opened need a repair, or nil.
func (r *shared) corruptionAtOpen() error {
	if sm, ok := r.sm.(CorruptionReporter); ok && sm.CorruptionAtOpen() != nil {
		return sm.CorruptionAtOpen()
	}
	if _, err := r.h.opt.FS.Stat(path.Join(r.dir.LivePath(), repairMark)); !errors.Is(err, os.ErrNotExist) {
		return errUnrepaired
	}
	return nil
}

func (r *raftCore) startMark(do repairstate.MarkAction) {
	r.tasks.Go(func() {
		var err error
		r.dir.Exclusively(func() { err = r.storeRepairMark(do) })
		if err != nil {
			r.log.Warn("the state of a repair is not stored", "err", err)
		}
		r.onRepair(func(m *repairstate.Machine) { m.MarkEnded(err) })
	})
}

// storeRepairMark writes the mark durably, or removes it. If a crash brings it back, one more repair finds nothing.
func (r *shared) storeRepairMark(do repairstate.MarkAction) error {
	name := path.Join(r.dir.LivePath(), repairMark)
	if do == repairstate.StoreMark {
		return vfs.WriteFileSync(r.h.opt.FS, name, nil)
	}
	if err := r.h.opt.FS.Remove(name); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// filesReplaced follows each of the two steps that make a snapshot's files the replica's.
func (r *raftDriver) filesReplaced() {
	if r.repair.SuspectsFiles() {
		r.repair.FilesReplaced()
		r.stepRepair()
	}
}

// waitsLongForRepair reports whether a follower's log grows like that of a halted one.
func (r *raftCore) waitsLongForRepair() bool {
	follows := r.role == raft.StateFollower && r.lead != raft.None
	return r.waitsForRepair.Load() && follows && r.repair.WaitsLong()
}

// ReplicasOf yields the replicas of a group here: the newest, and then those that wait for it to replace them.
func (h *Host) ReplicasOf(group ident.RaftGroupID) iter.Seq[*Replica] {
	return func(yield func(*Replica) bool) {
		newest := h.Replica(group)
		if newest == nil || !yield(newest) || !newest.sharesFiles.Load() {
			return
		}
		for _, r := range h.Replicas() {
			if r.Group() == group && r != newest && !yield(r) {
				return
			}
		}
	}
}

// FormerDirs returns the generations of a group's replicas on this disk that apply no entries: those that have ended,
// and those of an earlier identity of the data directory. key is that of their Spec.
func (h *Host) FormerDirs(group ident.RaftGroupID, key string) ([]string, error) {
	dirs, err := h.dirs.Replica(key, 0).Donors()
	for r := range h.ReplicasOf(group) {
		if !r.Status().State.Ended() {
			dirs = slices.DeleteFunc(dirs, func(dir string) bool { return path.Dir(dir) == r.Dir() })
		} else if live := r.dir.LivePath(); !slices.Contains(dirs, live) {
			dirs = slices.Insert(dirs, 0, live)
		}
	}
	return dirs, err
}
