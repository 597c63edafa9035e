package metadata

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"chronik/internal/base/ident"
)

func nodes(ns ...int) []ident.NodeID {
	out := make([]ident.NodeID, len(ns))
	for i, n := range ns {
		out[i] = ident.NodeID(n)
	}
	return out
}

// placed returns a group whose replicas are on exactly these nodes.
func (m *meta) placed(name string, ns ...int) *Partition {
	m.t.Helper()
	res := m.must(&CreateTopics{Topics: []NewTopic{{
		Name: name, ID: topicID(int(m.index) + 1), Assignments: [][]ident.NodeID{nodes(ns...)},
	}}}).(*CreateTopicsResult)
	if res.Topics[0].Err != nil {
		m.t.Fatal(res.Topics[0].Err)
	}
	return m.img().Topic(name).Partitions[0]
}

// assign submits one assignment and returns its error.
func (m *meta) assign(g ident.RaftGroupID, ns ...int) *Error {
	m.t.Helper()
	return m.must(&AssignReplicas{RaftGroups: []NewAssignment{{
		RaftGroup: g,
		Nodes:     nodes(ns...),
	}}}).(*AssignReplicasResult).Errors[0]
}

// place submits an assignment that must be accepted.
func (m *meta) place(g ident.RaftGroupID, ns ...int) {
	m.t.Helper()
	if err := m.assign(g, ns...); err != nil {
		m.t.Fatal(err)
	}
}

// begin begins the group's move.
func (m *meta) begin(g ident.RaftGroupID) *Partition {
	m.t.Helper()
	m.must(&BeginMoves{RaftGroups: []ident.RaftGroupID{g}})
	return m.img().Partition(g)
}

// checkPlaced checks that a group is on exactly these nodes, in this order, and that nothing is left of its moves.
func (m *meta) checkPlaced(s *sim, ns ...int) {
	m.t.Helper()
	p := m.img().Partition(s.group)
	if !slices.Equal(p.ReplicaNodes(), nodes(ns...)) || len(p.Replicas) != len(ns) || p.Move != nil ||
		len(p.Removing) != 0 {
		m.t.Errorf("want nodes %v, got %+v", ns, p)
	}
	if !slices.Equal(sorted(ids(p.Replicas)), sorted(s.voters)) || len(s.learners) != 0 {
		m.t.Errorf("the metadata names %v, the group has voters %v and learners %v", ids(p.Replicas), s.voters,
			s.learners)
	}
}

func TestAssignRefusesWithTheReason(t *testing.T) {
	t.Parallel()
	m := cluster(t, 5)
	p := m.placed("a", 1, 2, 3)
	m.must(&DrainBroker{Node: 5, Draining: true})
	for name, tc := range map[string]struct {
		a    NewAssignment
		want *Error
	}{
		"unknown group":      {NewAssignment{RaftGroup: 999, Nodes: nodes(1)}, ErrUnknownRaftGroup},
		"the metadata group": {NewAssignment{RaftGroup: ident.MetaRaftGroup, Nodes: nodes(1)}, ErrInvalidRequest},
		"unknown node":       {NewAssignment{RaftGroup: p.RaftGroup, Nodes: nodes(1, 2, 9)}, ErrInvalidAssignment},
		"named twice":        {NewAssignment{RaftGroup: p.RaftGroup, Nodes: nodes(1, 2, 1)}, ErrInvalidAssignment},
		"a drained node":     {NewAssignment{RaftGroup: p.RaftGroup, Nodes: nodes(1, 2, 5)}, ErrInvalidAssignment},
		"an old plan": {
			NewAssignment{RaftGroup: p.RaftGroup, Generation: 7, Nodes: nodes(1, 2, 4)}, ErrStaleGeneration,
		},
		"nothing to cancel": {NewAssignment{RaftGroup: p.RaftGroup}, ErrNoMove},
	} {
		res := m.must(&AssignReplicas{RaftGroups: []NewAssignment{tc.a}}).(*AssignReplicasResult)
		if err := res.Errors[0]; err == nil || !errors.Is(err, tc.want) || err.Message == "" {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
	if m.img().Partition(p.RaftGroup) != p {
		t.Error("a refused assignment changed the group")
	}
}

func TestOrderChangesAtOnce(t *testing.T) {
	t.Parallel()
	m := cluster(t, 4)
	g := m.placed("a", 1, 2, 3).RaftGroup
	if err := m.assign(g, 4, 2, 3); err != nil {
		t.Fatal(err)
	}
	if p := m.img().Partition(g); p.Move == nil || p.Move.Begun || !slices.Equal(p.TargetNodes(), nodes(4, 2, 3)) ||
		!p.Settled() {
		t.Fatalf("%+v", p)
	}
	if err := m.assign(g, 3, 1, 2); err != nil { // this also drops the move that waits
		t.Fatal(err)
	}
	p := m.img().Partition(g)
	if p.Move != nil || !slices.Equal(p.ReplicaNodes(), nodes(3, 1, 2)) {
		t.Fatalf("%+v", p)
	}
	if err := m.assign(g, 3, 1, 2); err != nil || m.img().Partition(g) != p {
		t.Fatalf("the same assignment again: %v %+v", err, m.img().Partition(g))
	}
}

func TestMoves(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name     string
		from, to []int
		steps    string // all steps of the group's leaders
	}{
		{"one replica", []int{1, 2, 3}, []int{1, 2, 4}, "learner+1-0 voters+1-1 report+0-0 "},
		{"all replicas", []int{1, 2, 3}, []int{4, 5, 6}, "learner+3-0 voters+3-2 voters+0-1 report+0-0 "},
		{"more replicas", []int{1}, []int{2, 1, 3}, "learner+2-0 voters+2-0 report+0-0 "},
		{"fewer replicas", []int{1, 2, 3}, []int{3}, "voters+0-2 report+0-0 "},
		{"a single replica", []int{1}, []int{5}, "learner+1-0 voters+1-0 voters+0-1 report+0-0 "},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := cluster(t, 6)
			old := m.placed("a", tc.from...)
			s := newSim(old)
			s.moves = true
			if err := m.assign(old.RaftGroup, tc.to...); err != nil {
				t.Fatal(err)
			}
			m.begin(old.RaftGroup)
			s.settle(m, all)
			if s.taken != tc.steps {
				t.Errorf("steps %q, want %q", s.taken, tc.steps)
			}
			m.checkPlaced(s, tc.to...)
		})
	}
}

func TestCancelledMove(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		to    []int // the move
		steps int   // how many steps the group's leader takes before the cancellation
		next  []int // the assignment that cancels the move; none: only cancelled
		want  []int
	}{
		{"before it begins to catch up", []int{1, 4, 5}, 0, nil, []int{1, 2, 3}},
		{"while it catches up", []int{1, 4, 5}, 1, nil, []int{1, 2, 3}},
		{"too late", []int{1, 4, 5}, 2, nil, []int{1, 4, 5}},
		{"too late, and the leader must still leave", []int{4, 5, 6}, 2, nil, []int{4, 5, 6}},
		{"for another one", []int{1, 4, 5}, 1, []int{6, 1, 2}, []int{6, 1, 2}},
		{"too late for another one", []int{1, 4, 5}, 2, []int{6, 1, 2}, []int{6, 1, 2}},
		{"to return", []int{1, 4, 5}, 1, []int{3, 2, 1}, []int{3, 2, 1}},
		{"too late to return", []int{1, 4, 5}, 2, []int{3, 2, 1}, []int{3, 2, 1}},
		{"fewer replicas", []int{1}, 0, nil, []int{1, 2, 3}},
		{"fewer replicas, too late", []int{1}, 1, nil, []int{1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			m := cluster(t, 6)
			s := newSim(m.placed("a", 1, 2, 3))
			s.moves = true
			if err := m.assign(s.group, tc.to...); err != nil {
				t.Fatal(err)
			}
			m.begin(s.group)
			for range tc.steps {
				s.apply(t, Plan(m.img(), s.group, s.status(all))[0])
			}
			if err := m.assign(s.group, tc.next...); err != nil {
				t.Fatal(err)
			}
			if m.img().Partition(s.group).Settled() {
				t.Error("settled while the new replicas may be in the group")
			}
			s.settle(m, all)
			m.begin(s.group)
			s.settle(m, all)
			m.checkPlaced(s, tc.want...)
		})
	}
}

// A move that takes nodes from {1,2,3} to {1,4,5}, and what happens meanwhile.
func TestDuringAMove(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		do   func(m *meta, s *sim)
		want []int
	}{
		{"a new node loses its disk", func(m *meta, _ *sim) { m.must(registration(5, 55, 5)) }, []int{1, 4, 5}},
		{"an old node loses its disk", func(m *meta, _ *sim) { m.must(registration(2, 22, 2)) }, []int{1, 4, 5}},
		{"a node that stays loses its disk", func(m *meta, _ *sim) { m.must(registration(1, 11, 1)) }, []int{1, 4, 5}},
		{"an old node loses its disk, and the move is cancelled", func(m *meta, s *sim) {
			m.must(registration(2, 22, 2))
			m.place(s.group)
		}, []int{1, 2, 3}},
		{"only the order is new", func(m *meta, s *sim) { m.place(s.group, 5, 1, 4) }, []int{5, 1, 4}},
		{"a replica is quarantined", func(m *meta, s *sim) {
			m.must(&ReplaceReplica{RaftGroup: s.group, Replica: m.img().Partition(s.group).OnNode(4).ID})
		}, []int{1, 4, 5}},
	} {
		for _, steps := range []int{0, 1, 2} {
			t.Run(fmt.Sprintf("%s after %d steps", tc.name, steps), func(t *testing.T) {
				t.Parallel()
				m := cluster(t, 5)
				s := newSim(m.placed("a", 1, 2, 3))
				s.moves = true
				m.place(s.group, 1, 4, 5)
				m.begin(s.group)
				for range steps {
					s.apply(t, Plan(m.img(), s.group, s.status(all))[0])
				}
				tc.do(m, s)
				want := tc.want
				if steps == 2 && want[1] == 2 { // the cancellation came too late
					want = []int{1, 4, 5}
				}
				s.settle(m, func(id ident.ReplicaID) bool {
					r := m.img().Partition(s.group).Replica(id)
					return r != nil && r.DirectoryID == m.img().DirectoryIDOf(r.Node)
				})
				m.checkPlaced(s, want...)
			})
		}
	}
}

// TestMoveWaitsForAMajority: a change after which most voters are away would stop the group.
func TestMoveWaitsForAMajority(t *testing.T) {
	t.Parallel()
	m := cluster(t, 3)
	s := newSim(m.placed("a", 1, 2, 3))
	s.moves = true
	m.place(s.group, 1, 2)
	p := m.begin(s.group)
	away := p.OnNode(2).ID
	s.settle(m, func(id ident.ReplicaID) bool { return id != away })
	if len(s.voters) != 3 {
		t.Fatalf("voters %v, while %d is away", s.voters, away)
	}
	s.settle(m, all)
	m.checkPlaced(s, 1, 2)
}

// TestMovedTopicGrows: new partitions get as many replicas as the others shall have.
func TestMovedTopicGrows(t *testing.T) {
	t.Parallel()
	m := cluster(t, 3)
	m.place(m.placed("a", 1).RaftGroup, 1, 2, 3)
	m.must(&CreatePartitions{Topics: []MorePartitions{{Name: "a", Count: 2}}})
	if got := len(m.img().Topic("a").Partitions[1].Replicas); got != 3 {
		t.Errorf("%d replicas", got)
	}
}

func TestRemovedDataDirCannotReturn(t *testing.T) {
	t.Parallel()
	m := cluster(t, 4)
	g := m.placed("a", 1).RaftGroup
	remove := &RetireBroker{Node: 4, Forever: true}
	m.place(g, 4)
	if r := m.do(remove); !errors.Is(r.Err, ErrBrokerInUse) {
		t.Errorf("a node to which a partition is about to move: %v", r.Err)
	}
	m.place(g)
	m.must(remove)
	if r := m.do(registration(4, 4, 0)); !errors.Is(r.Err, ErrRemoved) {
		t.Errorf("the store returns: %v", r.Err)
	}
	if m.img().Removed(dirID(4)) != 0 {
		t.Error("removed before the metadata group has let it go")
	}
	newSim(m.img().Meta).settle(m, all)
	img, err := ReadImage(bytes.NewReader(encoded(t, m.img())))
	if err != nil {
		t.Fatal(err)
	}
	if img.Removed(dirID(4)) != 4 || img.Removed(dirID(1)) != 0 || !slices.Equal(img.RemovedNodes(), nodes(4)) {
		t.Errorf("removed: %v", img.RemovedNodes())
	}
	m.must(registration(4, 44, 0))
	if m.img().Broker(4) == nil || len(m.img().RemovedNodes()) != 0 || m.img().Removed(dirID(4)) != 4 {
		t.Error("with an empty data directory it joins again")
	}
}
