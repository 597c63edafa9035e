package identity

import (
	"fmt"
	"maps"
	"slices"

	"chronik/internal/base/ident"
)

// Situation is the knowledge of a node that is no member yet.
type Situation struct {
	Node ident.NodeID
	// Peers are the configured nodes. This one is among them if it may found a cluster. Without peers, the node is
	// alone.
	Peers []ident.NodeID
	// Me is this node's own Hello.
	Me Hello
	// Live has the newest Hello of each node that is connected now. A node sends a new Hello when its state changes.
	Live map[ident.NodeID]Hello
	// Heard is Live with the newest Hellos of the nodes that are not connected, or only in one direction.
	Heard map[ident.NodeID]Hello
	// AwaitsInit is set while no operator has permitted this node to found a cluster.
	AwaitsInit bool
	// Early is set while the members of a former cluster of this node may not have dialed it yet.
	Early bool
	// Failed are members through which joining has failed, the latest last.
	Failed []ident.NodeID
}

// HeardMember returns a node that has said it is a member of a cluster other than except, or 0. Its cluster has this
// node's address, so this node must not found another.
func (s Situation) HeardMember(except string) ident.NodeID {
	for _, n := range sortedNodes(s.Heard) {
		if h := s.Heard[n]; h.State == Member && h.Cluster != except {
			return n
		}
	}
	return 0
}

// ActionKind is the next step of a node on its way into a cluster.
type ActionKind uint8

// Kinds of actions.
const (
	// ActWait: nothing can be done before something changes. Missing names the awaited nodes.
	ActWait ActionKind = iota
	// ActPropose: make a Genesis of the Live data directories, Prepare it here, then have every other founder Prepare
	// it. When all have, Commit it here and on the other founders. It may replace a Genesis of this data directory's
	// own that has become void: Unprepare that first.
	ActPropose
	// ActResume: the same with the Genesis this data directory is prepared with.
	ActResume
	// ActCommit: a member of this data directory's Genesis is connected, so this data directory becomes a member too.
	ActCommit
	// ActUnprepare: the Genesis this data directory agreed to can never be committed.
	ActUnprepare
	// ActJoin: ask node Via, a member, to be registered.
	ActJoin
)

// Action is the result of Decide.
type Action struct {
	Kind    ActionKind
	Via     ident.NodeID
	Missing []ident.NodeID
	// Why is the reason, for the operator.
	Why string
	// NeedsInit is set if the node waits for its cluster, or for the permission to found one.
	NeedsInit bool
}

// Decide returns the next step of a data directory that is no member (correctness rule 20).
//
// Only the lowest configured node proposes, and only with an operator's permission. It needs the Hello of every
// configured peer, none of them a member or prepared by another data directory, and all with the same list. It commits
// only the last Genesis that it made, and only when every founder's data directory has prepared that one. So while a
// data directory holds a Genesis, that Genesis may be committed somewhere, unless its proposer's data directory has
// made a newer one or is gone.
func Decide(s Situation) Action {
	decided := decideJoin
	if s.Me.State == Prepared {
		decided = decidePrepared
	}
	if act, ok := decided(s); ok {
		return act
	}
	if s.Me.JoinOnly || len(founders(s)) == 0 {
		return wait(others(s), "this data directory may only join: waiting for a member of the cluster (if no node is "+
			"one any more, see docs/operate/runbooks.md#a-majority-of-the-disks-is-lost)")
	}
	missing := absent(s, s.Peers)
	if s.AwaitsInit && s.HeardMember("") == 0 {
		return awaitInit(missing)
	}
	if len(missing) > 0 {
		return wait(missing, "this node is empty, and asks all configured peers for their cluster: waiting for nodes %v",
			missing)
	}
	if n := s.HeardMember(""); n != 0 {
		return wait([]ident.NodeID{n}, "node %d of cluster %s has connected, so this node founds none: waiting for a "+
			"member (if that cluster has ended, restart this node)", n, s.Heard[n].Cluster)
	}
	if s.Early {
		return wait(nil, "listening for members of a former cluster")
	}
	return decideFounding(s)
}

func wait(missing []ident.NodeID, why string, args ...any) Action {
	return Action{Kind: ActWait, Missing: missing, Why: fmt.Sprintf(why, args...)}
}

func awaitInit(missing []ident.NodeID) Action {
	act := wait(missing, "this node is empty, and has found no cluster")
	if len(missing) > 0 {
		act.Why += fmt.Sprintf(" (nodes %v are not connected)", missing)
	}
	act.NeedsInit = true
	return act
}

// decidePrepared decides for a data directory that holds a Genesis, by the Hellos of the connected founders. It returns
// false if this data directory is the proposer and must continue the founding.
func decidePrepared(s Situation) (Action, bool) {
	g := s.Me.Genesis
	for _, n := range sortedNodes(s.Live) {
		if h := s.Live[n]; h.State == Member && h.Cluster == g.ClusterID {
			return Action{Kind: ActCommit, Via: n, Why: fmt.Sprintf("node %d is a member of the cluster", n)}, true
		}
	}
	// A founder's data directory that is in another cluster never held g or gave it up correctly, and will not hold it
	// again.
	for _, n := range sortedNodes(s.Live) {
		if h := s.Live[n]; h.State == Member && g.Names(h.DirectoryID) {
			return Action{Kind: ActUnprepare, Why: fmt.Sprintf("founder node %d is in cluster %s", n, h.Cluster)}, true
		}
	}
	if g.Proposer == s.Me.DirectoryID {
		if n := s.HeardMember(g.ClusterID); n != 0 {
			return Action{Kind: ActUnprepare, Why: fmt.Sprintf("node %d is in cluster %s", n, s.Heard[n].Cluster)}, true
		}
		if slices.Index(founders(s), s.Node) != 0 {
			return Action{
				Kind: ActUnprepare,
				Why:  "proposing is no longer this node's: the list of peers has changed",
			}, true
		}
		return Action{}, false
	}
	// Has the proposer made a newer Genesis? Its Hellos after a restart are newer than g.
	proposer := g.Members[0].Node
	if h := s.Live[proposer]; h.DirectoryID == g.Proposer && h.Boot > g.boot() && !h.Genesis.Equal(g) {
		return Action{Kind: ActUnprepare, Why: fmt.Sprintf("node %d no longer proposes this", proposer)}, true
	}
	// Is the proposer's data directory gone? Then g is not committed if none of the other founders is a member.
	named := slices.Clone(s.Peers)
	for _, m := range g.Members {
		named = append(named, m.Node)
	}
	if missing := absent(s, named); len(missing) > 0 {
		return wait(missing, "agreed to found cluster %s: waiting for nodes %v", g.ClusterID, missing), true
	}
	if s.Live[proposer].DirectoryID != g.Proposer {
		return Action{Kind: ActUnprepare, Why: fmt.Sprintf("node %d, which proposed, has lost its data directory",
				proposer)},
			true
	}
	return wait([]ident.NodeID{proposer}, "agreed to found cluster %s: waiting for node %d to commit", g.ClusterID,
		proposer), true
}

// decideJoin decides for a data directory that holds no Genesis and sees a member. Configured peers come first. Among
// the members of that cluster, those through which joining failed come last, in the order of their failures.
func decideJoin(s Situation) (Action, bool) {
	nodes := slices.DeleteFunc(sortedNodes(s.Live), func(n ident.NodeID) bool {
		h := s.Live[n]
		return h.State != Member || (s.Me.Cluster != "" && s.Me.Cluster != h.Cluster)
	})
	if len(nodes) == 0 {
		return Action{}, false
	}
	slices.SortStableFunc(nodes, func(a, b ident.NodeID) int { return listed(s, b) - listed(s, a) })
	cluster := s.Live[nodes[0]].Cluster
	nodes = slices.DeleteFunc(nodes, func(n ident.NodeID) bool { return s.Live[n].Cluster != cluster })
	via := slices.MinFunc(nodes, func(a, b ident.NodeID) int {
		return slices.Index(s.Failed, a) - slices.Index(s.Failed, b)
	})
	return Action{Kind: ActJoin, Via: via, Why: fmt.Sprintf("joining cluster %s through node %d", cluster, via)}, true
}

func listed(s Situation, n ident.NodeID) int {
	if slices.Contains(s.Peers, n) {
		return 1
	}
	return 0
}

// decideFounding decides when every configured peer is connected and none is a member.
func decideFounding(s Situation) Action {
	nodes := founders(s)
	lowest := nodes[0]
	dirIDs := map[ident.DirectoryID]ident.NodeID{s.Me.DirectoryID: s.Node}
	for _, n := range others(s) {
		h := s.Live[n]
		twin, taken := dirIDs[h.DirectoryID]
		dirIDs[h.DirectoryID] = n
		switch {
		case h.PeersHash != s.Me.PeersHash:
			return wait([]ident.NodeID{n}, "node %d has another list of peers: correct the one or the other", n)
		case h.JoinOnly:
			return wait([]ident.NodeID{n}, "node %d was in a cluster before: waiting for a member of it", n)
		case taken:
			return wait([]ident.NodeID{n}, "nodes %d and %d have copies of one data directory: give one of them "+
				"a new node.data_dir", twin, n)
		}
	}
	if s.Node != lowest {
		return wait([]ident.NodeID{lowest}, "waiting for node %d to propose the cluster", lowest)
	}
	late := false
	for _, n := range others(s) {
		h := s.Live[n]
		if h.State != Prepared {
			continue
		}
		if h.Genesis.Proposer != s.Me.DirectoryID {
			return wait([]ident.NodeID{n}, "waiting for node %d to withdraw an older proposal", n)
		}
		late = late || (s.Me.State == Prepared && !h.Genesis.Equal(s.Me.Genesis) && h.Genesis.Round >= s.Me.Genesis.Round)
	}
	if s.Me.State != Prepared {
		return Action{Kind: ActPropose, Why: "proposing a cluster"}
	}
	if late {
		return Action{Kind: ActPropose, Why: "a founder has an older proposal that came late: proposing again"}
	}
	held := make([]ident.NodeID, 0, len(s.Me.Genesis.Members))
	for _, m := range s.Me.Genesis.Members {
		if dirIDs[m.DirectoryID] == m.Node {
			held = append(held, m.Node)
		}
	}
	if !slices.Equal(held, nodes) || len(s.Me.Genesis.Members) != len(nodes) {
		return Action{Kind: ActPropose, Why: "a founder's data directory is gone: proposing again"}
	}
	return Action{Kind: ActResume, Why: "proposing the cluster again"}
}

// absent returns the given nodes without a live Hello, except this node.
func absent(s Situation, nodes []ident.NodeID) []ident.NodeID {
	var out []ident.NodeID
	for _, n := range nodes {
		if _, ok := s.Live[n]; !ok && n != s.Node && !slices.Contains(out, n) {
			out = append(out, n)
		}
	}
	slices.Sort(out)
	return out
}

// others returns the configured peers without this node, in order.
func others(s Situation) []ident.NodeID {
	out := slices.DeleteFunc(slices.Clone(s.Peers), func(n ident.NodeID) bool { return n == s.Node })
	slices.Sort(out)
	return slices.Compact(out)
}

func founders(s Situation) []ident.NodeID { return FoundersAmong(s.Node, s.Peers) }

func sortedNodes(m map[ident.NodeID]Hello) []ident.NodeID { return slices.Sorted(maps.Keys(m)) }
