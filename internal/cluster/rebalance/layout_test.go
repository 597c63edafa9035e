package rebalance

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// layout describes a cluster: its nodes and the nodes of each partition.
type layout struct {
	racks  []string           // of the nodes 1, 2, ...
	dead   ident.NodeID       // 0: none
	drain  ident.NodeID       // 0: none
	topics [][][]ident.NodeID // for each topic the nodes of each partition
	size   map[ident.RaftGroupID]int64
	load   map[ident.RaftGroupID]int64
}

// state returns the layout as the planner gets it.
func (l layout) state(t testing.TB) State {
	t.Helper()
	m := newCluster(t, len(l.racks))
	for i, r := range l.racks {
		c := registration(i + 1)
		c.Rack = r
		m.must(c)
	}
	for i, parts := range l.topics {
		m.create(fmt.Sprint("t", i), parts...)
	}
	if l.drain != 0 {
		m.must(&metadata.DrainBroker{Node: l.drain, Draining: true})
	}
	return State{
		Image:   m.Image(),
		Cluster: healthy(m.Image()).Without(l.dead),
		Size:    func(g ident.RaftGroupID) int64 { return l.size[g] },
		Load:    func(g ident.RaftGroupID) int64 { return l.load[g] },
	}
}

// after returns the layout after the changes.
func (l layout) after(changes []Change) layout {
	topics := make([][][]ident.NodeID, len(l.topics))
	for i := range topics {
		topics[i] = slices.Clone(l.topics[i])
	}
	l.topics = topics
	for _, c := range changes {
		var topic int
		if _, err := fmt.Sscanf(c.Partition.Topic, "t%d", &topic); err != nil {
			panic(err)
		}
		l.topics[topic][c.Partition.Partition] = c.Nodes
	}
	return l
}

// counts returns how many replicas and how many preferred leaders each node has.
func (l layout) counts() (replicas, leaders []int) {
	replicas, leaders = make([]int, len(l.racks)), make([]int, len(l.racks))
	for _, parts := range l.topics {
		for _, nodes := range parts {
			leaders[nodes[0]-1]++
			for _, n := range nodes {
				replicas[n-1]++
			}
		}
	}
	return replicas, leaders
}

// unevenRacks is the sum of the squares of a partition's replicas in each rack.
func (l layout) unevenRacks(nodes []ident.NodeID) int {
	in := map[string]int{}
	for _, n := range nodes {
		in[l.racks[n-1]]++
	}
	return squares(in)
}

type drawing struct{ nodes, topics, partitions int }

// draw returns a random layout.
func (d drawing) draw(rt *rapid.T, racks ...string) layout {
	l := layout{size: map[ident.RaftGroupID]int64{}, load: map[ident.RaftGroupID]int64{}}
	nodes := rapid.IntRange(1, d.nodes).Draw(rt, "nodes")
	var ids []ident.NodeID
	for i := range nodes {
		l.racks = append(l.racks, rapid.SampledFrom(racks).Draw(rt, "rack"))
		ids = append(ids, ident.NodeID(i+1))
	}
	used := rapid.IntRange(1, nodes).Draw(rt, "used nodes") // the others have just joined
	for range rapid.IntRange(1, d.topics).Draw(rt, "topics") {
		rf := rapid.IntRange(1, used).Draw(rt, "replicas")
		parts := make([][]ident.NodeID, rapid.IntRange(1, d.partitions).Draw(rt, "partitions"))
		for j := range parts {
			parts[j] = rapid.Permutation(ids[:used]).Draw(rt, "on")[:rf]
		}
		l.topics = append(l.topics, parts)
	}
	for g := range ident.RaftGroupID(d.topics*d.partitions + 2) {
		l.size[g] = int64(rapid.SampledFrom([]int{0, 1, 1, 2, 5, 50}).Draw(rt, "GiB")) << 30
		l.load[g] = int64(rapid.SampledFrom([]int{0, 1, 1, 2, 5, 50}).Draw(rt, "MiB/s")) << 20
	}
	return l
}

// away draws which node is dead and which one drains.
func (l layout) away(rt *rapid.T) layout {
	l.dead = ident.NodeID(rapid.IntRange(0, len(l.racks)).Draw(rt, "dead"))
	l.drain = ident.NodeID(rapid.IntRange(0, len(l.racks)).Draw(rt, "draining"))
	return l
}
