package raftgroup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/raft/checkpoint"
)

// errSentDamage: a snapshot arrived as it was sent, but the sender's files have changed since they were written.
var errSentDamage = errors.New("the sender's files are damaged")

// ownDamage is the damage found in a replica's own stored data.
type ownDamage struct {
	err error // nil: none is known
	// verifying ends the search for damage, nil: there is none.
	verifying context.CancelFunc
	// requested is when a replacement was requested last.
	requested time.Time
}

// Damaged reports that stored data of the replica has changed since it was written. Unlike a quarantined replica it
// goes on voting: its log is sound, and the group may need the vote to replace it. It asks for a replacement and
// leads only while no other voter can.
func (r *Replica) Damaged(err error) {
	if r.standBack(err) {
		r.noticed(DamagedRead, err)
	}
}

// standBack is Damaged without a report to Options.OnDamage. It returns false if damage was known before.
func (r *shared) standBack(err error) bool {
	if r.damagedOrHalted.Swap(true) {
		return false
	}
	r.log.Error("found damage", "err", err)
	r.onRaftWorker(func(r *raftSide, _ *outbox) {
		if r.ended() {
			return
		}
		r.damage.err, r.unpublished.status = err, true
		if r.reason == nil {
			r.reason = err
		}
		r.requestReplacement()
	})
	return true
}

// requestInterval is how often a replacement is requested until it is granted.
const requestInterval = 10 * time.Second

// requestReplacement hands leadership to a replica with sound data and has this one
// replaced, if it is damaged. A sole voter stays: there is no other copy to replace it from.
func (r *raftSide) requestReplacement() {
	d := &r.damage
	if d.err == nil || len(r.mem.voters()) < 2 {
		return
	}
	r.handover.transfer(0)
	if d.requested.IsZero() || time.Since(d.requested) >= requestInterval {
		d.requested = time.Now()
		r.askForReplacement(d.err)
	}
}

// askForReplacement has the replica replaced because of err. If err is only that a newer release wrote the data,
// nothing is lost: that release can use the replica again, but not once a replacement was named. And if a majority
// went back a release, no replacement would ever get the data.
func (r *shared) askForReplacement(err error) {
	if !errors.Is(err, codec.ErrNewer) {
		r.h.opt.Events.ReplacementNeeded(r.spec.Group, r.spec.Replica, err.Error())
	}
}

// verifySelf reads the replica's own state after a receiver reported that it was sent damaged files.
func (r *raftCore) verifySelf() {
	v, ok := r.sm.(Verifier)
	if !ok || r.damage.verifying != nil || r.damagedOrHalted.Load() {
		return
	}
	ctx, cancel := context.WithCancel(r.h.ctx)
	r.damage.verifying = cancel
	r.fetches.Go(func() {
		defer cancel()
		if err := v.Verify(ctx); errors.Is(err, ErrCorrupt) {
			r.standBack(err) // the report of the receiver was counted
		}
		r.onRaftWorker(func(r *raftSide, _ *outbox) { r.damage.verifying = nil })
	})
}

// verifyStaged checks that a complete snapshot is undamaged. Its hashes only prove that it equals the sender's files.
func (r *shared) verifyStaged(ctx context.Context, dir string, blob []byte, ck checkpoint.Checkpoint) error {
	if r.h.opt.Verify == nil {
		return nil
	}
	err := r.h.opt.Verify(ctx, r.h.opt.FS, r.spec, dir, blob, CheckpointFiles(ck))
	if errors.Is(err, ErrCorrupt) {
		return sentDamage(err)
	}
	return err
}

func sentDamage(err error) error { return fmt.Errorf("%w: %w", errSentDamage, err) }

// CheckpointFiles lists a checkpoint's files in OpenFunc's form.
func CheckpointFiles(ck checkpoint.Checkpoint) []CaptureFile {
	files := make([]CaptureFile, 0, len(ck.Files))
	for _, f := range ck.Files {
		files = append(files, CaptureFile{Name: f.Name, Size: f.Size})
	}
	return files
}
