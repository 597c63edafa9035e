package controller

import (
	"testing"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// TestNextLeader is a leader on node 2 of a group whose preferred order of nodes is 1, 2, 3.
func TestNextLeader(t *testing.T) {
	group := func(change func(r []metadata.Replica)) *metadata.Partition {
		p := &metadata.Partition{
			Kind:     ident.KindPartition,
			Replicas: []metadata.Replica{{ID: 11, Node: 1}, {ID: 12, Node: 2}, {ID: 13, Node: 3}},
		}
		if change != nil {
			change(p.Replicas)
		}
		return p
	}
	for _, c := range []struct {
		name   string
		change func(r []metadata.Replica)
		unfit  ident.ReplicaID
		stay   ident.ReplicaID // the better one, if this node may go on
		leave  ident.ReplicaID // if it must not
		gone   ident.NodeID
	}{
		{"the first leads", nil, 0, 11, 11, 0},
		{"the first cannot: the others are no better than this one", nil, 11, 0, 13, 0},
		{"this one is the first", func(r []metadata.Replica) { r[0], r[1] = r[1], r[0] }, 0, 0, 11, 0},
		{"the first has lost its disk", func(r []metadata.Replica) { r[0].Lost = true }, 0, 0, 13, 0},
		{"a joining replica does not count", func(r []metadata.Replica) { r[0].Joining = true }, 0, 0, 13, 0},
		{"the first is incomplete", func(r []metadata.Replica) { r[0].Incomplete = true }, 0, 0, 13, 0},
		{"the first is gone, and this one is the next", nil, 11, 0, 13, 1},
		{
			"the first is gone, and another one is the next", func(r []metadata.Replica) { r[1], r[2] = r[2], r[1] },
			11, 13, 13, 1,
		},
	} {
		p := group(c.change)
		canLead := func(id ident.ReplicaID) bool { return id != c.unfit }
		gone := func(n ident.NodeID) bool { return n == c.gone }
		if got := nextLeader(p, 2, false, gone, canLead); got != c.stay {
			t.Errorf("%s: replica %d, want %d", c.name, got, c.stay)
		}
		if got := nextLeader(p, 2, true, gone, canLead); got != c.leave {
			t.Errorf("%s, this node drains: replica %d, want %d", c.name, got, c.leave)
		}
		p.Move = &metadata.Move{Nodes: []ident.NodeID{4, 2, 3}}
		if got := nextLeader(p, 2, true, gone, canLead); got != 13 {
			t.Errorf("%s, this node drains and a move waits: replica %d, want the one that stays", c.name, got)
		}
		if got := nextLeader(p, 2, false, gone, canLead); got != c.stay {
			t.Errorf("%s, a move waits: replica %d, want %d", c.name, got, c.stay)
		}
		p.Move.Begun = true
		if got := nextLeader(p, 2, false, gone, canLead); got != 0 {
			t.Errorf("%s, the group moves: replica %d takes over", c.name, got)
		}
	}
}

func allFit(ident.NodeID) raftgroup.Fitness { return raftgroup.Fit }

// TestUnfit: a follower gets the leadership only if it can serve at once all that the present leader serves.
func TestUnfit(t *testing.T) {
	st := raftgroup.Status{Members: []raftgroup.Member{{Node: 1}, {Node: 2}, {Node: 3}}}
	good := raftgroup.Follower{Replica: 12, Node: 2, State: "StateReplicate", Alive: true}
	known := fitness{
		img:    &metadata.Image{},
		of:     allFit,
		mine:   setOf([]ident.NodeID{1, 2, 3}),
		theirs: map[ident.NodeID]nodeSet{2: setOf([]ident.NodeID{1, 2, 3})},
	}
	for want, change := range map[string]func(f *raftgroup.Follower, k *fitness){
		"":                           func(*raftgroup.Follower, *fitness) {},
		"node 2 is not connected":    func(f *raftgroup.Follower, _ *fitness) { f.Alive = false },
		"the disk of node 2 is full": func(f *raftgroup.Follower, _ *fitness) { f.Full = true },
		"node 2 does not reach node 3": func(_ *raftgroup.Follower, k *fitness) {
			k.theirs = map[ident.NodeID]nodeSet{2: setOf([]ident.NodeID{1, 2})}
		},
		"the replica on node 2 does not vote": func(f *raftgroup.Follower,
			_ *fitness,
		) {
			f.Learner = true
		},
		"node 2 does not serve clients yet": func(_ *raftgroup.Follower,
			k *fitness,
		) {
			k.theirs = nil
		},
		"the replica on node 2 is corrupt and waits to be replaced": func(f *raftgroup.Follower,
			_ *fitness,
		) {
			f.Halted = true
		},
		"the replica on node 2 waits for a file or for disk space": func(f *raftgroup.Follower,
			_ *fitness,
		) {
			f.Halted, f.Waits = true, true
		},
		"node 2 has not caught up: it lacks 1000 entries": func(f *raftgroup.Follower, _ *fitness) { f.Lag = 1000 },
		"node 2 has not caught up: it lacks 3 entries": func(f *raftgroup.Follower, _ *fitness) {
			f.State,
				f.Lag = "StateSnapshot", 3
		},
	} {
		f, k := good, known
		change(&f, &k)
		if got := k.unfit(st, f); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
	cut := known
	cut.mine, cut.theirs = setOf([]ident.NodeID{1, 2}), map[ident.NodeID]nodeSet{2: setOf([]ident.NodeID{1, 2})}
	if got := cut.unfit(st, good); got != "" {
		t.Errorf("neither reaches node 3: %s", got)
	}
}

// TestConnectedFor: a new connection begins at zero again.
func TestConnectedFor(t *testing.T) {
	a := newAbsence()
	a.set(2, true)
	a.from[2] = a.from[2].Add(-time.Minute)
	if d := a.connectedFor(2); d < time.Minute || a.since(2) != 0 {
		t.Errorf("connected for %v, away for %v", d, a.since(2))
	}
	a.set(2, false)
	if d := a.connectedFor(2); d != 0 {
		t.Errorf("not connected, for %v", d)
	}
	again := time.Now()
	a.set(2, true)
	if d := a.connectedFor(2); d > time.Since(again) {
		t.Errorf("after a new connection: %v", d)
	}
}

// FuzzElections decodes a peer's answer to methodElect.
func FuzzElections(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(`{"7":{"name":"election_not_needed","code":84}}`))
	f.Add([]byte(`{"7":null}`))
	f.Add([]byte(`{"-1":{}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		_ = codec.UnmarshalJSON(b, &elections{})
	})
}
