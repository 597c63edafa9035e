package availability

import (
	"maps"
	"slices"

	"chronik/internal/base/ident"
)

// Condition is how well a node or a voter takes part in Raft groups. A higher value is worse.
type Condition uint8

// The values of Condition.
const (
	Healthy Condition = iota
	// Slow: it stores entries, but a quorum that needs it makes producers wait.
	Slow
	// Behind: it runs, but is not known to be in sync. A quorum that needs it waits until it has caught up.
	Behind
	// Full: it votes and stores changes of membership, but no records.
	Full
	// Stalled: it runs, but its disk or network stands still.
	Stalled
	// Down: it does not run, or its data is lost.
	Down
)

// Node is a node of the cluster.
type Node struct {
	ID        ident.NodeID
	Zone      string
	Condition Condition
}

// Link is the connection between two nodes. It is broken if either direction is, because Raft needs both.
type Link struct{ low, high ident.NodeID }

// Between returns the link between two nodes, in any order.
func Between(a, b ident.NodeID) Link { return Link{min(a, b), max(a, b)} }

// Cluster is an immutable description of nodes and their links. A node that it lacks is Down.
type Cluster struct {
	nodes  map[ident.NodeID]Node
	broken map[Link]bool
}

// New returns a cluster in which all links but the broken ones work.
func New(nodes []Node, broken ...Link) Cluster {
	c := Cluster{nodes: make(map[ident.NodeID]Node, len(nodes)), broken: make(map[Link]bool, len(broken))}
	for _, n := range nodes {
		c.nodes[n.ID] = n
	}
	for _, l := range broken {
		c.broken[l] = true
	}
	return c
}

// Without returns the cluster after the loss of some nodes.
func (c Cluster) Without(lost ...ident.NodeID) Cluster {
	c.nodes = maps.Clone(c.nodes)
	for _, id := range lost {
		if n, known := c.nodes[id]; known {
			n.Condition = Down
			c.nodes[id] = n
		}
	}
	return c
}

// Condition returns the condition of a node.
func (c Cluster) Condition(node ident.NodeID) Condition {
	if n, known := c.nodes[node]; known {
		return n.Condition
	}
	return Down
}

// Broken reports whether the link between two nodes is broken.
func (c Cluster) Broken(a, b ident.NodeID) bool { return c.broken[Between(a, b)] }

// Isolated reports whether a node runs but reaches no other node, while two others reach each other. Of just two nodes,
// neither is the isolated one.
func (c Cluster) Isolated(node ident.NodeID) bool {
	if len(c.broken) == 0 || c.Condition(node) == Down {
		return false
	}
	return !c.hasPeer(node) && slices.ContainsFunc(c.running(), c.hasPeer)
}

func (c Cluster) hasPeer(node ident.NodeID) bool {
	return slices.ContainsFunc(c.running(), func(n ident.NodeID) bool { return n != node && !c.Broken(node, n) })
}

func (c Cluster) running() (ids []ident.NodeID) {
	for id, n := range c.nodes {
		if n.Condition != Down {
			ids = append(ids, id)
		}
	}
	return ids
}

// Zones returns the nodes of each zone in ascending order. Nodes without a zone are left out.
func (c Cluster) Zones() map[string][]ident.NodeID {
	zones := map[string][]ident.NodeID{}
	for _, id := range slices.Sorted(maps.Keys(c.nodes)) {
		if zone := c.nodes[id].Zone; zone != "" {
			zones[zone] = append(zones[zone], id)
		}
	}
	return zones
}
