package controller

import (
	"slices"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/leaders"
	"chronik/internal/raft/raftgroup"
)

// TestInSync is the follower on node 2 of a group whose log grows by 100 entries between two looks, one each second.
func TestInSync(t *testing.T) {
	const replicate, probe, snapshot = "StateReplicate", "StateProbe", "StateSnapshot"
	// it reaches the end that the log had at the last look
	steady := func(at int) ident.Index { return ident.Index(100 * at) }
	slow := func(at int) ident.Index { return ident.Index(50 * at) } // it falls back more and more
	stuck := func(int) ident.Index { return 0 }
	for _, c := range []struct {
		name   string
		lagged bool // when the leadership began
		state  string
		match  func(at int) ident.Index
		away   []int // looks at which the node is out of reach
		want   []int // looks at which the follower is not in sync
	}{
		{"it keeps up", false, replicate, steady, nil, nil},
		{"it falls back: it has lacked entries for ten seconds", false, replicate, slow, nil, []int{11, 12, 13, 14}},
		{"it does not answer", false, probe, stuck, nil, []int{11, 12, 13, 14}},
		{"it receives a snapshot", false, snapshot, steady, nil, []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14}},
		{"its node was away: it returns when it has caught up", false, replicate, steady, []int{3, 4}, []int{3, 4}},
		{
			"it was away and falls back", false, replicate, slow,
			[]int{3},
			[]int{3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14},
		},
		{"it lagged under the leader before", true, replicate, steady, nil, []int{1}},
		{"it lagged and falls back", true, replicate, slow, nil, []int{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14}},
	} {
		s, now := newSyncState(), time.Now()
		s.begin(7, []ident.NodeID{2}, func(ident.NodeID) bool { return c.lagged }, now)
		var got []int
		for at := 1; at < 15; at++ {
			now = now.Add(time.Second)
			st := raftgroup.Status{
				Group:     7,
				LastIndex: ident.Index(100*at + 100),
				Followers: []raftgroup.Follower{{Replica: 12, Node: 2, State: c.state, Match: c.match(at)}},
			}
			s.look(&st, func(ident.NodeID) bool { return slices.Contains(c.away, at) }, now)
			if slices.Equal(s.lagging(now), []leaders.Voter{{RaftGroup: 7, Node: 2}}) {
				got = append(got, at)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: not in sync at %v, want %v", c.name, got, c.want)
		}
	}
}

// TestLostLeadership: the voters that lagged are repeated for a while, until the new leader's list is there.
func TestLostLeadership(t *testing.T) {
	s, now := newSyncState(), time.Now()
	st := raftgroup.Status{
		Group: 7, LastIndex: 100, Followers: []raftgroup.Follower{{Node: 2, Match: 100}, {Node: 3, Match: 100}},
	}
	s.look(&st, func(n ident.NodeID) bool { return n == 3 }, now)
	if got := s.lagging(now.Add(keepLost)); !slices.Equal(got, []leaders.Voter{{RaftGroup: 7, Node: 3}}) {
		t.Errorf("%v", got)
	}
	if got := s.lagging(now.Add(keepLost + 1)); len(got) != 0 || len(s.behind) != 0 {
		t.Errorf("later: %v, %d left", got, len(s.behind))
	}
}

// TestLateFollower: a follower that lacks a single entry is late after ten seconds, and only until it has the entry.
func TestLateFollower(t *testing.T) {
	s, now := newSyncState(), time.Now()
	f := raftgroup.Follower{Replica: 12, Node: 2, State: "StateReplicate", Match: 99}
	st := raftgroup.Status{Group: 7, LastIndex: 100, Followers: []raftgroup.Follower{f}}
	for seconds := range 12 {
		now = now.Add(time.Second)
		s.look(&st, func(ident.NodeID) bool { return false }, now)
		if late := s.isLate(7, f, now); late != (seconds >= 10) {
			t.Errorf("after %d s, late is %v", seconds, late)
		}
	}
	f.Match = 100
	if s.isLate(7, f, now) {
		t.Error("the follower has caught up, and is still late")
	}
}

// In an idle group, the leader's Match says nothing about a follower that has returned or is corrupt.
func TestIdleFollowerIsInSyncOnlyAsACopy(t *testing.T) {
	s, now := newSyncState(), time.Now()
	for i, c := range []struct {
		state               string
		away, corrupt, lags bool
	}{
		{state: "StateProbe", away: true, lags: true},
		{state: "StateProbe", lags: true},
		{state: "StateReplicate"},
		{state: "StateReplicate", corrupt: true, lags: true},
	} {
		f := raftgroup.Follower{Node: 2, Match: 100, State: c.state, Corrupt: c.corrupt}
		s.look(&raftgroup.Status{Group: 7, LastIndex: 100, Followers: []raftgroup.Follower{f}},
			func(ident.NodeID) bool { return c.away }, now)
		if got := s.lagging(now); len(got) > 0 != c.lags {
			t.Errorf("look %d: %v", i, got)
		}
	}
}
