package snapshot

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"chronik/internal/base/invariant"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

// A state machine that can check its bytes itself needs no hashes (decision 61). The receiver reads the state first,
// and its owner plans which bytes to fetch. Neither side reads the others.

// offersArrive is the time in which a returning node gets the offers of all its leaders. Only then does the first
// transfer know which peers are busy (Receiver.sendsLarge).
const offersArrive = 50 * time.Millisecond

// PlanFunc plans how the data files of a state come into the directory staging, which may have those of an earlier
// Fetch. Without a Plan, they come by their hashes.
type PlanFunc func(ctx context.Context, staging string, ck checkpoint.Checkpoint, blob []byte) (*Plan, error)

// Plan builds the data files of one snapshot.
type Plan struct {
	// Lacks is the number of bytes that Build fetches. Reused are those that it has.
	Lacks, Reused int64
	// GivesVote: Build omits files, so its bytes are urgent.
	GivesVote bool
	// Local, if set, reads the other replicas on this disk. It comes before all nodes.
	Local fetch.ReadFunc
	// Outdated, if set, becomes that of the Staged.
	Outdated func() bool
	// Build checks all bytes that it fetches, makes the files durable, and removes all others from staging. It returns
	// those that it has omitted. If no copy of the job delivers, the error wraps ErrNoFile.
	Build func(ctx context.Context, from *fetch.Job) (omitted []checkpoint.DataFile, err error)
	// Release is called once, also if Build is not.
	Release func()
}

// stagePlanned returns nil if there is no plan.
func (t *transfer) stagePlanned(man *Manifest) (*Staged, error) {
	file, err := t.readState(&man.Files[0])
	if err != nil {
		return nil, err
	}
	ck, blob, err := checkpoint.Decode(file)
	if errors.Is(err, checkpoint.ErrCorrupt) {
		t.leader.Distrust(err) // it learns that from the failed transfer
		err = t.whyNotDelivered()
	}
	if err == nil {
		err = t.checkOffered(&ck, man)
	}
	if err == nil {
		err = t.removeUnsyncedParts()
	}
	if err != nil {
		return nil, err
	}

	plan, err := t.opt.Plan(t.ctx, t.staging, ck, blob)
	if plan == nil || err != nil {
		return nil, err
	}
	defer plan.Release()
	if err := t.admit(plan, man); err != nil {
		return nil, err
	}
	omitted, err := t.build(plan)
	if err != nil {
		return nil, err
	}

	invariant.Point("snapshot.plan.built")
	err = vfs.WriteFileSync(t.r.opt.FS, path.Join(t.staging, checkpoint.FileName), file)
	if err == nil && len(omitted) > 0 {
		err = checkpoint.WriteMissing(t.r.opt.FS, t.staging, omitted)
	}
	// After a failed sync, the next Build removes both files.
	return &Staged{Checkpoint: ck, Planned: true, Outdated: plan.Outdated}, err
}

// readState fetches the checkpoint into memory. It has a checksum of its own.
func (t *transfer) readState(f *ManifestFile) (file []byte, err error) {
	if err := t.awaitSlot(f.Size); err != nil {
		return nil, err
	}
	reply := fetch.NewBuffer()
	defer reply.Free()

	for i := range f.Chunks() {
		off, n := f.Range(i)
		b, err := t.leader.Read(t.ctx, fetch.Range{File: f.Name, Off: off, Len: n}, reply)
		if err != nil {
			return nil, err
		}
		file = append(file, b...)
	}
	return file, nil
}

// removeUnsyncedParts removes the parts whose sync has failed in a transfer by hashes.
func (t *transfer) removeUnsyncedParts() error {
	names, err := vfs.List(t.r.opt.FS, t.staging)
	for _, name := range names {
		name = path.Join(t.staging, name)
		if strings.HasSuffix(name, checkpoint.PartSuffix) && t.r.isUnsynced(name) {
			err = errors.Join(err, t.r.opt.FS.Remove(name))
			if err == nil {
				err = t.r.clearUnsynced(name)
			}
		}
	}
	return err
}

// admit gets the slots and the disk space for the bytes of a plan.
func (t *transfer) admit(plan *Plan, man *Manifest) error {
	state := man.Files[0].Size
	t.mu.Lock()
	t.total, t.done = state+plan.Reused+plan.Lacks, state
	t.mu.Unlock()
	t.addPlaced(plan.Reused, true)

	if t.offer.Bytes > state+plan.Lacks {
		req := request{offset: plan.Lacks}
		if plan.GivesVote {
			req.length = 1
		}
		_, _ = t.pinned.request(t.ctx, MethodLacks, req) // after a failure, the source only takes a larger slot
	}
	if err := t.awaitSlot(plan.Lacks); err != nil {
		return err
	}
	t.setState(StateTransferring)

	live, err := t.liveFiles()
	if err != nil {
		return err
	}
	for i := range man.Files {
		delete(live, man.Files[i].Name) // it stays
	}
	t.frees = plan.Lacks < sum(live)
	if err := t.job.Reserve(state+plan.Lacks, t.frees); err != nil || plan.Lacks < namesSyncEvery {
		return err
	}
	return t.keepNames()
}

// build runs a plan.
func (t *transfer) build(plan *Plan) ([]checkpoint.DataFile, error) {
	t.isUrgent = plan.GivesVote || plan.Lacks <= SmallBytes
	if !plan.GivesVote {
		t.job.PreferBackup(t.ctx, plan.Lacks)
	}
	if plan.Local != nil {
		t.job.AddLocal(plan.Local)
	}
	if plan.Lacks >= largeBytes {
		task.Sleep(t.ctx, offersArrive-time.Since(t.started)) // if the transfer has ended, its next call fails
	}

	omitted, err := plan.Build(t.ctx, t.job)
	switch {
	case errors.Is(err, ErrMustCopy):
		t.r.MarkUnsynced(checkpoint.GenDir(t.opt.Base, t.opt.Live))
		t.r.MarkUnsynced(t.staging)
	case errors.Is(err, ErrNoFile):
		err = fmt.Errorf("%w: %w", err, t.whyNotDelivered())
	}
	return omitted, err
}
