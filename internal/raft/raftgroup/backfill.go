package raftgroup

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// A replica that replaces one on a lost disk may omit old files from its first snapshot. It is then incomplete: it
// votes and stores new entries like any other one, while a backfill fetches these files (decision 58).

// Backfills is what the host needs to know about incomplete replicas. The cluster records them with a mark.
type Backfills interface {
	// Allows reports whether an empty replica may omit files from a snapshot of this size. It must not block.
	Allows(spec Spec, bytes int64) bool
	// Mark returns nil when the mark of the replica is committed.
	Mark(ctx context.Context, spec Spec) error
	// Marked returns the replicas of a group that have the mark. Raft workers call it often.
	Marked(group ident.RaftGroupID) []ident.ReplicaID
	// Omissible returns the names of the files of a state that never change, and that Apply does not read.
	Omissible(blob []byte) ([]string, error)
}

// Backfilled is an optional interface of state machines that open without the files of checkpoint.ReadMissing. Any
// goroutine may call its methods.
type Backfilled interface {
	// MissingFiles returns the names of the files that the state has, and the disk does not have yet.
	MissingFiles() []string
	// IsIncomplete reports whether there are any.
	IsIncomplete() bool
}

// ErrInstalling means that a snapshot is on its way to a replica, so its backfill must wait.
var ErrInstalling = errors.New("the replica is receiving a snapshot")

// backfillRun is one call of Replica.Backfill.
type backfillRun struct {
	cancel context.CancelCauseFunc
	done   chan struct{}
}

// IsIncomplete reports whether the replica has missing files.
func (r *Replica) IsIncomplete() bool { return r.isIncomplete() }

func (r *shared) isIncomplete() bool {
	sm, ok := r.sm.(Backfilled)
	return ok && sm.IsIncomplete()
}

// Backfill runs work, which fetches missing files, while the replica is open and installs no snapshot (rule V5).
// Otherwise it cancels work, or does not begin it, and returns ErrStopped or ErrInstalling. Only one call may run at a
// time.
func (r *Replica) Backfill(ctx context.Context, work func(context.Context) error) error {
	caller := ctx
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	result := make(chan error, 1)
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		switch {
		case r.stateless || r.ended():
			result <- ErrStopped
		case r.installer.Installing():
			result <- ErrInstalling
		default:
			run := &backfillRun{cancel: cancel, done: make(chan struct{})}
			r.backfill.Store(run)
			r.tasks.Go(func() {
				defer close(run.done)
				result <- work(ctx)
			})
		}
	})

	select {
	case err := <-result:
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return err
	case <-caller.Done(): // the workers may have ended
		return caller.Err()
	}
}

// stopBackfill cancels the work of Backfill, if any runs.
func (r *shared) stopBackfill(why error) {
	if run := r.backfill.Load(); run != nil {
		run.cancel(why)
	}
}

// mayOmitFirst reports whether this replica is new, on a disk without any bytes of its group, and may omit files from a
// snapshot of this size (rule V1).
func (r *shared) mayOmitFirst(bytes int64) bool {
	b := r.h.opt.Backfills
	return b != nil && r.applied.Load() == 0 && len(r.earlier) == 0 && b.Allows(r.spec, bytes)
}

// omission returns which files a fetch may omit from a snapshot of this size, or nil for none. The installer has
// stopped the backfill before.
func (r *shared) omission(ctx context.Context, bytes int64) (snapshot.OmitFunc, error) {
	if run := r.backfill.Load(); run != nil {
		select {
		case <-run.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}

	// A later snapshot omits only files that are missing already (rule V5).
	if r.isIncomplete() {
		missing := r.sm.(Backfilled).MissingFiles()
		return func([]byte) ([]string, error) { return missing, nil }, nil
	}

	if !r.mayOmitFirst(bytes) {
		return nil, nil
	}
	if donors, err := r.dir.Donors(); err != nil || len(donors) > 0 {
		return nil, nil //nolint:nilerr // the fetch logs it
	}
	if err := r.h.opt.Backfills.Mark(ctx, r.spec); err != nil { // rule V2
		if ctx.Err() == nil {
			r.log.Warn("replica fetches all files before it votes, because it is not marked as incomplete", "err", err)
		}
		return nil, ctx.Err()
	}
	return r.h.opt.Backfills.Omissible, nil
}

// withMarks returns the followers of a group with the present value of Incomplete. It does not change fs.
func (h *engine) withMarks(group ident.RaftGroupID, fs []Follower) []Follower {
	if len(fs) == 0 || h.opt.Backfills == nil {
		return fs
	}
	marked := h.opt.Backfills.Marked(group)
	if !slices.ContainsFunc(fs, func(f Follower) bool { return f.Incomplete != slices.Contains(marked, f.Replica) }) {
		return fs
	}

	fs = slices.Clone(fs)
	for i := range fs {
		fs[i].Incomplete = slices.Contains(marked, fs[i].Replica)
	}
	return fs
}

// isImpaired reports whether a follower cannot serve all records.
func isImpaired(f Follower) bool { return !f.Flaws().HasAllRecords() }

// leaveIfImpaired hands over the leadership of an incomplete replica as soon as a complete voter can take it (rule V6).
// A new leader without the space to apply its log serves nothing, so any voter that applies is better. It runs at each
// tick, and neither leader is ever idle.
func (t *handover) leaveIfImpaired() {
	blocked := !t.serving.Load() && t.waitsForSpace.Load()
	if t.role != raft.StateLeader || (!blocked && !t.isIncomplete()) {
		return
	}
	if tried := t.target != 0 && t.term == t.hs.Term; tried && time.Since(t.since) < leavePause {
		return
	}
	if to := t.intactSuccessor(); to != 0 || blocked {
		t.transfer(to)
	}
}
