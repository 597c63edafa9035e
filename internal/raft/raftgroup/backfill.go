package raftgroup

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/snapshot"
)

// A replica that has missed much, or replaces one on a lost disk, may omit files from its snapshot. It is then
// incomplete: it votes and stores new entries like any other one, while a backfill fetches these files (decision 58).

// Backfills is what the host needs to know about incomplete replicas. The cluster records them with a mark.
type Backfills interface {
	// Allows reports whether a replica that lacks so many bytes may omit files. It must not block.
	Allows(spec Spec, bytes int64) bool
	// Mark returns nil when the mark of the replica is committed. It may refuse one that Allows could not judge.
	Mark(ctx context.Context, spec Spec) error
	// Marked returns the replicas of a group that have the mark. Raft workers call it often.
	Marked(group ident.RaftGroupID) []ident.ReplicaID
	// Witnesses is Marked for the witnesses. MayDrop reports whether a replica is one that does not become complete.
	Witnesses(group ident.RaftGroupID) []ident.ReplicaID
	MayDrop(spec Spec) bool
	// Secure has the replicas beside a witness take a checkpoint at or above index. members are those of that index.
	Secure(ctx context.Context, witness Spec, index ident.Index, members []Member) Secured
	// Seal proposes to end the growing file of a group that this node leads, if that is worth it. It calls done only
	// when that is applied. Neither may block.
	Seal(group ident.RaftGroupID, done func())
}

// Secured is the result of Backfills.Secure.
type Secured uint8

// The values of Secured.
const (
	// NotSecured: a replica has no such checkpoint, or has not answered.
	NotSecured Secured = iota
	// SecuredState: all have one, but some lack files.
	SecuredState
	// SecuredWithRecords: all have one, and are copies.
	SecuredWithRecords
)

// Backfilled is an optional interface of state machines that open without the files of checkpoint.ReadMissing. Any
// goroutine may call its methods, but only the apply worker DropFiles.
type Backfilled interface {
	// MissingFiles returns the names of the files that the state has, and the disk does not have yet.
	MissingFiles() []string
	// IsIncomplete reports whether there are any.
	IsIncomplete() bool
	// DropFiles makes those of the synced files missing that never change again, and reports whether there are any. They
	// are removed after the next checkpoint.
	DropFiles(files []CaptureFile) bool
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

// lacksOldFiles reports whether the replica has missing files, or may have some at any time.
func (r *shared) lacksOldFiles() bool { return r.isIncomplete() || r.isWitness() }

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

// awaitBackfill returns when the work of Backfill has ended. The installer has stopped it before.
func (r *shared) awaitBackfill(ctx context.Context) error {
	if run := r.backfill.Load(); run != nil {
		select {
		case <-run.done:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// mayOmit reports whether this replica may omit files from a snapshot of which it lacks so many bytes (rule V1).
func (r *shared) mayOmit(bytes int64) bool {
	b := r.h.opt.Backfills
	return b != nil && b.Allows(r.spec, bytes)
}

// sealPatience is how long a replica waits for the offer after a seal, before it fetches the one that it has.
const sealPatience = 250 * time.Millisecond

// askForSeal asks the leader once for a newer offer, in which the growing file is sealed. That offer ends ctx.
func (r *shared) askForSeal(ctx context.Context, offer snapshot.Offer) {
	if live := r.dir.Live(); r.askedSealIn.Swap(live) != live {
		r.onRaftWorker(func(r *raftSide, o *raftwire.Outbox) { r.sendStatus(o, raftwire.SealWanted, offer.Index) })
		task.Sleep(ctx, sealPatience)
	}
}

// voteFirst omits the sealed files that a replica lacks, if it may. An error means that ctx has ended.
func (r *shared) voteFirst(ctx context.Context, c Continuation, applied ident.Index, offer snapshot.Offer) error {
	needs, st := c.Needs(), r.status.Load()
	if !r.mayOmit(needs.Sealed+needs.Active) || (st.Role == RoleLearner && len(r.donors()) > 0) {
		return nil
	}

	// The sender and its peers vote, have all files that this replica has missed, and keep up.
	voters := slices.DeleteFunc(slices.Clone(st.Members), func(m Member) bool { return m.Learner })
	othersSuffice := 1+len(offer.Peers) > len(voters)/2
	if !othersSuffice && ident.Index(r.lastIndex.Load()) > applied {
		return nil // the install drops these entries, and a majority may need them (rule V5)
	}
	if othersSuffice && r.mayOmit(needs.Active) {
		r.askForSeal(ctx, offer)
	}
	if needs.Sealed == 0 || ctx.Err() != nil {
		return ctx.Err()
	}

	if err := r.h.opt.Backfills.Mark(ctx, r.spec); err != nil { // rule V2
		if ctx.Err() == nil {
			r.log.Warn("replica fetches all files before it votes, because it is not marked as incomplete", "err", err)
		}
		return ctx.Err()
	}
	c.OmitSealed(othersSuffice)
	return nil
}

// keepStateBeforeGap stores the last complete state of a replica beside the parts of its backfill. If all other disks
// are lost meanwhile, a recovery cannot keep the records before the missing files without it (rule V13).
func (r *shared) keepStateBeforeGap(own *Captured) error {
	files, fs, dir := own.capture.Files(), r.h.opt.FS, checkpoint.BackfillDir(r.dir.Path())
	if len(files) == 0 {
		return nil
	}
	if err := vfs.MkdirAllSync(fs, dir); err != nil {
		return err
	}

	header := own.at.header(r.spec.Group, files, time.Now())
	_, err := checkpoint.Write(fs, dir, header, r.h.opt.Compression, own.capture.WriteTo)
	return err
}

// withMarks returns the followers of a group with the present values of Incomplete and Witness. It does not change fs.
func (h *engine) withMarks(group ident.RaftGroupID, fs []Follower) []Follower {
	if len(fs) == 0 || h.opt.Backfills == nil {
		return fs
	}
	marked, witnesses := h.opt.Backfills.Marked(group), h.opt.Backfills.Witnesses(group)
	if !slices.ContainsFunc(fs, func(f Follower) bool {
		return f.Incomplete != slices.Contains(marked, f.Replica) || f.Witness != slices.Contains(witnesses, f.Replica)
	}) {
		return fs
	}

	fs = slices.Clone(fs)
	for i := range fs {
		fs[i].Incomplete = slices.Contains(marked, fs[i].Replica)
		fs[i].Witness = slices.Contains(witnesses, fs[i].Replica)
	}
	return fs
}

// isImpaired reports whether a follower cannot serve all records.
func isImpaired(f Follower) bool { return !f.Flaws().HasAllRecords() }

// leaveIfImpaired hands over the leadership of an incomplete replica or a witness as soon as a complete voter can take
// it (rule V6). A new leader without the space to apply its log serves nothing, so any voter that applies is better. It
// runs at each tick, and none of these leaders is ever idle.
func (t *handover) leaveIfImpaired() {
	blocked := !t.serving.Load() && t.waitsForSpace.Load()
	if t.role != raft.StateLeader || (!blocked && !t.lacksOldFiles()) {
		return
	}
	if tried := t.target != 0 && t.term == t.hs.Term; tried && time.Since(t.since) < leavePause {
		return
	}
	if to := t.intactSuccessor(); to != 0 || blocked {
		t.transfer(to)
	}
}
