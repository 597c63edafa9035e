package controller

import (
	"slices"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/leaders"
	"chronik/internal/raft/raftgroup"
)

// leading is a leader that notes its successor.
type leading struct {
	st raftgroup.Status
	to ident.ReplicaID
}

func (l *leading) Status() raftgroup.Status              { return l.st }
func (l *leading) TransferLeadership(to ident.ReplicaID) { l.to = to }

// TestBetterPlaced is a leader on node 1 of voters on nodes 1, 2 and 3 and a learner on node 4.
func TestBetterPlaced(t *testing.T) {
	st := raftgroup.Status{
		Members: []raftgroup.Member{
			{Replica: 1, Node: 1}, {Replica: 2, Node: 2}, {Replica: 3, Node: 3}, {Replica: 4, Node: 4, Learner: true},
		},
		Followers: []raftgroup.Follower{
			{Replica: 2, Node: 2, State: "StateReplicate", Alive: true},
			{Replica: 3, Node: 3, State: "StateReplicate", Alive: true},
			{Replica: 4, Node: 4, State: "StateReplicate", Alive: true, Learner: true},
		},
	}
	reach := func(sets ...[]ident.NodeID) map[ident.NodeID]nodeSet {
		m := map[ident.NodeID]nodeSet{}
		for _, s := range sets {
			m[s[0]] = setOf(s)
		}
		return m
	}
	for _, c := range []struct {
		name   string
		mine   []ident.NodeID
		theirs map[ident.NodeID]nodeSet
		spoil  func(f []raftgroup.Follower)
		want   ident.ReplicaID
	}{
		{
			"a dead node is missed by all", []ident.NodeID{1, 2, 4}, reach([]ident.NodeID{2, 1, 4},
				[]ident.NodeID{4, 1, 2}), nil, 0,
		},
		{"one reaches more", []ident.NodeID{1, 2, 4}, reach([]ident.NodeID{2, 1, 3, 4}), nil, 2},
		{"another, not more", []ident.NodeID{1, 2, 4}, reach([]ident.NodeID{2, 1, 3}), nil, 0},
		{"it counts this group's nodes only", []ident.NodeID{1, 2, 4}, reach([]ident.NodeID{2, 1, 4, 5, 6}), nil, 0},
		{
			"a learner's node counts",
			[]ident.NodeID{1, 2, 3},
			reach([]ident.NodeID{2, 1, 3}, []ident.NodeID{3, 1, 2, 4}), nil, 3,
		},
		{
			"the one that reaches most",
			[]ident.NodeID{1, 2},
			reach([]ident.NodeID{2, 1, 3}, []ident.NodeID{3, 1, 2, 4}), nil, 3,
		},
		{"a learner cannot lead", []ident.NodeID{1, 4}, reach([]ident.NodeID{4, 1, 2, 3}), nil, 0},
		{
			"nor one that is not connected",
			[]ident.NodeID{1, 2, 4},
			reach([]ident.NodeID{2, 1, 3, 4}),
			func(f []raftgroup.Follower) { f[0].Alive = false }, 0,
		},
		{
			"nor one that is behind",
			[]ident.NodeID{1, 2, 4},
			reach([]ident.NodeID{2, 1, 3, 4}),
			func(f []raftgroup.Follower) { f[0].Lag = 1000 }, 0,
		},
		{
			"nor one that is probed",
			[]ident.NodeID{1, 2, 4},
			reach([]ident.NodeID{2, 1, 3, 4}),
			func(f []raftgroup.Follower) { f[0].State = "StateProbe" }, 0,
		},
		{
			"nor one that is halted",
			[]ident.NodeID{1, 2, 4},
			reach([]ident.NodeID{2, 1, 3, 4}),
			func(f []raftgroup.Follower) { f[0].Halted = true }, 0,
		},
	} {
		one := st
		one.Followers = slices.Clone(st.Followers)
		if c.spoil != nil {
			c.spoil(one.Followers)
		}
		r := &leading{st: one}
		leaders.HandOvers{}.Try(r, betterPlaced(one, setOf(c.mine), c.theirs))
		if got := r.to; got != c.want {
			t.Errorf("%s: replica %d, want %d", c.name, got, c.want)
		}
	}
}

// FuzzReached decodes a peer's list of the nodes that it reaches.
func FuzzReached(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte{0, 0, 0, 1, 0, 0, 0, 3})
	f.Add([]byte{0, 0, 0, 0})
	f.Add([]byte{1})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		nodes, err := decodeReached(b)
		if err == nil && (len(nodes) != len(b)/4 ||
			slices.ContainsFunc(nodes, func(n ident.NodeID) bool { return n <= 0 })) {
			t.Fatalf("%x: %v", b, nodes)
		}
	})
}

// TestRestartIsNoBrokenLink: node 3 is dead, and then connects with node 2 a moment before it connects with this one.
func TestRestartIsNoBrokenLink(t *testing.T) {
	dead := nodeSet{}
	for round, c := range []struct{ reached, moves bool }{{false, false}, {true, false}, {true, true}} {
		theirs := map[ident.NodeID]nodeSet{2: {2: true, 3: c.reached}}
		if got := dead.discountRestarts([]ident.NodeID{3, 3}, theirs); got != c.moves || theirs[2][3] != c.moves {
			t.Errorf("round %d: leaderships move: %v, want %v", round, got, c.moves)
		}
	}
	if !(nodeSet{}).discountRestarts([]ident.NodeID{3}, map[ident.NodeID]nodeSet{2: {3: true}}) {
		t.Error("a link that breaks must count in the first round")
	}
}
