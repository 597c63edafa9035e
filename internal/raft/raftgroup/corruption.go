package raftgroup

import (
	"errors"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/repairstate"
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

// ReportCorruption reports that stored data of the replica has changed since it was written. Unlike a quarantined
// replica it goes on voting: its log is intact, and the group may need the vote to replace it. It is repaired, or else
// replaced. Meanwhile it leads only while no intact voter can.
func (r *Replica) ReportCorruption(err error) {
	if r.reportFiles(err) {
		r.notifyCorruption(CorruptRead, err)
	}
}

// reportFiles is ReportCorruption without a report to Options.OnCorruption. It returns false if corruption was known
// before. Any goroutine may call it, and readers do so at each fetch.
func (r *shared) reportFiles(err error) (isFirst bool) {
	// A report that the raft worker has yet to take stands for this one, too: its search begins later.
	if !r.fileReport.CompareAndSwap(nil, &err) {
		return false
	}
	isFirst = r.repairView.Load() == nil
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if r.takeFileReport() {
			r.stepRepair()
		}
	})
	return isFirst
}

// takeFileReport gives a waiting report to the repair. It returns false if that has changed nothing.
func (r *raftCore) takeFileReport() (isNew bool) {
	err := r.fileReport.Load()
	if err == nil {
		return false
	}
	isNew = r.report(repairstate.Files, *err)
	r.fileReport.Store(nil) // only now, so that the replica never seems intact
	return isNew
}

// report is Machine.Report. It does not log the first report again.
func (r *raftCore) report(part repairstate.Part, err error) (isNew bool) {
	known := r.repair.Cause()
	if !r.repair.Report(part, err) {
		return false
	}
	if known == nil || known.Error() != err.Error() {
		r.log.Error("found corruption", "err", err)
	}
	r.publishRepair()
	return true
}

// isIntact reports whether the replica has no known corruption, and is neither halted nor being replaced. Only then it
// gives files to others. Any goroutine may call it.
func (r *shared) isIntact() bool { return r.fileReport.Load() == nil && r.repairView.Load() == nil }

// suspectsFiles reports whether the files may be corrupt. Any goroutine may call it.
func (r *shared) suspectsFiles() bool {
	if r.fileReport.Load() != nil {
		return true
	}
	view := r.repairView.Load()
	return view != nil && view.SuspectsFiles()
}

// neverApplies reports whether the replica stays at a lost entry until it is replaced. Its readers must not wait for
// their deadline, but ask its successor.
func (r *raftCore) neverApplies() bool { return r.repair.AwaitsEntry() && r.repair.AwaitsReplacement() }

// awaitSuccessor continues a replacement that a restart has interrupted. The replica counts in the quorum until the
// successor has its place (correctness rule 21). So it votes, but it hands over a leadership, as it did before.
func (r *shared) awaitSuccessor() {
	r.onRepair(func(m *repairstate.Machine) { m.SuccessorFound(time.Now()) })
}

// reportCorruption tells the leader that this replica should not lead, and takes the next step. It runs on each slow
// tick, and as soon as there is a new leader.
func (r *raftSide) reportCorruption(o *raftwire.Outbox) {
	if r.repair.IsIntact() {
		return
	}
	if r.lead != raft.None {
		r.repair.LeaderTold(r.hs.Term)
	}
	r.stepRepair()

	if r.repair.AwaitsReplacement() {
		r.sendStatus(o, raftwire.ReplicaHalted, 0)
	} else {
		r.sendStatus(o, raftwire.ReplicaCorrupt, 0)
	}
	if r.repair.HasFullLog() {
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
		if !r.stateless && !r.ended() && r.repair.IsIdle() {
			r.notifyCorruption(CorruptTransfer, snaprecv.ErrSenderCorrupt)
		}
		r.verifySelf()
	})
}

// verifySelf has the replica read its own state after a receiver reported that it was sent corrupt files.
func (r *raftDriver) verifySelf() {
	if _, ok := r.sm.(Verifier); ok {
		r.repair.Suspect()
		r.stepRepair()
	}
}

// CheckpointFiles lists a checkpoint's files in OpenFunc's form.
func CheckpointFiles(ck checkpoint.Checkpoint) []CaptureFile {
	files := make([]CaptureFile, 0, len(ck.Files))
	for _, f := range ck.Files {
		files = append(files, CaptureFile{Name: f.Name, Size: f.Size})
	}
	return files
}
