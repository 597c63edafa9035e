package raftgroup

import (
	"cmp"
	"context"
	"errors"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftlog"
)

// CorruptionKind names the corrupt part of a replica's stored data, or how corrupt records were found.
type CorruptionKind string

// Kinds of corruption.
const (
	CorruptLog        CorruptionKind = "log"        // entries in the raftlog
	CorruptCheckpoint CorruptionKind = "checkpoint" // a checkpoint, or at the start the files that belong to it
	CorruptFiles      CorruptionKind = "files"      // files that cannot be written, synced or applied to
	CorruptRead       CorruptionKind = "read"       // records, found by a read
	CorruptTransfer   CorruptionKind = "transfer"   // records or files, found while they were sent to another node
)

// isCorruption reports whether an error that stops a replica gives a reason to distrust the disk.
func isCorruption(err error) bool {
	return !vfs.IsNoSpace(err) && !replicastate.IsBenign(err)
}

// notifyCorruption reports corruption to Options.OnCorruption.
func (r *shared) notifyCorruption(kind CorruptionKind, err error) {
	if on := r.h.opt.OnCorruption; on != nil && isCorruption(err) {
		on(Corruption{Kind: kind, Replica: r.spec.Replica, Name: r.spec.Name, Err: err})
	}
}

// Corruption is corrupt data of a replica on this node.
type Corruption struct {
	Kind    CorruptionKind
	Replica ident.ReplicaID
	Name    string // of the group
	Err     error
}

// corruptionKindAtStart returns the kind of an error of load.
func corruptionKindAtStart(err error) CorruptionKind {
	if errors.Is(err, raftlog.ErrCorrupt) {
		return CorruptLog
	}
	return CorruptCheckpoint
}

// corruptionState is the corruption found in a replica's own stored data.
type corruptionState struct {
	err error // nil: none is known
	// verifying ends the search for corruption, nil: there is none.
	verifying context.CancelFunc
	// requested is when a replacement was requested last.
	requested time.Time
	// handedOver is the time of the last attempt to hand over the leadership because of corruption.
	handedOver time.Time
	// reportedIn is the last term whose leader was told of the corruption.
	reportedIn ident.Term
	// logFull: the replica applies nothing, and its log must not grow any more (haltedlog.go).
	logFull bool
	repairs repairs
}

// ReportCorruption reports that stored data of the replica has changed since it was written. Unlike a quarantined
// replica it goes on voting: its log is intact, and the group may need the vote to replace it. It is repaired, or else
// replaced. Meanwhile it leads only while no intact voter can.
func (r *Replica) ReportCorruption(err error) {
	if r.markCorrupt(err) {
		r.notifyCorruption(CorruptRead, err)
	}
}

// markCorrupt is ReportCorruption without a report to Options.OnCorruption. It returns false if corruption was known
// before.
func (r *shared) markCorrupt(err error) bool {
	r.suspectsFiles.Store(true)
	return r.beginRepair(err)
}

// beginRepair returns false if corruption was known before.
func (r *shared) beginRepair(err error) bool {
	if r.corruptOrHalted.Swap(true) {
		return false
	}

	r.log.Error("found corruption", "err", err)
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if r.ended() || r.stateless {
			return
		}
		r.corruption.err = err
		r.unpublished.status = true
		if r.reason == nil {
			r.reason = err
		}
		r.handleCorruption()
	})
	return true
}

// requestInterval is the time between two requests for a replacement, and between two attempts of a corrupt leader to
// hand over. Followers of older releases do not report their corruption, and may hand the leadership back.
const requestInterval = 10 * time.Second

// handleCorruption takes the next step for a replica that is corrupt or halted (correctness rule 35).
//
// A corrupt replica is replaced only while another one leads. Its successor takes over the node's clients at once, and
// gets no snapshot from a corrupt leader, so the group would serve nobody.
func (r *raftSide) handleCorruption() {
	d := &r.corruption
	if d.err == nil {
		return
	}
	if !r.awaitsReplacement() {
		r.repairIfDue()
		r.handOverToIntactVoter()
		follows := r.role == raft.StateFollower && r.lead != raft.None
		staysHeld := !r.released.Load() && r.waitsForRepair.Load() // it hears no leader
		if !d.repairs.failed || d.repairs.cancel != nil || (!follows && !staysHeld) {
			return
		}
	}

	r.handover.transfer(0)
	if d.requested.IsZero() || time.Since(d.requested) >= requestInterval {
		d.requested = time.Now()
		r.askForReplacement(d.err)
	}
	if r.neverApplies() {
		r.reads.Fail(ErrNotLeader)
	}
}

// neverApplies reports whether the replica stays at a lost entry until it is replaced. Its readers must not wait for
// their deadline, but ask its successor.
func (r *raftCore) neverApplies() bool {
	return r.corruption.repairs.awaitsEntry && r.awaitsReplacement()
}

// awaitsReplacement reports whether the replica waits for its replacement.
func (r *raftCore) awaitsReplacement() bool {
	return r.state == StateHalted || r.corruption.logFull || !r.corruption.requested.IsZero()
}

var errHasSuccessor = errors.New("a new replica on the same node replaces it")

// awaitSuccessor continues a replacement that a restart has interrupted. The replica counts in the quorum until the
// successor has its place (correctness rule 21). So it votes, but it hands over a leadership, as it did before.
func (r *shared) awaitSuccessor() {
	r.corruptOrHalted.Store(true)
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if r.ended() || r.stateless {
			return
		}
		r.corruption.err = cmp.Or(r.corruption.err, errHasSuccessor)
		r.corruption.requested = time.Now()
		r.reason = cmp.Or(r.reason, errHasSuccessor)
		r.unpublished.status = true
	})
}

// handOverToIntactVoter hands over the leadership if a voter can serve more than this replica.
func (r *raftSide) handOverToIntactVoter() {
	if r.role != raft.StateLeader || time.Since(r.corruption.handedOver) < requestInterval {
		return
	}
	if to := r.handover.intactSuccessor(); to != 0 {
		r.corruption.handedOver = time.Now()
		r.handover.transfer(to)
	}
}

// reportCorruption tells the leader that this replica should not lead, and takes the next step. It runs on each slow
// tick, and as soon as there is a new leader.
func (r *raftSide) reportCorruption(o *raftwire.Outbox) {
	if r.corruption.err == nil {
		return
	}
	if r.lead != raft.None && r.corruption.reportedIn != r.hs.Term {
		r.corruption.reportedIn = r.hs.Term
		if rp := &r.corruption.repairs; rp.awaitsEntry && !rp.failed {
			rp.next = time.Time{} // the new leader has each committed entry, but may trim it soon
		}
	}
	r.handleCorruption()

	if r.awaitsReplacement() {
		r.sendStatus(o, raftwire.ReplicaHalted, 0)
	} else {
		r.sendStatus(o, raftwire.ReplicaCorrupt, 0)
	}
	if r.corruption.logFull {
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

// Suspect has the replica check its files, because another one has received corrupt bytes of them.
func (r *Replica) Suspect() {
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if !r.stateless && !r.ended() && r.corruption.verifying == nil && !r.corruptOrHalted.Load() {
			r.notifyCorruption(CorruptTransfer, snaprecv.ErrSenderCorrupt)
			r.verifySelf()
		}
	})
}

// verifySelf reads the replica's own state after a receiver reported that it was sent corrupt files.
func (r *raftCore) verifySelf() {
	v, ok := r.sm.(Verifier)
	if !ok || r.corruption.verifying != nil || r.corruptOrHalted.Load() {
		return
	}

	ctx, cancel := context.WithCancel(r.h.ctx)
	r.corruption.verifying = cancel
	r.tasks.Go(func() {
		defer cancel()
		if err := v.Verify(ctx); errors.Is(err, ErrCorrupt) {
			r.markCorrupt(err) // the report of the receiver was counted
		}
		r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.corruption.verifying = nil })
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
