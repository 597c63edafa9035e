package rebalance

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// cluster is a metadata group of one replica. Commands are applied at once.
type cluster struct {
	*metadata.Cache
	t  testing.TB
	sm raftgroup.StateMachine
}

// newCluster returns a cluster with nodes 1 to n.
func newCluster(t testing.TB, n int) *cluster {
	t.Helper()
	m := &cluster{Cache: metadata.NewCache(), t: t}
	sm, err := metadata.Open(m.Cache)(nil, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	m.sm = sm
	genesis := &metadata.Genesis{ClusterID: "c", Coordinators: 2, Level: 1}
	for i := 1; i <= n; i++ {
		genesis.Members = append(genesis.Members, metadata.GenesisMember{
			Node: ident.NodeID(i), DirectoryID: dirID(i), Replica: ident.ReplicaID(i),
			Learner: i > availability.MetaVoters(n),
		})
	}
	m.must(genesis)
	for i := 1; i <= n; i++ {
		m.must(registration(i))
	}
	return m
}

func dirID(n int) ident.DirectoryID { return ident.DirectoryID{byte(n), 1} }

func registration(node int) *metadata.RegisterBroker {
	return &metadata.RegisterBroker{
		Node: ident.NodeID(node), DirectoryID: dirID(node), KafkaHost: "h", KafkaPort: 9092, RaftAddr: "r",
	}
}

// must applies a command and returns its result.
func (m *cluster) must(c metadata.Command) any {
	m.t.Helper()
	b, err := metadata.Encode(c)
	if err != nil {
		m.t.Fatal(err)
	}
	res, err := m.sm.Apply([]raftgroup.Entry{{Index: m.Image().Index + 1, Term: 1, Data: b}})
	if err != nil {
		m.t.Fatal(err)
	}
	r := res[0].(*metadata.Reply)
	if r.Err != nil {
		m.t.Fatalf("%s: %v", c.Kind(), r.Err)
	}
	return r.Result
}

// create creates a topic with partitions on the given nodes.
func (m *cluster) create(name string, nodes ...[]ident.NodeID) {
	m.t.Helper()
	m.createTopic(metadata.NewTopic{Name: name, Assignments: nodes})
}

func (m *cluster) topic(name string, partitions int32, replication int16) {
	m.t.Helper()
	m.createTopic(metadata.NewTopic{Name: name, Partitions: partitions, ReplicationFactor: replication})
}

func (m *cluster) createTopic(n metadata.NewTopic) {
	m.t.Helper()
	binary.BigEndian.PutUint64(n.ID[:], uint64(m.Image().Index)) // never used before
	res := m.must(&metadata.CreateTopics{Topics: []metadata.NewTopic{n}}).(*metadata.CreateTopicsResult)
	if err := res.Topics[0].Err; err != nil {
		m.t.Fatal(err)
	}
}

func everyone(ident.NodeID) bool { return true }

func healthy(img *metadata.Image) availability.Cluster { return nodesOf(img, availability.Healthy) }

// nodesOf describes a cluster in which some nodes have a condition, and the others are healthy.
func nodesOf(img *metadata.Image, c availability.Condition, some ...ident.NodeID) availability.Cluster {
	return img.Cluster(func(n ident.NodeID) availability.Condition {
		if slices.Contains(some, n) {
			return c
		}
		return availability.Healthy
	})
}

// held counts the replicas on each node, without those of the metadata group.
func held(img *metadata.Image) map[ident.NodeID]int {
	out := map[ident.NodeID]int{}
	for _, b := range img.Brokers() {
		out[b.Node] = 0
	}
	for p := range img.RaftGroups() {
		if p.RaftGroup != ident.MetaRaftGroup {
			for _, r := range p.Replicas {
				out[r.Node]++
			}
		}
	}
	return out
}

// preferred counts the partitions of topics whose preferred leader is on each node.
func preferred(img *metadata.Image) map[ident.NodeID]int {
	out := map[ident.NodeID]int{}
	for _, b := range img.Brokers() {
		out[b.Node] = 0
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			out[p.Replicas[0].Node]++
		}
	}
	return out
}

func width(counts map[ident.NodeID]int) int {
	low, high := 1<<30, 0
	for _, n := range counts {
		low, high = min(low, n), max(high, n)
	}
	return high - low
}

// fewest returns how many replicas must move to make the counts even: the sum of the
// excess over the rounded-up mean or of the lack below the rounded-down mean; the larger one.
func fewest(counts map[ident.NodeID]int) int {
	sum := 0
	for _, n := range counts {
		sum += n
	}
	low := sum / len(counts)
	high := (sum + len(counts) - 1) / len(counts)
	above, below := 0, 0
	for _, n := range counts {
		above += max(0, n-high)
		below += max(0, low-n)
	}
	return max(above, below)
}

func squares(counts map[string]int) int {
	sum := 0
	for _, n := range counts {
		sum += n * n
	}
	return sum
}

// scatter creates topics with replicas on random nodes.
func scatter(rt *rapid.T, m *cluster, nodes int) {
	ids := make([]ident.NodeID, nodes)
	for i := range ids {
		ids[i] = ident.NodeID(i + 1)
	}
	for i := range rapid.IntRange(0, 4).Draw(rt, "topics") {
		rf := rapid.IntRange(1, nodes).Draw(rt, "rf")
		assign := make([][]ident.NodeID, rapid.IntRange(1, 12).Draw(rt, "partitions"))
		for j := range assign {
			assign[j] = rapid.Permutation(ids).Draw(rt, "nodes")[:rf]
		}
		m.create(fmt.Sprint("t", i), assign...)
	}
}
