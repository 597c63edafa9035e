package leaders

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// leading is a leader with followers on the nodes 2 to 4. It notes the successors that it is given.
type leading struct {
	st raftgroup.Status
	to []ident.ReplicaID
}

func (l *leading) Status() raftgroup.Status              { return l.st }
func (l *leading) TransferLeadership(to ident.ReplicaID) { l.to = append(l.to, to) }

func newLeading() *leading {
	l := &leading{st: raftgroup.Status{Group: 7, Term: 5}}
	for node := ident.NodeID(2); node <= 4; node++ {
		l.st.Followers = append(l.st.Followers,
			raftgroup.Follower{Replica: ident.ReplicaID(10 * node), Node: node, Alive: true, State: "StateReplicate"})
	}
	return l
}

func TestSuccessorMustBeAbleToLead(t *testing.T) {
	for name, spoil := range map[string]func(f *raftgroup.Follower){
		"learner": func(f *raftgroup.Follower) { f.Learner = true },
		"away":    func(f *raftgroup.Follower) { f.Alive = false },
		"waits":   func(f *raftgroup.Follower) { f.Waits = true },
		"halted":  func(f *raftgroup.Follower) { f.Halted = true },
		"full":    func(f *raftgroup.Follower) { f.Full = true },
		"probed":  func(f *raftgroup.Follower) { f.State = "StateProbe" },
		"behind":  func(f *raftgroup.Follower) { f.Lag = metadata.CatchUpEntries + 1 },
	} {
		l, h := newLeading(), HandOvers{}
		spoil(&l.st.Followers[0])
		if h.Try(l, []ident.NodeID{2}) != nil || h.Try(l, []ident.NodeID{2, 4}) == nil {
			t.Errorf("%s: the results do not fit the attempts %v", name, l.to)
		}
		if !slices.Equal(l.to, []ident.ReplicaID{40}) {
			t.Errorf("%s: attempts %v, want only replica 40", name, l.to)
		}
	}
}

// TestHandOversBecomeRare: after an attempt that fails, the next follower has its turn, later and later. A new term
// begins at once with the best one.
func TestHandOversBecomeRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, h, nodes := newLeading(), HandOvers{}, []ident.NodeID{4, 2}
		var at []int
		for second := range 181 {
			if h.Try(l, nodes) != nil {
				at = append(at, second)
			}
			time.Sleep(time.Second)
		}
		if !slices.Equal(at, []int{0, 4, 12, 28, 60, 120, 180}) {
			t.Errorf("attempts at %v", at)
		}
		l.st.Term++
		h.Try(l, nodes)
		if !slices.Equal(l.to, []ident.ReplicaID{40, 20, 40, 20, 40, 20, 40, 40}) {
			t.Errorf("attempts with %v", l.to)
		}
	})
}

// TestSuccessors: the replicas decide the order, not the caller. Node 4 drains, and node 5 has no replica.
func TestSuccessors(t *testing.T) {
	cache := metadata.NewCache()
	sm := testkit.Must(metadata.Open(cache)(nil, "g1", nil, nil))
	index := ident.Index(0)
	apply := func(c metadata.Command) {
		index++
		res := testkit.Must(sm.Apply([]raftgroup.Entry{{
			Index: index, Term: 1,
			Data: testkit.Must(metadata.Encode(c)),
		}}))
		if err := res[0].(*metadata.Reply).Err; err != nil {
			t.Fatalf("%s: %v", c.Kind(), err)
		}
	}
	register := func(node ident.NodeID, dir byte) {
		apply(&metadata.RegisterBroker{
			Node: node, DirectoryID: ident.DirectoryID{dir}, Previous: cache.Image().DirectoryIDOf(node),
			KafkaHost: "h", KafkaPort: 9092, RaftAddr: "r",
		})
	}
	apply(&metadata.Genesis{
		ClusterID: "c", Coordinators: 1, Level: 1,
		Members: []metadata.GenesisMember{{Node: 1, DirectoryID: ident.DirectoryID{1}, Replica: 1}},
	})
	for node := byte(1); node <= 5; node++ {
		register(ident.NodeID(node), node)
	}
	apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: "t", ID: metadata.TopicID{1}, Assignments: [][]ident.NodeID{{3, 4, 1, 2}}},
	}})
	apply(&metadata.DrainBroker{Node: 4, Draining: true})
	g := cache.Image().Topic("t").Partitions[0].RaftGroup
	check := func(when string, g ident.RaftGroupID, nodes []ident.NodeID, want ...ident.NodeID) {
		t.Helper()
		if got := Successors(cache.Image(), g, nodes); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", when, got, want)
		}
	}
	all := []ident.NodeID{1, 2, 3, 4, 5}
	check("all nodes", g, all, 3, 1, 2)
	check("some nodes", g, []ident.NodeID{2, 1}, 1, 2)
	check("no nodes", g, nil)
	check("an unknown group", g+100, all)
	register(3, 33)
	if p := cache.Image().Partition(g); len(p.Replicas) != 5 {
		t.Fatalf("replicas after node 3 has lost its disk: %+v", p.Replicas)
	}
	check("an old and a new replica on one node", g, all, 3, 1, 2)
}

func TestVetoEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v Vetoes
		v.Add(2)
		time.Sleep(time.Second)
		if !v.Has(2, 2*time.Second) || v.Has(2, time.Second) || v.Has(3, time.Hour) {
			t.Error("a veto holds for one node, and only for its time")
		}
	})
}
