package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
)

// This file has the steps of a purge that need the replica's workers. Package erasure takes them.

// purgePoll is the time between two attempts of TrimTo.
const purgePoll = 50 * time.Millisecond

// purgeRequest has the entries that no longer stay for Policy.KeepEntries, and those that stay for nothing.
type purgeRequest struct{ yield, force ident.Index }

// await returns the result that work sends from a worker of the replica.
func await(ctx context.Context, work func(result chan<- error)) error {
	result := make(chan error, 1)
	work(result)
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// AwaitCheckpoint is RenewCheckpoint, and waits for the result.
func (r *Replica) AwaitCheckpoint(ctx context.Context) error {
	return await(ctx, func(result chan<- error) {
		r.RenewCheckpoint(func(_ ident.Index, err error) { result <- err })
	})
}

// TrimTo takes a checkpoint and trims the log up to an index, durably. It then removes the dropped files that only
// these entries have kept. Followers and snapshots that need the entries hold them until patience, and not longer.
func (r *Replica) TrimTo(ctx context.Context, index ident.Index, patience time.Time) error {
	for r.Status().FirstIndex <= index {
		late, st := time.Now().After(patience), r.Status()
		var err error
		switch {
		case st.State.Ended():
			return fmt.Errorf("its replica is halted or quarantined: %s", st.Reason)
		case st.AppliedIndex < index && late:
			return fmt.Errorf("its replica has not applied entry %d", index)
		case st.AppliedIndex < index:
			r.toApply.wake()
		case st.CheckpointIndex < index:
			if err = r.AwaitCheckpoint(ctx); err == nil {
				continue
			}
		default:
			err = r.trimNow(ctx, index, late)
		}
		if err != nil {
			return err
		}
		if r.Status().FirstIndex <= index && !task.Sleep(ctx, purgePoll) {
			return context.Cause(ctx)
		}
	}

	if err := r.awaitLog(ctx); err != nil || r.placer == nil {
		return err
	}
	r.placer.RemoveKeptFiles()
	return nil
}

func (r *Replica) trimNow(ctx context.Context, index ident.Index, force bool) error {
	return await(ctx, func(result chan<- error) {
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
			switch {
			case r.ended():
				result <- ErrStopped
			case r.lead == raft.None && force:
				result <- errors.New("it has no leader")
			default:
				r.purge.yield = max(r.purge.yield, index)
				if force {
					r.purge.force = max(r.purge.force, index)
				}
				r.trim()
				r.publishStatus()
				result <- nil
			}
		})
	})
}

// WithoutPlaces runs work on the apply worker. Meanwhile nothing else needs or writes the bytes behind the lengths of
// the state machine's files: neither the log (rule O2), nor a snapshot, nor another replica that shares a file (O13).
func (r *Replica) WithoutPlaces(ctx context.Context, work func() error) error {
	r.placesPaused.Add(1)
	if err := r.vacatePlaces(ctx); err != nil {
		r.placesPaused.Add(-1)
		return err
	}

	// A snapshot that begins later takes its capture on the apply worker, and so after work.
	return await(ctx, func(result chan<- error) {
		r.onApplyWorker(func(a *applySide) {
			defer r.placesPaused.Add(-1)
			generations, err := checkpoint.Generations(a.h.opt.FS, r.Dir())
			donors, unlisted := r.dir.Donors()
			isStaged := len(generations) > 0 && generations[len(generations)-1].N > a.gen
			switch {
			case err != nil || unlisted != nil:
				result <- errors.Join(err, unlisted)
			case !a.open || a.dying.Load():
				result <- ErrStopped
			case isStaged || a.receiving.Load():
				result <- ErrInstalling
			case len(donors) > 0 || a.sharesFiles.Load():
				result <- errors.New("its replica may share files with a former one")
			default:
				result <- work()
			}
		})
	})
}
