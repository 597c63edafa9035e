// Package rebalance plans on which nodes the replicas of groups shall be. It contains pure functions of the metadata,
// of the nodes' conditions, and of sizes and loads: each call with the same arguments returns the same changes.
// Package availability decides whether a group has a quorum, and how well it is spread over the racks.
//
// A Change is data. The metadata stores it (metadata.AssignReplicas), and the controller carries it out step by step.
// So the plan survives each process, and other tools can make, see and cancel the same changes.
//
// A stored move counts as done: its nodes are the nodes of the group. Therefore a second plan is empty, and a new one
// may be made at any time. Only Evacuate, Replication and Repair plan again for a group that moves already.
//
// Preferred leaders are planned as if each living node could lead. The controller skips a node that is degraded, full
// or in maintenance, and the interim leaders share its groups. So no order changes for such a time.
//
// The nodes of new partitions are chosen elsewhere (metadata.Image.Place).
package rebalance

import (
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
)

// State is the state of the cluster from which the planner starts.
type State struct {
	Image *metadata.Image
	// Cluster has the conditions of the nodes: see metadata.Image.Cluster.
	Cluster availability.Cluster
	// Size is the number of bytes of one replica, 0 if it is unknown. It may be nil.
	Size func(ident.RaftGroupID) int64
	// Load is the number of bytes a second that clients write and read, 0 if it is unknown. It may be nil.
	Load func(ident.RaftGroupID) int64
	// Limit keeps the moves that nobody has asked for away from nodes with too many replicas. It may be nil.
	Limit metadata.Limit
	// HasLoss reports whether a loss of writes is noted for the group with this name. It may be nil.
	HasLoss func(group string) bool
}

// Alive reports whether a node answers. It may be full or stalled.
func (s State) Alive(n ident.NodeID) bool { return s.Cluster.Condition(n) != availability.Down }

// Takes reports whether a node can store a new replica now.
func (s State) Takes(n ident.NodeID) bool { return stores(s.Cluster.Condition(n)) }

func stores(c availability.Condition) bool { return c < availability.Full }

// Stalled lists the nodes that answer, but get no replicas because they have stalled.
func (s State) Stalled() (nodes []ident.NodeID) {
	for _, b := range s.Image.Brokers() {
		if s.Cluster.Condition(b.Node) == availability.Stalled {
			nodes = append(nodes, b.Node)
		}
	}
	return nodes
}

// hasQuorum reports whether a group can commit a change of its members. A full disk still stores that.
func (s State) hasQuorum(p *metadata.Partition) bool {
	var buf [8]availability.Voter
	return s.Cluster.HasQuorum(p.AppendVoters(buf[:0]), availability.Full)
}

// Change is a planned assignment of one group.
type Change struct {
	Partition *metadata.Partition
	// Nodes are the nodes of the replicas, the preferred leader first. Witness is that of a metadata.NewAssignment.
	Nodes   []ident.NodeID
	Witness *ident.NodeID
	// Bytes are to be transferred. It is 0 if only the order changes.
	Bytes int64
}

// Assignment returns the part of the command that stores the change. The metadata refuses it if the group has changed
// since it was planned.
func (c Change) Assignment(reason string) metadata.NewAssignment {
	return metadata.NewAssignment{
		RaftGroup: c.Partition.RaftGroup, Generation: c.Partition.Generation, Nodes: c.Nodes, Witness: c.Witness,
		Reason: reason,
	}
}

// New returns the nodes that get a replica of the group.
func (c Change) New() []ident.NodeID { return newNodes(c.Partition, c.Nodes) }

// Even returns the changes that spread the replicas and the preferred leaders evenly:
//
//   - Each group's replicas are in as many racks as possible.
//   - The nodes have the same number of replicas, or differ by one.
//   - No node has far more bytes than the others. Replicas change places for this only if it helps much.
//   - Of equally good moves, it chooses those that spread the topics best.
//   - The nodes have the same number of witnesses, or differ by one.
//   - The preferred leaders are as even as Relieve makes them for all nodes.
//   - After the death of any single node, no other leads a quarter more than the mean. Replicas change places for this
//     only if the order of voters does not suffice.
//
// Draining, full and stalled nodes receive no replicas. Nodes that are not alive neither give nor receive any. A
// difference stays if only moves could remove it that make the racks of a group less even. The replicas of groups that
// move already or have no quorum stay. For the metadata group, see MetaSwaps.
func (s State) Even() []Change {
	p := newPlan(s)
	for p.evenReplicas() || p.evenLeaders() || p.mixSeats() { // each can make room for one before it
	}
	p.seatWitnesses(func(g *group) bool { return g.spreads && g.witness != none && p.nodes[g.witness].alive })
	p.evenWitnesses()
	return p.changes()
}

// evenReplicas spreads the replicas of each group over the racks, and makes the replicas on the nodes even. It reports
// whether it moved any.
func (pl *plan) evenReplicas() bool {
	moved := false
	for pl.spreadRacks() || pl.evenNumbers() || pl.evenBytes() {
		moved = true
	}
	return moved
}

// Leaders returns new orders of voters that make the numbers of the preferred leaders even, and of those that follow
// them after the death of a node. It returns nil if they are even enough. A node that is not alive keeps its preferred
// leaderships and gets none; a draining one loses them.
func (s State) Leaders() []Change {
	changes, _ := s.Relieve(func(ident.NodeID) bool { return false })
	return changes
}

// clearGain is the gain that makes a Relief, in percent of the mean load. Each move makes clients repeat requests.
const clearGain = 10

// Relief is the gain of a plan for a node that leads too much load. All loads are bytes a second.
type Relief struct {
	Node       ident.NodeID
	Load, Mean int64 // of this node before the plan, and of all nodes
	After      int64 // the highest load after the plan, of this node and of those that get more
}

// Relieve is Leaders, but the chosen nodes also pass on leaderships if they lead far more load than the mean. It lists
// those of them for which the gain is clear.
func (s State) Relieve(chosen func(ident.NodeID) bool) (changes []Change, reliefs []Relief) {
	p := newPlan(s)
	for i := range p.nodes {
		p.nodes[i].keepsLoad = !chosen(p.nodes[i].id)
	}
	before := slices.Clone(p.nodes)
	p.evenLeaders()
	mean, _ := p.mean(func(n *node) int64 { return n.load })
	raised := int64(0)
	for i, n := range p.nodes {
		if n.load > before[i].load {
			raised = max(raised, n.load)
		}
	}
	for i, n := range p.nodes {
		r := Relief{Node: n.id, Load: before[i].load, Mean: mean, After: max(n.load, raised)}
		if !n.keepsLoad && r.Load-r.After > mean/100*clearGain {
			reliefs = append(reliefs, r)
		}
	}
	return p.changes(), reliefs
}

// changes returns the groups whose nodes or order differ from before.
func (pl *plan) changes() []Change {
	var out []Change
	for i := range pl.groups {
		g := &pl.groups[i]
		if slices.Equal(g.seats, g.was) && g.witness == g.wasWitness {
			continue
		}
		c := Change{Partition: g.p, Nodes: make([]ident.NodeID, len(g.seats)), Witness: pl.witnessOf(g)}
		for k, n := range g.seats {
			c.Nodes[k] = pl.nodes[n].id
		}
		c.Bytes = g.size * int64(len(c.New()))
		out = append(out, c)
	}
	return out
}

// newNodes returns those of the nodes on which the group has no replica that votes.
func newNodes(p *metadata.Partition, nodes []ident.NodeID) []ident.NodeID {
	present := p.ReplicaNodes()
	return slices.DeleteFunc(slices.Clone(nodes), func(n ident.NodeID) bool { return slices.Contains(present, n) })
}
