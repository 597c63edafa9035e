package controller

import (
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/leaders"
	"chronik/internal/raft/raftgroup"
)

const (
	// lagAfter is how long a follower may lack entries that its leader had before it leaves the replicas in sync, as
	// in Kafka (replica.lag.time.max.ms there is 30 s).
	lagAfter = 10 * time.Second
	// keepLost is how long a node repeats the lagging voters of a group whose leadership it has lost. The new leader's
	// list is there sooner.
	keepLost = 3 * time.Second
	// nearlyEmpty is the number of log entries below which the followers of a new leader count as in sync from the
	// start: they get so few at once. Otherwise each new topic would begin with too few replicas in sync.
	nearlyEmpty = 16
)

// syncState decides which followers of the groups that this node leads are in sync. A follower is not while its node is
// away, while it cannot apply or receives a snapshot, or if it has lacked an entry for lagAfter. It is again when it
// has caught up with the end that the log had after that. Only followers that lack something are in the map.
type syncState struct {
	mu     sync.Mutex
	behind map[leaders.Voter]*behind
}

// behind is a follower that lacks entries, or did at the last look.
type behind struct {
	lags bool // it is not in sync
	// end is where the leader's log ended at the last look, and since the time from which the follower has lacked
	// entries.
	end   ident.Index
	since time.Time
	led   time.Time // when this node was last seen to lead the group
}

func newSyncState() *syncState { return &syncState{behind: map[leaders.Voter]*behind{}} }

// begin records a new leadership. Followers for which lags returns true are not in sync until they have caught up.
func (s *syncState) begin(
	group ident.RaftGroupID, followers []ident.NodeID, lags func(ident.NodeID) bool, now time.Time,
) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, node := range followers {
		v := leaders.Voter{RaftGroup: group, Node: node}
		delete(s.behind, v)
		if lags(node) {
			s.behind[v] = &behind{lags: true, end: never, since: now, led: now}
		}
	}
}

// never is an end that no follower reaches: the log's end was not looked at yet.
const never = ^ident.Index(0)

// look updates the followers of one group from its leader's status.
func (s *syncState) look(st *raftgroup.Status, away func(ident.NodeID) bool, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range st.Followers {
		f := &st.Followers[i]
		if f.Learner || f.Node == 0 {
			continue
		}
		v := leaders.Voter{RaftGroup: st.Group, Node: f.Node}
		b := s.behind[v]
		// After an absence, Match is only the leader's memory until the replica answers. Its disk may be another one.
		unconfirmed := b != nil && b.lags && f.State == "StateProbe"
		out := away(f.Node) || !f.Flaws().Applies() || f.State == "StateSnapshot" || unconfirmed
		switch {
		case out && b == nil:
			b = &behind{since: now}
			s.behind[v] = b
		case b == nil && f.Match >= st.LastIndex:
			continue
		case b == nil:
			s.behind[v] = &behind{end: st.LastIndex, since: now, led: now}
			continue
		case !out && f.Match >= st.LastIndex:
			delete(s.behind, v)
			continue
		case !out && f.Match >= b.end:
			b.lags, b.since = false, now // it has all that the log had at the last look
		}
		b.lags = b.lags || out || now.Sub(b.since) >= lagAfter
		b.end, b.led = st.LastIndex, now
	}
}

// lagging lists the voters that are not in sync, and forgets those of groups that this node has not led for keepLost.
func (s *syncState) lagging(now time.Time) []leaders.Voter {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []leaders.Voter
	for v, b := range s.behind {
		switch {
		case now.Sub(b.led) > keepLost:
			delete(s.behind, v)
		case b.lags:
			out = append(out, v)
		}
	}
	return out
}

// isLate reports whether a follower has fallen out of sync, and still lacks an entry that the log had at the last
// look. Unlike the list of lagging voters, this ends as soon as the follower has caught up.
func (s *syncState) isLate(group ident.RaftGroupID, f raftgroup.Follower, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.behind[leaders.Voter{RaftGroup: group, Node: f.Node}]
	return b != nil && !f.Learner && (b.lags || now.Sub(b.since) >= lagAfter) && f.Match < b.end
}

// IsLate reports whether a voter of a group that this node leads has not caught up for 10 s, or since its absence.
func (c *Controller) IsLate(group ident.RaftGroupID, f raftgroup.Follower) bool {
	return c.inSync.isLate(group, f, time.Now())
}

// BeginLeadership records that this node leads a group now. known: it has known an earlier leader, and so the voters
// that lagged, which lags returns. Otherwise no follower is in sync before it has caught up.
func (c *Controller) BeginLeadership(group ident.RaftGroupID, known bool, lags func(leaders.Voter) bool) {
	r := c.opt.Host.Replica(group)
	if r == nil {
		return // it is being removed
	}
	st := r.Status()
	var followers []ident.NodeID
	for _, m := range st.Members {
		if !m.Learner && m.Replica != st.Replica {
			followers = append(followers, m.Node)
		}
	}
	c.inSync.begin(group, followers, func(node ident.NodeID) bool {
		if known {
			return lags(leaders.Voter{RaftGroup: group, Node: node})
		}
		return st.LastIndex > nearlyEmpty
	}, time.Now())
}

// LookForLagging returns the voters that are not in sync, in the groups that this node leads or led a moment ago. It
// is a pass over all replicas.
func (c *Controller) LookForLagging() []leaders.Voter {
	now := time.Now()
	reached := setOf(c.Reached()[1:])
	away := func(node ident.NodeID) bool { return !reached[node] }
	for _, r := range c.opt.Host.Replicas() {
		if r.IsLeader() {
			st := r.Status()
			c.inSync.look(&st, away, now)
		}
	}
	return c.inSync.lagging(now)
}
