package raftgroup

import (
	"cmp"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/raft/raftgroup/liveness"
)

// String returns the name in the admin API.
func (r Role) String() string {
	switch r {
	case RoleCandidate:
		return "candidate"
	case RoleLeader:
		return "leader"
	case RoleLearner:
		return "learner"
	case RoleFollower:
	}
	return "follower"
}

// String returns the name in the admin API.
func (s State) String() string {
	switch s {
	case StateHeld:
		return replicastate.Held
	case StateReceiving:
		return replicastate.Receiving
	case StateHalted:
		return replicastate.Halted
	case StateQuarantined:
		return replicastate.Quarantined
	case StateStopped:
		return replicastate.Stopped
	case StateRunning:
	}
	return replicastate.Running
}

// Ended reports whether the replica's state machine is closed: its knowledge of the group may be old.
func (s State) Ended() bool {
	return s == StateHalted || s == StateQuarantined || s == StateStopped
}

// MarshalText implements encoding.TextMarshaler.
func (r Role) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// MarshalText implements encoding.TextMarshaler.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// publishChanges publishes the indexes: under load, a pass changes only them. It asks for a new Status if anything
// else has changed. A new Status in each pass would be a large part of the cost of small entries.
func (r *raftCore) publishChanges() {
	r.unpublished.indexes = false
	s := r.status.Load()
	newLeader := s.Term != r.hs.Term || s.Leader != ident.ReplicaID(r.lead) || s.LeaderNode == 0
	if newLeader || s.State != r.state || s.Serving != r.serving.Load() || !s.isSteady(r.role) {
		r.unpublished.status = true
		return
	}
	r.publishIndexes()
}

// isSteady reports whether the role is unchanged and, on a leader, whether all followers keep up. If one lags, a new
// Status is published in each pass.
func (s *Status) isSteady(role raft.StateType) bool {
	switch role { //nolint:exhaustive // candidates come and go
	case raft.StateFollower:
		return s.Role == RoleFollower || s.Role == RoleLearner
	case raft.StateLeader:
		for i := range s.Followers {
			if f := &s.Followers[i]; f.Learner || !f.Alive || f.State != liveness.StateReplicate {
				return false
			}
		}
		return s.Role == RoleLeader
	}
	return false
}

// publishIndexes also runs before entries go to the apply worker. Status reads the indexes in the opposite order, so
// that it shows applied ≤ commit ≤ last.
func (r *raftCore) publishIndexes() {
	if r.lastIndex.Load() != uint64(r.last) || r.commitIndex.Load() != uint64(r.hs.Commit) {
		r.unpublished.followers = r.role == raft.StateLeader // a heartbeat changes nothing
	}
	r.lastIndex.Store(uint64(r.last))
	r.commitIndex.Store(uint64(r.hs.Commit))
	if r.storage != nil {
		r.firstIndex.Store(uint64(r.storage.First()))
	}
}

// publishStatus publishes a new Status. Opening a replica calls it too.
func (r *raftCore) publishStatus() {
	r.publishIndexes()
	r.unpublished = unpublished{}
	s := &Status{
		Group: r.spec.Group, Replica: r.spec.Replica, Name: r.spec.Name,
		Topic: r.spec.Topic, Partition: r.spec.Partition, Kind: r.spec.Kind,
		State: r.state, Term: r.hs.Term,
		Leader: ident.ReplicaID(r.lead), Members: r.membership().Members(), Serving: r.serving.Load(),
	}
	s.MembersUnknown = r.membersUnknown
	s.ConfGeneration = r.membership().Generation()
	s.Changing = r.membership().IsJoint() || (r.role == raft.StateLeader && !s.Serving)
	if s.State == StateRunning && !r.released.Load() {
		s.State = StateHeld
	}
	if reason := cmp.Or(r.reason, r.repair.Reason()); reason != nil {
		s.Reason, s.Causes = reason.Error(), replicastate.CausesOf(reason)
	}
	if r.lead != raft.None {
		s.LeaderNode = r.roster.NodeOf(r.lead)
	}
	switch {
	case r.role == raft.StateLeader:
		s.Role = RoleLeader
		s.Followers = r.followers()
	case r.role != raft.StateFollower:
		s.Role = RoleCandidate
	case !r.votes() && !r.membership().IsOutgoingVoter(uint64(r.spec.Replica)):
		s.Role = RoleLearner
	}
	r.status.Store(s)
}

// IsLeader reports whether this replica leads and may serve (correctness rule 25).
func (r *Replica) IsLeader() bool { return r.serving.Load() }

// Status returns the latest status. The figures of followers that keep up may be
// a heartbeat interval old; those of an idle group are exact.
func (r *Replica) Status() Status {
	isIdle := r.isIdle.Load()
	s := *r.status.Load()
	s.AppliedIndex = ident.Index(r.applied.Load())
	s.CommitIndex = ident.Index(r.commitIndex.Load())
	s.LastIndex = ident.Index(r.lastIndex.Load())
	s.FirstIndex = ident.Index(r.firstIndex.Load())
	s.CheckpointIndex = ident.Index(r.snapIndex.Load())
	s.Idle = isIdle && r.isIdle.Load() // otherwise the indexes may be newer
	s.RefusesWrites = s.Role == RoleLeader && r.refusesWrites()
	s.CheckpointsCreated = r.count.created.Load()
	s.SnapshotsInstalled = r.count.installed.Load()
	s.SnapshotBytesReceived = r.count.received.Load()
	s.SnapshotBytesReused = r.count.reused.Load()
	s.EntriesReplayed = r.count.replayed.Load()
	s.Followers = r.h.withMarks(s.Group, r.h.monitor.WithPresentFitness(s.Followers))
	s.Unsure = r.IsUnsure()
	s.Flaws = r.ownFlaws(&s)
	return s
}

// ownFlaws returns Status.Flaws. A replica is behind until it has applied the entries that it has missed, because any of
// them may name a file that it lacks.
func (r *Replica) ownFlaws(s *Status) replicastate.Flaws {
	f := replicastate.NoVote.If(s.Role == RoleLearner) | replicastate.Witness.If(r.isWitness()) |
		replicastate.Incomplete.If(r.isIncomplete() && !r.mayDrop())
	if s.State.Ended() {
		return f | replicastate.Closed
	}

	replays := s.AppliedIndex < min(s.LastIndex, ident.Index(r.replayTo.Load()))
	return f | replicastate.ApplyWaits.If(r.applyMayWait()) | replicastate.Corrupt.If(s.Reason != "") |
		replicastate.Behind.If(replays || s.Unsure || s.State == StateReceiving)
}

// Alive returns how many of the group's voters, this one included, live on connected nodes.
func (r *Replica) Alive() int {
	n := 0
	for _, m := range r.status.Load().Members {
		if !m.Learner && r.h.monitor.Reachable(m.Node) {
			n++
		}
	}
	return n
}
