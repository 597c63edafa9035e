package raftgroup

import (
	"context"
	"fmt"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/snapshot"
)

// A witness is a voter whose old files are missing on purpose (decision 66). Raft does not know of it.

func (r *shared) isWitness() bool {
	b := r.h.opt.Backfills
	return b != nil && slices.Contains(b.Witnesses(r.spec.Group), r.spec.Replica)
}

func (r *shared) followsWitness() bool {
	b := r.h.opt.Backfills
	return b != nil && slices.Contains(b.Witnesses(r.spec.Group), r.status.Load().Leader)
}

// readFormer gives a successor the files that a leading witness has dropped, from the replica that it replaces (rule
// V16). An uncertain answer counts as a lack, so that it is still asked for the other files.
func (r *shared) readFormer(_ context.Context, name string, p []byte, off int64) (int, error) {
	n, _ := r.h.opt.Server.ReadApplied(r.spec.Group, name, p, off)
	return n, nil
}

func (r *shared) mayDrop() bool {
	b := r.h.opt.Backfills
	return b != nil && b.MayDrop(r.spec)
}

// DropFiles removes the sealed files of a witness, if all complete replicas have them durably (rule V14). It reports
// whether they have. The caller holds Backfill.
func (r *Replica) DropFiles(ctx context.Context) (secured bool, err error) {
	sm, ok := r.sm.(Backfilled)
	if !ok || !r.mayDrop() {
		return false, nil
	}
	own, err := r.syncedCapture(ctx)
	if err != nil {
		return false, err
	}
	at, files := own.at, own.capture.Files()
	own.Release()
	if r.h.opt.Backfills.Secure(ctx, r.spec, at.index, at.mem.Members()) != SecuredWithRecords {
		return false, nil
	}

	g := sched.NewGathering(1)
	var result error
	// On a full disk, the entries in the queue wait for the space that this frees.
	r.toApply.post(applyItem{ahead: true, fn: func(a *applySide) {
		// The role is checked here, so that a backfill's checkpoint comes after each drop (rule V18).
		if !a.open || ctx.Err() != nil || !a.mayDrop() {
			g.Answer(func() {})
			return
		}
		a.ckpt.renew = sm.DropFiles(files) || a.ckpt.renew
		a.checkpointNow("witness", func(_ ident.Index, err error) {
			g.Answer(func() { secured, result = err == nil, err })
		})
	}})
	g.Wait(ctx)
	return secured, result
}

// omitAsWitness omits the sealed files that a witness lacks, if no complete replica can need them from it (rule V17).
// Otherwise a voter fetches what it has missed. A learner lacks everything, so its transfer fails, and is repeated.
func (r *shared) omitAsWitness(
	ctx context.Context, c Continuation, applied ident.Index, ck checkpoint.Checkpoint, offer snapshot.Offer,
) error {
	needs := c.Needs()
	if !r.mayOmit(needs.Sealed + needs.Active) {
		return nil
	}
	mem, err := etcdraft.MembershipAt(ck)
	if err != nil {
		return err
	}

	secured := r.h.opt.Backfills.Secure(ctx, r.spec, ck.Point.Index, mem.Members())
	switch {
	case secured == SecuredState && ident.Index(r.lastIndex.Load()) > applied:
		// The install drops these entries, and a replica may have omitted them because they are here (rule V5).
	case secured != NotSecured:
		if r.mayOmit(needs.Active) {
			r.askForSeal(ctx, offer)
		}
		c.OmitSealed(secured == SecuredWithRecords)
	case r.status.Load().Role == RoleLearner && r.mayOmit(needs.Sealed):
		return fmt.Errorf("a new witness waits until all replicas have stored index %d", ck.Point.Index)
	}
	return ctx.Err()
}
