package membership

import (
	"slices"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/raftgroup"
)

// releaseGate decides whether a replica may take part in its group (correctness rule 18): the nodes of a majority of
// its voters must have sent a Hello since the start, and none of them may have seen a newer state of this data
// directory.
type releaseGate struct {
	mu       sync.Mutex
	greeted  map[ident.NodeID]bool // this node, and peers whose Hello was accepted since the start
	restored bool                  // a peer has seen a newer state of this data directory
}

func newReleaseGate(self ident.NodeID) *releaseGate {
	return &releaseGate{greeted: map[ident.NodeID]bool{self: true}}
}

// greet records the accepted Hello of a peer.
func (g *releaseGate) greet(node ident.NodeID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.greeted[node] = true
}

// shut closes the gate permanently, because this data directory is a restored copy.
func (g *releaseGate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.restored = true
}

// allows reports whether a replica in a group with these members may take part.
func (g *releaseGate) allows(members []raftgroup.Member) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	voters := slices.DeleteFunc(slices.Clone(members), func(m raftgroup.Member) bool { return m.Learner })
	greeted := func(m raftgroup.Member) bool { return g.greeted[m.Node] }
	return !g.restored && (len(voters) == 0 || availability.MajorityOf(voters, greeted))
}

// allowsAny reports whether allows holds for all voters among this node and its peers. Of two voters, it leaves out
// the other one, whose messages follow its Hello.
func (g *releaseGate) allowsAny(peers []ident.NodeID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	silent := map[ident.NodeID]bool{}
	for _, node := range peers {
		if !g.greeted[node] {
			silent[node] = true
		}
	}
	return !g.restored && len(silent) <= 1
}

// mayStart asks the gate. Any node may have a voter of a replica that has lost its members with its checkpoint.
func (m *Member) mayStart(st raftgroup.Status) bool {
	if !st.MembersUnknown {
		return m.gate.allows(st.Members)
	}
	nodes := m.opt.Metadata.Image().Nodes()
	for _, p := range m.opt.Transport.Peers() {
		nodes = append(nodes, p.Node)
	}
	return m.gate.allowsAny(nodes)
}

// ReleaseAll releases every replica that the gate allows.
func (m *Member) ReleaseAll() {
	if m.opt.DataDir.State() != identity.Member {
		return
	}
	for _, r := range m.opt.Host.Replicas() {
		if r.Status().State != raftgroup.StateRunning {
			m.Release(r.Group())
		}
	}
}

// Release lets this node's replicas of the group take part in it, if the gate allows that. A node has two while one
// replaces the other.
func (m *Member) Release(group ident.RaftGroupID) {
	for r := range m.opt.Host.ReplicasOf(group) {
		if m.mayStart(r.Status()) {
			m.opt.Host.Start(r)
		} else {
			r.Replay() // its log may have newer voters than its checkpoint, whose nodes may be gone for good
		}
	}
}

// MembersChanged releases a replica that has applied a change of membership, if the gate allows that now.
func (m *Member) MembersChanged(group ident.RaftGroupID, members []raftgroup.Member) {
	for r := range m.opt.Host.ReplicasOf(group) {
		isHeld := r.Status().State == raftgroup.StateHeld
		if isHeld && m.opt.DataDir.State() == identity.Member && m.gate.allows(members) {
			m.opt.Host.Start(r)
		}
	}
}
