package raftgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup/raftwire"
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

var errFoundNothing = errors.New("corruption is reported repeatedly, but a check of all files finds none")

const (
	// The pause after a repair that has left corruption doubles from firstRepairPause to longestRepairPause.
	firstRepairPause   = time.Second
	longestRepairPause = 30 * time.Second
	// searchPauses is how many times its duration passes before a search through all files is repeated.
	searchPauses = 20
	// maxEmptyRepairs is the number of repairs in a row that may find nothing. One such is usual: a reader has read the
	// bytes before their repair, and reports them after it.
	maxEmptyRepairs = 3
)

// repairs is the state of the attempts to repair a replica.
type repairs struct {
	// cancel ends the attempt, nil: none runs.
	cancel context.CancelFunc
	// next is the time of the next attempt, and nextSearch that of the next one that reads all files.
	next, nextSearch time.Time
	pause            time.Duration
	// failed: only a replacement helps.
	failed bool
	empty  int
	// logReports counts the reports of lost entries, and logSearches those of them before the last attempt.
	logReports, logSearches int
	// awaitsEntry: an entry that is not applied has no copy.
	awaitsEntry bool
	// hasTimer: see repairWhileHeld.
	hasTimer bool
}

func (r *raftSide) repairIfDue() {
	rp := &r.corruption.repairs
	if r.h.opt.Repair == nil {
		rp.failed = true
		return
	}
	if rp.cancel == nil && !time.Now().Before(rp.next) && r.released.Load() {
		r.startRepair()
	}
}

// startRepair begins an attempt on a goroutine of its own.
func (r *raftSide) startRepair() {
	rp, began := &r.corruption.repairs, time.Now()
	ctx, cancel := context.WithCancel(r.h.ctx)
	rp.cancel = cancel
	onlyKnown := began.Before(rp.nextSearch)
	var log *raftlog.View
	rp.logSearches = rp.logReports
	if rp.logReports > 0 {
		log = r.view
	}

	r.tasks.Go(func() {
		defer cancel()
		n, err := r.attemptRepair(ctx, log, onlyKnown)
		if ctx.Err() == nil {
			r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.repairEnded(began, n, err) })
		}
	})
}

// attemptRepair repairs the log, unless that is nil, and then the files.
func (r *shared) attemptRepair(ctx context.Context, log *raftlog.View, onlyKnown bool) (int, error) {
	var entries int
	var logErr error
	if log != nil {
		entries, logErr = r.restoreLog(ctx, log)
		if !r.suspectsFiles.Load() {
			return entries, logErr
		}
	}

	r.storeRepairMark(true)
	batches, err := r.repair(ctx, onlyKnown)
	if err == nil {
		r.storeRepairMark(false)
	}
	r.suspectsFiles.Store(err != nil)
	if needsReplacement(err) && ctx.Err() == nil {
		// The right bytes may be only in the page cache. A successor must copy them, and not link the files.
		r.h.opt.Receiver.MarkUnsynced(r.dir.LivePath())
	}
	return entries + batches, cmp.Or(logErr, err)
}

// repairMark is an empty file in a generation whose repair has not succeeded yet. Without it, the replica would count
// as an intact copy after a restart.
const repairMark = "corrupt"

var errUnrepaired = fmt.Errorf("%w: its repair had not ended before the restart", ErrCorrupt)

func (r *shared) hasRepairMark() bool {
	_, err := r.h.opt.FS.Stat(path.Join(r.dir.LivePath(), repairMark))
	return err == nil
}

// storeRepairMark writes the mark durably, or removes it. If a crash brings it back, one more repair finds nothing.
func (r *shared) storeRepairMark(isCorrupt bool) {
	r.dir.Exclusively(func() {
		var err error
		switch name := path.Join(r.dir.LivePath(), repairMark); {
		case r.dying.Load() || r.hasRepairMark() == isCorrupt:
		case isCorrupt:
			err = vfs.WriteFileSync(r.h.opt.FS, name, nil)
		default:
			err = r.h.opt.FS.Remove(name)
		}
		if err != nil {
			r.log.Warn("the state of a repair is not stored", "err", err)
		}
	})
}

// waitsLongForRepair reports whether a follower's log grows like that of a halted one.
func (r *raftCore) waitsLongForRepair() bool {
	follows := r.role == raft.StateFollower && r.lead != raft.None
	return r.waitsForRepair.Load() && follows &&
		(r.awaitsReplacement() || r.corruption.repairs.pause >= longestRepairPause)
}

// needsReplacement reports whether a repair has ended with an error that a new replica would not have.
func needsReplacement(err error) bool {
	return err != nil && !errors.Is(err, replicastate.ErrNoIntactCopy) && isCorruption(err)
}

func (r *raftSide) repairEnded(began time.Time, repaired int, err error) {
	rp := &r.corruption.repairs
	rp.cancel = nil
	if r.stateless || r.awaitsReplacement() {
		return
	}
	if !errors.Is(err, replicastate.ErrLostEntries) {
		rp.logReports -= rp.logSearches
	}
	if err == nil && (rp.logReports > 0 || (rp.logSearches > 0 && r.suspectsFiles.Load())) { // reported meanwhile
		rp.nextSearch = time.Time{}
		return
	}

	r.unpublished.status = true
	if repaired > 0 {
		rp.empty = 0
	} else if err == nil && rp.pause == 0 {
		rp.empty++
	}
	if err == nil && rp.empty > maxEmptyRepairs {
		rp.empty = 0
		err = fmt.Errorf("%w: %w", errFoundNothing, r.corruption.err)
	}
	if err == nil {
		r.log.Info("repaired replica", "batches", repaired, "took", time.Since(began))
		r.clearCorruption()
		return
	}
	rp.pause = task.NextBackoff(rp.pause, firstRepairPause, longestRepairPause)
	rp.next = time.Now().Add(rp.pause)
	nextSearch := rp.next.Add(searchPauses * time.Since(began))
	rp.failed = needsReplacement(err)
	if !errors.Is(err, replicastate.ErrNoIntactCopy) {
		err = fmt.Errorf("%w: %w", replicastate.ErrRepairFailed, err)
		rp.next = nextSearch
	} else if !began.Before(rp.nextSearch) && r.suspectsFiles.Load() {
		rp.nextSearch = nextSearch
	}
	if r.waitsForRepair.Load() && repaired == 0 {
		_, isGone := errors.AsType[GoneError](err)
		rp.failed = rp.failed || isGone // the entry that deletes the file here would never be applied
		err = fmt.Errorf("%w: %w", replicastate.ErrAwaitsRepair, err)
	}
	if r.reason == nil || r.reason.Error() != err.Error() {
		r.log.Error("replica stays corrupt", "err", err)
	}
	r.reason = err
	r.handleCorruption()
}

// clearCorruption makes a repaired replica one like all others.
func (r *raftSide) clearCorruption() {
	r.h.opt.Server.ForgetHashes()
	r.pacer.ReadAgain()
	r.corruption.err = nil
	r.corruption.repairs = repairs{empty: r.corruption.repairs.empty}
	r.corruption.reportedIn = 0
	r.reason = nil
	r.corruptOrHalted.Store(false)
	// The last checkpoint may still name records that were deleted to get rid of their corruption.
	r.onApplyWorker(func(a *applySide) { a.checkpointNow("corruption", nil) })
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
