package raftgroup

import (
	"fmt"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
)

// A halted replica takes no checkpoint, so its log only grows. A failing disk halts many replicas at once, and together
// they must not fill the raftlog. But the group may need such a replica for its majority (correctness rule 36):
//
//  1. The raftlog needs space and the replica's log is large. From now on, its reports say that its log is full.
//  2. At each report, the leader looks at what the other voters have stored since the report before.
//  3. If a majority without halted replicas has stored a new entry, the leader answers NotNeeded, and the replica is
//     quarantined. A voter that is only connected is no proof, because its disk may be wiped.
//  4. If no such majority has even the entries from before, the leader refuses proposals. Changes of the members go on,
//     and the halted replica stores them, so that lost voters can be replaced.

// haltedLogMax is the size that a halted replica's log may have while the raftlog's need is urgent.
const haltedLogMax = 1 << 20

// noteFullLog is step 1.
func (r *raftCore) noteFullLog(urgent bool) {
	most := r.h.opt.Policy.HoldBytes
	if urgent {
		most = min(most, haltedLogMax)
	}
	if r.view.Bytes() >= most {
		r.repair.LogFilled()
	}
}

// fullLogReport is a leader's note of a halted follower whose log is full.
type fullLogReport struct {
	at time.Time
	// last is the leader's last index at that time.
	last ident.Index
	// needed: the other voters did not keep up.
	needed bool
}

func (f fullLogReport) valid() bool { return time.Since(f.at) < liveness.ReportValid }

// onFullLog is step 2.
func (r *raftCore) onFullLog(o *raftwire.Outbox, it *raftwire.Item) {
	if r.role != raft.StateLeader || it.Term != r.hs.Term {
		return
	}
	before := r.fullLogs[it.From]
	now := fullLogReport{at: time.Now(), last: r.last}
	if before.valid() {
		now.needed = !r.spec.Priority && !r.storedWithoutHalted(before.last)
		if r.storedWithoutHalted(before.last + 1) {
			o.Control(it.Source.Node).Status(r.spec.Group, r.spec.Replica, it.From, it.Term, 0, raftwire.NotNeeded)
		}
	}
	if now.needed && !before.needed {
		r.log.Warn("refusing writes, because the majority needs a halted replica whose log is full",
			"on", it.Source.Node)
	}
	if r.fullLogs == nil {
		r.fullLogs = make(map[ident.ReplicaID]fullLogReport)
	}
	r.fullLogs[it.From] = now
	var until time.Duration
	if r.needsFullLog() {
		until = now.at.Sub(r.h.started) + liveness.ReportValid
	}
	r.refusesUntil.Store(int64(until))
}

// storedWithoutHalted reports whether a majority has the log up to an index, if halted voters do not count.
func (r *raftCore) storedWithoutHalted(index ident.Index) bool {
	has := make(map[ident.ReplicaID]bool)
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		has[ident.ReplicaID(id)] = ident.Index(pr.Match) >= index && !r.health.IsHalted(ident.ReplicaID(id))
	})
	return r.membership().HasMajority(func(id ident.ReplicaID) bool { return has[id] })
}

// onNotNeeded is the end of step 3.
func (r *raftSide) onNotNeeded(it *raftwire.Item) {
	if r.repair.HasFullLog() && it.Term == r.hs.Term {
		r.quarantine(fmt.Errorf("its entries fill the Raft log: %w", r.repair.Reason()))
	}
}

// needsFullLog reports whether step 4 holds.
func (r *raftCore) needsFullLog() bool {
	for _, f := range r.fullLogs {
		if f.needed && f.valid() {
			return true
		}
	}
	return false
}

// refusesWrites is needsFullLog for other goroutines. Nothing tells a leader that the reports have ended, so the answer
// depends on the time.
func (r *Replica) refusesWrites() bool {
	until := time.Duration(r.refusesUntil.Load())
	return until > 0 && time.Since(r.h.started) < until
}
