package raftgroup

import (
	"context"
	"errors"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
)

// ownDamage is the damage found in a replica's own stored data.
type ownDamage struct {
	err error // nil: none is known
	// verifying ends the search for damage, nil: there is none.
	verifying context.CancelFunc
	// requested is when a replacement was requested last.
	requested time.Time
	// handedOver is the time of the last attempt to hand over the leadership because of damage.
	handedOver time.Time
	// reportedIn is the last term whose leader was told of the damage.
	reportedIn ident.Term
	// logFull: the replica is halted, and its log must not grow any more (haltedlog.go).
	logFull bool
	repairs repairs
}

// Damaged reports that stored data of the replica has changed since it was written. Unlike a quarantined replica it
// goes on voting: its log is sound, and the group may need the vote to replace it. It is repaired, or else
// replaced. Meanwhile it leads only while no sound voter can.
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
	r.log.Error("found corruption", "err", err)
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if r.ended() || r.stateless {
			return
		}
		r.damage.err, r.unpublished.status = err, true
		if r.reason == nil {
			r.reason = err
		}
		r.handleDamage()
	})
	return true
}

// requestInterval is the time between two requests for a replacement, and between two attempts of a damaged leader to
// hand over. Followers of older releases do not report their damage, and may hand the leadership back.
const requestInterval = 10 * time.Second

// handleDamage takes the next step for a replica that is damaged or halted (correctness rule 35).
//
// A damaged replica is replaced only while another one leads. Its successor takes over the node's clients at once, and
// gets no snapshot from a damaged leader, so the group would serve nobody.
func (r *raftSide) handleDamage() {
	d := &r.damage
	if d.err == nil {
		return
	}
	if !r.givenUp() {
		r.repairIfDue()
		r.leaveToSoundVoter()
		follows := r.role == raft.StateFollower && r.lead != raft.None
		if !d.repairs.failed || d.repairs.cancel != nil || !follows {
			return
		}
	}
	r.handover.transfer(0)
	if d.requested.IsZero() || time.Since(d.requested) >= requestInterval {
		d.requested = time.Now()
		r.askForReplacement(d.err)
	}
}

// givenUp reports whether the replica waits for its replacement.
func (r *raftCore) givenUp() bool { return r.state == StateHalted || !r.damage.requested.IsZero() }

// leaveToSoundVoter hands over the leadership if a voter can serve more than this replica.
func (r *raftSide) leaveToSoundVoter() {
	if r.role != raft.StateLeader || time.Since(r.damage.handedOver) < requestInterval {
		return
	}
	to := r.handover.bestSuccessor()
	if to == 0 || r.health.IsCorrupt(to) {
		return
	}
	if m := r.h.monitor; m.Fitness(r.roster.NodeOf(uint64(to))) > max(m.OwnFitness(), Maintenance) {
		return
	}

	r.damage.handedOver = time.Now()
	r.handover.transfer(to)
}

// reportDamage tells the leader that this replica should not lead, and takes the next step. It runs on each slow tick,
// and as soon as there is a new leader.
func (r *raftSide) reportDamage(o *raftwire.Outbox) {
	if r.damage.err == nil {
		return
	}
	if r.lead != raft.None {
		r.damage.reportedIn = r.hs.Term
	}
	r.handleDamage()
	if r.givenUp() {
		r.sendStatus(o, raftwire.ReplicaHalted, 0)
	} else {
		r.sendStatus(o, raftwire.ReplicaCorrupt, 0)
	}
	if r.damage.logFull {
		r.sendStatus(o, raftwire.LogFull, 0)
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
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.damage.verifying = nil })
	})
}

// CheckpointFiles lists a checkpoint's files in OpenFunc's form.
func CheckpointFiles(ck checkpoint.Checkpoint) []CaptureFile {
	files := make([]CaptureFile, 0, len(ck.Files))
	for _, f := range ck.Files {
		files = append(files, CaptureFile{Name: f.Name, Size: f.Size})
	}
	return files
}
