package raftgroup

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
)

// A follower with a full disk drops records, but takes the small entries that free space or change the members. Such an
// entry commits only after all entries before it. So if the majority needs that follower, no record may stay
// uncommitted in front of it (correctness rule 31):
//
//  1. The leader refuses further records. That bounds those that it has appended.
//  2. It marks its appends to the follower as needed. The follower stores these in the room that its raftlog has kept,
//     and applies them when there is space.

// mostNeededLag bounds the committed bytes that a full follower may lack in step 2. With more, it would use up its
// raftlog's room before it could help.
const mostNeededLag = 16 << 20

// Urgency says how much a group depends on the entries that a node is asked to store.
type Urgency uint8

// The more urgent entries are, the more of a full disk's last room they may take.
const (
	// Ordinary entries come from a leader that has a majority without this node.
	Ordinary Urgency = iota
	// Needed entries come from a leader that has none, and that refuses further records.
	Needed
	// Proposed entries are those of this node's own leader.
	Proposed
)

func urgencyOf(m *pb.Message) Urgency {
	if etcdraft.IsNeeded(m) {
		return Needed
	}
	return Ordinary
}

// agedIndexes remembers where the log has ended at the last two slow ticks.
type agedIndexes struct{ newer, older ident.Index }

func (a *agedIndexes) tick(last ident.Index) { a.older, a.newer = a.newer, last }

// needsFullVoter reports whether this leader's majority needs a follower whose node refuses records. The leader counts
// itself, because its own full disk refuses records earlier.
func (r *raftCore) needsFullVoter() bool {
	monitor := r.h.monitor
	if !monitor.HasFullPeer() {
		return false
	}

	// A connection alone proves nothing: the disk behind it may be wiped or hang, or its replica may be quarantined.
	due := min(r.lastAtSlowTicks.older, r.last)
	anyFull := false
	stores := map[ident.ReplicaID]bool{r.spec.Replica: true}
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		switch replica := ident.ReplicaID(id); {
		case replica == r.spec.Replica || pr.IsLearner:
		case monitor.IsFull(r.roster.NodeOf(id)):
			anyFull = true
		default:
			stores[replica] = pr.State == tracker.StateReplicate && ident.Index(pr.Match) >= due
		}
	})
	return anyFull && !r.membership().HasMajority(func(id ident.ReplicaID) bool { return stores[id] })
}

// markIfNeeded is step 2 for an append to a node.
func (r *raftCore) markIfNeeded(node ident.NodeID, m *pb.Message) {
	if r.hs.Commit == r.last || r.role != raft.StateLeader || !r.h.monitor.HasFullPeer() || !r.h.monitor.IsFull(node) {
		return
	}
	if r.bytesBetween()(ident.Index(m.GetIndex()), r.hs.Commit) <= mostNeededLag && r.needsFullVoter() {
		etcdraft.MarkNeeded(m)
	}
}
