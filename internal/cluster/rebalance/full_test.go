package rebalance

import (
	"slices"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
)

// TestFullNode: a node with a full disk gives replicas to others and gets none. Moves to it wait until it has room.
func TestFullNode(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 3)
	m.topic("t", 30, 1)
	s := State{Image: m.Image(), Cluster: nodesOf(m.Image(), availability.Full, 3)}
	changes, blocked := s.Evacuate(1)
	if len(changes) != 10 || len(blocked) != 0 ||
		slices.ContainsFunc(changes, func(c Change) bool { return c.Nodes[0] != 2 }) {
		t.Errorf("%+v, blocked %+v: all should go to node 2", changes, blocked)
	}
	m.must(registration(4))
	s.Image, s.Cluster = m.Image(), nodesOf(m.Image(), availability.Full, 3)
	if changes = s.Even(); len(changes) == 0 ||
		slices.ContainsFunc(changes, func(c Change) bool { return c.Nodes[0] != 4 }) {
		t.Errorf("%+v: some should go to the new node 4", changes)
	}
	if !slices.ContainsFunc(changes, func(c Change) bool { return c.Partition.ReplicaNodes()[0] == 3 }) {
		t.Error("the full node keeps all its replicas")
	}
	m.store([]Change{{Partition: m.Image().Topic("t").Partitions[0], Nodes: []ident.NodeID{3, 2}}})
	s.Image = m.Image()
	if begin := s.MayBegin(5); len(begin) != 0 {
		t.Errorf("%v moves to the full node", begin)
	}
	s.Cluster = healthy(s.Image)
	if begin := s.MayBegin(5); len(begin) != 1 {
		t.Errorf("%v moves when there is room", begin)
	}
}

func TestFullNodeStaysPreferred(t *testing.T) {
	m := newCluster(t, 3)
	m.topic("t", 12, 3)
	m.store(State{Image: m.Image(), Cluster: healthy(m.Image())}.Leaders())
	s := State{Image: m.Image(), Cluster: nodesOf(m.Image(), availability.Full, 3)}
	if changes := append(s.Leaders(), s.Even()...); len(changes) > 0 {
		t.Errorf("new orders because of a full disk: %v", changes)
	}
}
