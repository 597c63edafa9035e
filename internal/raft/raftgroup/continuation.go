package raftgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/snapshot"
)

// A replica trusts the files that it has applied. It builds a snapshot from them, and fetches only the rest
// (decision 61).

// Continuer is an optional interface of state machines that check fetched bytes without hashes.
type Continuer interface {
	// Continue compares a synced capture of its own with a later state, whose files it will build in to.Dir. It returns
	// nil if that state does not continue the capture. Any goroutine may call it, concurrently with Apply.
	Continue(from Capture, to Staged) (Continuation, error)
}

// Continuation builds the files of one snapshot. It omits those that the replica is missing already.
type Continuation interface {
	Needs() Needs
	// OmitSealed also omits the sealed files that the replica lacks. Without alsoReplacing, it keeps those that take
	// the place of files which the replica has.
	OmitSealed(alsoReplacing bool)
	// Build is that of a snapshot.Plan.
	Build(ctx context.Context, from *fetch.Job) (omitted []checkpoint.DataFile, err error)
}

// Needs is what a Continuation has to do.
type Needs struct {
	// Sealed and Active are the bytes that it fetches, of files that never change and of the one that grows. Reused are
	// those that it has.
	Sealed, Active, Reused int64
	// Omits: files will be missing. Appends: it writes behind the end of a file of the capture.
	Omits, Appends bool
}

var errNoCapture = errors.New("the replica's state cannot be captured now")

// planner returns nil if local bytes must be compared with the sender's hashes: those of a replica with corrupt files,
// and those that other replicas have left to a new one (rule J2). A new witness uses none of these, and a witness that
// leads has no hashes of them.
func (r *shared) planner(ctx context.Context, offer snapshot.Offer) (snapshot.PlanFunc, error) {
	if err := r.awaitBackfill(ctx); err != nil {
		return nil, err
	}
	sm, ok := r.sm.(Continuer)
	if !ok || r.suspectsFiles() || (r.isHeir() && !r.mayDrop() && !r.followsWitness()) {
		return nil, nil
	}

	return func(ctx context.Context, dir string, ck checkpoint.Checkpoint, blob []byte) (*snapshot.Plan, error) {
		own, err := r.syncedCapture(ctx)
		if err != nil {
			return nil, err
		}
		plan, err := r.plan(ctx, sm, own, Staged{Dir: dir, Blob: blob, Files: CheckpointFiles(ck)}, ck, offer)
		if plan == nil {
			own.Release()
			return nil, err
		}
		plan.Release = own.Release
		return plan, nil
	}, nil
}

// isHeir reports whether the replica is new, and other ones have left files of the group on this disk.
func (r *shared) isHeir() bool { return r.applied.Load() == 0 && len(r.donors()) > 0 }

func (r *shared) plan(
	ctx context.Context, sm Continuer, own *Captured, to Staged, ck checkpoint.Checkpoint, offer snapshot.Offer,
) (*snapshot.Plan, error) {
	c, err := sm.Continue(own.capture, to)
	switch {
	case errors.Is(err, ErrCorrupt):
		return nil, fmt.Errorf("%w: %w", snaprecv.ErrSenderCorrupt, err)
	case err != nil:
		return nil, err
	case c == nil:
		r.log.Warn("snapshot does not continue this replica's files, so all are compared", "index", offer.Index)
		return nil, nil
	}

	last, sealed := r.lastIndex.Load(), c.Needs().Sealed
	if r.mayDrop() {
		err = r.omitAsWitness(ctx, c, own.at.index, ck, offer)
	} else {
		err = r.voteFirst(ctx, c, own.at.index, offer)
	}
	if err != nil {
		return nil, err
	}

	needs := c.Needs()
	if needs.Omits && !r.lacksOldFiles() {
		if err := r.keepStateBeforeGap(own); err != nil {
			return nil, err
		}
	}
	if needs.Appends {
		if err := r.vacatePlaces(ctx); err != nil {
			if ctx.Err() == nil {
				r.log.Warn("snapshot cannot append to this replica's last file, so all are compared", "err", err)
			}
			return nil, ctx.Err()
		}
	}
	plan := &snapshot.Plan{
		Lacks: needs.Sealed + needs.Active, Reused: needs.Reused, GivesVote: needs.Omits, Build: c.Build,
	}
	if needs.Sealed < sealed {
		// Appends that were on their way still arrive. The install would drop their records (rule V5).
		plan.Outdated = func() bool {
			isNeeded := r.commitIndex.Load() < uint64(ck.Point.Index) // otherwise raft refuses it
			return isNeeded && (r.lastIndex.Load() != last || r.applied.Load() != uint64(own.at.index))
		}
	}
	if r.isHeir() && r.followsWitness() {
		plan.Local = fetch.Filling(r.readFormer)
	}
	return plan, nil
}

// syncedCapture returns the applied state, whose files are durable. It costs less than a checkpoint.
func (r *shared) syncedCapture(ctx context.Context) (own *Captured, err error) {
	g := sched.NewGathering(1)
	r.capture(func(c *Captured, failure error) {
		if !g.Answer(func() { own, err = c, failure }) && c != nil {
			c.Release()
		}
	})
	if g.Wait(ctx); own == nil {
		return nil, cmp.Or(err, ctx.Err(), errNoCapture)
	}

	if err := own.capture.Sync(); err != nil {
		own.Release()
		if !r.dying.Load() { // as in a checkpoint
			r.h.opt.Receiver.MarkUnsynced(own.dir)
			r.failApply(fmt.Errorf("sync at index %d: %w", own.at.index, err))
		}
		return nil, err
	}
	return own, nil
}
