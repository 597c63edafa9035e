package raftgroup

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
)

// logPressure is the raftlog's latest request for room: this replica's entries keep its oldest file.
// While it is active, pins hold no log. If it is urgent, followers and the checkpoint hold none either.
type logPressure struct {
	until time.Time
	// upTo is the last entry in the file that must become free.
	upTo   ident.Index
	urgent bool
	// repeats counts the earlier requests with the same upTo.
	repeats int
}

// pressureLasts is how long a request of the raftlog is active. The raftlog repeats it.
const pressureLasts = 10 * time.Second

func (p *logPressure) active() bool { return !time.Now().After(p.until) }

// trim deletes the log behind the checkpoint, but no entry that raft does not know as applied (correctness rule 10).
// Then it removes the files that only these entries kept.
func (r *raftCore) trim() {
	if r.ended() || r.ckpt == nil {
		return
	}
	kept := r.keptFiles()
	if r.ckpt.index >= r.st.First() {
		r.trimEntries(slices.Max(append(kept, 0)))
	}
	if slices.ContainsFunc(kept, func(last ident.Index) bool { return last < r.st.First() }) {
		r.removeKeptFiles()
	}
}

// trimEntries is the first part of trim. The entries up to keptFor keep a dropped file, so they stay only for a
// follower or a transfer that needs them.
func (r *raftCore) trimEntries(keptFor ident.Index) {
	in := trimInput{
		Checkpoint: r.ckpt.index, Applied: ident.Index(r.rn.BasicStatus().Applied), First: r.st.First(),
		KeepEntries: uint64(r.h.opt.Policy.KeepEntries), KeepBytes: keepBytes,
		HoldBytes: r.h.opt.Policy.HoldBytes, Bytes: r.bytesBetween(),
	}
	pressed := r.pressure.active()
	urgent := pressed && r.pressure.urgent
	short := r.h.opt.ShortOfSpace != nil && r.h.opt.ShortOfSpace()
	if keptFor > 0 && short {
		pressed, urgent = true, true // rule O14
	}
	in.Yield = keptFor
	switch {
	case urgent:
		in.KeepEntries = 0
	case pressed:
		in.Yield = max(in.Yield, r.pressure.upTo)
	}
	if r.role == raft.StateLeader && !urgent {
		for _, f := range r.followers() {
			if f.Full && f.Match < r.ckpt.index && r.ckpt.size < in.Bytes(f.Match, r.ckpt.index) {
				in.KeepEntries = 0 // a full disk takes no entries, but perhaps the snapshot, which is smaller
				continue
			}
			in.Followers = append(in.Followers, trimFollower{Alive: f.Alive, Match: f.Match})
		}
	}
	if !pressed {
		in.Pinned = r.h.opt.Server.Live(r.spec.Group)
		in.Followers = append(in.Followers, r.awaitingBatches(in.Pinned)...)
	} else if r.role == raft.StateLeader && !short {
		in.Pinned = r.keptForCatchUp(&in)
	}
	to := trimTo(in)
	if to < r.st.First() {
		return
	}
	if err := r.st.TrimTo(to); err != nil {
		r.log.Warn("log not trimmed", "index", to, "err", err)
		return
	}
	invariant.Point("raftgroup.trim")
	r.h.opt.Log.Trim(r.spec.Replica, to)
	r.unpublished.status = true
}

// awaitingBatches returns the followers that may get a snapshot without a pin, as if they had it already. They keep the
// log like others that lag (correctness rule 28).
func (r *raftCore) awaitingBatches(pinned []ident.Index) (all []trimFollower) {
	if r.role != raft.StateLeader || len(pinned) > 0 {
		return nil
	}
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		if pr.State == tracker.StateSnapshot && !r.health.IsHalted(ident.ReplicaID(id)) && !r.h.monitor.IsFull(r.roster.NodeOf(id)) {
			all = append(all, trimFollower{Alive: r.h.monitor.Reachable(r.roster.NodeOf(id)), Match: ident.Index(pr.PendingSnapshot)})
		}
	})
	return all
}
