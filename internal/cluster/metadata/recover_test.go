package metadata

import (
	"bytes"
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
)

const newStore = 90 // the survivor's number after a recovery; others register with 91 and up

// recovered makes a new cluster from m's Image and one node.
func recovered(m *meta, node int, r Recovery) *meta {
	m.t.Helper()
	r.ClusterID = cmp.Or(r.ClusterID, "new")
	r.Index = m.index + 1
	r.Node = ident.NodeID(node)
	r.DirectoryID = dirID(newStore)
	var b bytes.Buffer
	if _, err := m.img().Recovered(r).WriteTo(&b); err != nil {
		m.t.Fatal(err)
	}
	n := newMeta(m.t)
	if err := n.sm.Install("g2", b.Bytes()); err != nil {
		m.t.Fatal(err)
	}
	n.index = r.Index
	return n
}

// sims are the Raft configurations of the recovered groups: one voter each.
func sims(img *Image) map[ident.RaftGroupID]*sim {
	out := map[ident.RaftGroupID]*sim{}
	for p := range img.RaftGroups() {
		own := p.Replicas[slices.IndexFunc(p.Replicas, func(r Replica) bool { return !r.Lost })]
		out[p.RaftGroup] = &sim{group: p.RaftGroup, voters: rids{own.ID}, generation: p.Generation - 1, grows: true}
	}
	return out
}

func settleAll(m *meta, groups map[ident.RaftGroupID]*sim) {
	for range 3 { // one group's report may cause a step of the metadata group
		for _, s := range groups {
			s.settle(m, all)
		}
	}
}

// TestRecovered: only the remaining node's fresh replicas exist. Those of other nodes are
// lost until their node registers with another data directory, and are then replaced.
func TestRecovered(t *testing.T) {
	m := cluster(t, 4)
	three, elsewhere := m.topic("three", 2, 3), m.topic("elsewhere", 6, 2)
	m.must(&CreateCoordinators{ReplicationFactor: 3})
	ms := "1000"
	m.must(&AlterConfigs{
		Resources: []AlterResource{
			{Type: ResourceTopic, Name: "three", Ops: []ConfigAlterOp{{Name: "retention.ms", Op: OpSet, Value: &ms}}},
		},
	})
	old := m.img()
	n := recovered(m, 1, Recovery{
		NextReplica: 500,
		Generations: map[ident.RaftGroupID]uint64{three.Partitions[0].RaftGroup: 77},
	})
	img := n.img()
	if img.ClusterID != "new" || img.Broker(1).DirectoryID != dirID(newStore) ||
		img.Broker(2).DirectoryID != dirID(2) ||
		img.NextProducerID < old.NextProducerID+producerIDGap {
		t.Fatalf("%+v", img)
	}
	if len(img.Meta.Replicas) != 1 || !img.Meta.Replicas[0].Voter() ||
		img.Partition(three.Partitions[0].RaftGroup).Generation != 78 {
		t.Fatalf("%+v", img.Meta)
	}
	if img.TopicByID(three.ID) == nil || img.Topic("three").Configs["retention.ms"] != "1000" ||
		img.Topic("elsewhere").ID != elsewhere.ID {
		t.Fatal("topics changed")
	}
	for p := range img.RaftGroups() {
		before := old.Partition(p.RaftGroup)
		own := p.OnNode(1)
		fresh := own != nil && own.ID >= 500 && own.CreatedAt == n.index
		if !fresh || own.Lost || p.Founder(own.ID) {
			t.Fatalf("%s: %+v", p.Name(), p)
		}
		if p.RaftGroup != ident.MetaRaftGroup && len(p.Replicas) != len(before.Replicas) {
			t.Fatalf("%s: %d seats, there were %d", p.Name(), len(p.Replicas), len(before.Replicas))
		}
		for _, r := range p.Replicas {
			if r.ID != own.ID && (!r.Lost || r.Node == 1) {
				t.Fatalf("%s: %+v", p.Name(), r)
			}
		}
		if before.OnNode(1) != nil && p.RaftGroup != ident.MetaRaftGroup &&
			!slices.Equal(p.ReplicaNodes(), before.ReplicaNodes()) {
			t.Fatalf("%s: nodes %v were %v", p.Name(), p.ReplicaNodes(), before.ReplicaNodes())
		}
	}
	// The remaining node finds all of its replicas and creates or loses none.
	var locals []Local
	for p, r := range img.ReplicasOn(1, dirID(newStore)) {
		locals = append(locals, Local{Replica: r.ID, RaftGroup: p.RaftGroup, CreatedAt: r.CreatedAt})
	}
	if plan := CreateLocal(img, 1, dirID(newStore), slices.Values(locals),
		n.index); len(plan.Create)+len(plan.Lost)+len(plan.Retired) > 0 {
		t.Fatalf("%+v", plan)
	}
	if res := n.must(registration(1, newStore, newStore)).(*RegisterResult); res.Lost != 0 || res.Founder {
		t.Fatalf("%+v", res)
	}
	groups := sims(img)
	settleAll(n, groups)
	for node := 2; node <= 4; node++ {
		res := n.must(registration(node, newStore+node, node)).(*RegisterResult)
		if res.ClusterID != "new" || res.MetaReplica < 500 || res.Founder {
			t.Fatalf("%+v", res)
		}
		settleAll(n, groups)
	}
	checkFull(t, n.img(), groups)
	got := metaRoles(n.img())
	if len(groups[ident.MetaRaftGroup].voters) != 3 {
		t.Fatalf("metadata group %s, raft %v", got, groups[ident.MetaRaftGroup].voters)
	}
}

// checkFull checks that each group has exactly the replicas that its Raft configuration has as voters.
func checkFull(t fataler, img *Image, groups map[ident.RaftGroupID]*sim) {
	for p := range img.RaftGroups() {
		if p.RaftGroup == ident.MetaRaftGroup {
			continue
		}
		got := sorted(groups[p.RaftGroup].voters)
		if want := sorted(ids(p.Replicas)); !slices.Equal(got, want) || len(groups[p.RaftGroup].learners) > 0 ||
			len(p.Removing) > 0 {
			t.Fatalf("%s: raft has %v and learners %v, the image %+v", p.Name(), got, groups[p.RaftGroup].learners, p)
		}
		for _, r := range p.Replicas {
			if r.Lost || r.Joining {
				t.Fatalf("%s: %+v is left", p.Name(), r)
			}
		}
	}
}

// TestRecoveredModel: every seat is filled in the end, for all changes that were under way in
// the old cluster, and for any order and number of returns of the other nodes with empty disks.
func TestRecoveredModel(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		m := cluster(t, rapid.IntRange(2, 5).Draw(rt, "nodes"))
		nodes := len(m.img().Brokers())
		dirs := map[int]int{}
		for i := 1; i <= nodes; i++ {
			dirs[i] = i
		}
		m.topic("a", 3, int16(rapid.IntRange(1, min(3, nodes)).Draw(rt, "replication")))
		m.must(&CreateCoordinators{ReplicationFactor: 3})
		next := 10
		wipe := func(m *meta, label string) {
			node := rapid.IntRange(1, nodes).Draw(rt, label)
			m.must(registration(node, next, dirs[node]))
			dirs[node] = next
			next++
		}
		for range rapid.IntRange(0, 4).Draw(rt, "wiped before") {
			wipe(m, "wiped")
		}
		for range rapid.IntRange(0, 3).Draw(rt, "moves") {
			p := m.img().Topic("a").Partitions[rapid.IntRange(0, 2).Draw(rt, "moved")]
			m.do(&ReplaceReplica{
				RaftGroup: p.RaftGroup,
				Replica:   p.Replicas[0].ID,
				Node:      ident.NodeID(rapid.IntRange(1, nodes).Draw(rt, "to")),
				Move:      true,
			})
		}
		for range rapid.IntRange(0, 3).Draw(rt, "assignments") {
			p := m.img().Topic("a").Partitions[rapid.IntRange(0, 2).Draw(rt, "assigned")]
			_ = m.assign(p.RaftGroup,
				rapid.SliceOfNDistinct(rapid.IntRange(1, nodes), 0, 3, rapid.ID[int]).Draw(rt, "nodes")...)
			if rapid.Bool().Draw(rt, "begun") {
				m.begin(p.RaftGroup)
			}
		}
		survivor := rapid.IntRange(1, nodes).Draw(rt, "survivor")
		n := recovered(m, survivor, Recovery{})
		dirs[survivor] = newStore
		next = newStore + 1
		groups := sims(n.img())
		for range rapid.IntRange(0, 8).Draw(rt, "events") {
			if node := rapid.IntRange(1, nodes).Draw(rt, "back"); node != survivor &&
				dispensable(n.img(), groups, ident.NodeID(node)) {
				n.must(registration(node, next, dirs[node]))
				dirs[node] = next
				next++
			}
			if rapid.Bool().Draw(rt, "time passes") {
				settleLive(n, groups)
			}
		}
		for node := 1; node <= nodes; node++ {
			if node != survivor && dirs[node] < newStore {
				n.must(registration(node, next, dirs[node]))
				dirs[node] = next
				next++
			}
		}
		settleLive(n, groups)
		checkFull(rt, n.img(), groups)
	})
}

// dispensable reports whether every group keeps a majority without node's data directory.
func dispensable(img *Image, groups map[ident.RaftGroupID]*sim, node ident.NodeID) bool {
	for _, s := range groups {
		left := 0
		for _, id := range s.voters {
			if r := img.Partition(s.group).Replica(id); r != nil && r.Node != node &&
				r.DirectoryID == img.Broker(r.Node).DirectoryID {
				left++
			}
		}
		if left < len(s.voters)/2+1 {
			return false
		}
	}
	return true
}

// settleLive is settleAll, but only replicas on their node's current data directory answer.
func settleLive(m *meta, groups map[ident.RaftGroupID]*sim) {
	for range 3 {
		for _, s := range groups {
			s.settle(m, func(id ident.ReplicaID) bool {
				r := m.img().Partition(s.group).Replica(id)
				return r != nil && r.DirectoryID == m.img().Broker(r.Node).DirectoryID
			})
		}
	}
}
