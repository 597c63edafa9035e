package raftgroup

import (
	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
)

// Some work does not deserve a pass, a frame or a sync of its own. It goes along with the next work, at the latest
// with the next tick:
//
//	work                                     decided by        at once nevertheless if
//	raft's response to applied entries       reportApplied     a read or a new leader waits for it, it has a membership
//	                                                           change, or raft would hold entries back (MaxUnreported)
//	applying entries on a follower           postEntries       the group has Priority, a checkpoint is due, there are
//	                                         applyDelayed      more than maxUnapplied bytes, some ticks have passed,
//	                                                           or clients read from the follower (readers.go)
//	acknowledgement of committed entries     canDelay          the leader has more to send, or a proposal waits for more
//	                                                           voters than a majority
//	commit index alone, to the raftlog       isCommitOnly      the term or the vote changed too
//	commit index alone, to a follower        canSkip           it is urgent (urgentCommit), the group has Priority,
//	                                                           the follower may have lost entries (probe), or clients
//	                                                           read from it and no entry follows
//	heartbeat                                needHeartbeats    a follower has not acknowledged entries within the last
//	                                                           ticks, or was not sent everything
//
// The last two are not delayed but never sent: the next entries or the next heartbeat replace them. Sent entries do not
// replace a heartbeat, only acknowledged ones do: their stream may be a second behind while the heartbeats' stream is
// free.
//
// Without this, a proposal in a group of three took 6.2 passes of Raft workers and 6.3 messages. Now it takes four
// passes and 3.2 messages, and the throughput with many small batches is a third higher. The price is that followers'
// commit and applied indexes are up to 0.8 s old. Reads with ReadIndex are not affected.
//
// This is safe, because Raft allows late messages and answers, and their order stays. No entry is acknowledged earlier.
// The answer to a heartbeat still shows a lost append. The commit index on disk only decides where a restart begins to
// apply.
//
// An idle replica is not ticked. So a replica becomes idle only after raft knows of everything that was applied
// (goIdleIfAsked, mayQuiesce). The leader has every acknowledgement by then.

// canDelay reports whether an item needs no pass of its own. Any goroutine may call it.
func (r *shared) canDelay(it *raftwire.Item) bool {
	if it.Kind != raftwire.KindMessage || it.Message.GetType() != pb.MsgAppResp || it.Message.GetReject() {
		return false
	}
	return it.Message.GetIndex() <= r.commitIndex.Load() && r.allSent.Load() && !r.proposals.NeedMoreThanMajority()
}

// canSkip reports whether a message to a follower can be left out: an append that carries only the commit index, if the
// follower was sent all entries up to last, and a heartbeat that is not needed. After an answer to a heartbeat, raft
// sends such appends to find out which entries were lost: those are needed (passResponses.probe). The followers of
// the metadata group hear of commits at once, since whole nodes wait for them. So do all followers of a membership
// change, since the leader may leave with it.
func (r *raftDriver) canSkip(m *pb.Message, last ident.Index) bool {
	switch m.GetType() { //nolint:exhaustive // the others are needed
	case pb.MsgHeartbeat:
		return r.inPass.skipHeartbeats && len(m.GetContext()) == 0
	case pb.MsgHeartbeatResp:
		return r.askedToQuiesce() && len(m.GetContext()) == 0 // the leader is idle
	}
	if m.GetType() != pb.MsgApp || len(m.GetEntries()) > 0 || ident.Index(m.GetIndex()) != last {
		return false
	}
	urgent := r.spec.Priority || (r.urgentCommit > 0 && m.GetCommit() >= uint64(r.urgentCommit))
	if urgent || r.inPass.probe || r.role != raft.StateLeader {
		return false
	}
	if ident.Index(m.GetCommit()) == last && r.hasReaders(m.GetTo()) {
		return false
	}
	replicates := false
	r.rn.WithProgress(func(id uint64, _ raft.ProgressType, pr tracker.Progress) {
		replicates = replicates || (id == m.GetTo() && pr.State == tracker.StateReplicate && !pr.IsLearner)
	})
	return replicates
}

// isCommitOnly reports whether an append carries only a commit index, and no reply depends on it. A follower with
// clients gets each commit index in a message of its own. Its answer concerns committed entries, and is worth no sync.
func (r *raftDriver) isCommitOnly(a *raftlog.Append, responses []*pb.Message) bool {
	if len(a.Entries) > 0 || a.Install != nil || a.HardState.Term != r.logged.Term ||
		a.HardState.Vote != r.logged.Vote {
		return false
	}
	for _, m := range responses {
		repeats := m.GetType() == pb.MsgAppResp && !m.GetReject() && ident.Index(m.GetIndex()) <= r.hs.Commit
		// A MsgStorageAppendResp repeats the one of an earlier append.
		if m.GetType() != pb.MsgStorageAppendResp && (!repeats || !r.ownReaders.present) {
			return false
		}
	}
	return true
}
