package controller

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

const (
	// reachAfter is the time a node must be out of reach before leaderships move to a node that reaches it.
	reachAfter = 2 * time.Second
	// reachEvery is the time between two checks, and the time that a peer has to answer.
	reachEvery = time.Second
	// reachFirst is the number of leaderships that move in the first round, and in each round of an overloaded node. It
	// doubles with each further round, up to reachMost. So a connection that is missing for a moment moves few.
	reachFirst, reachMost = 100, 800
	// maxReached bounds the nodes in an answer.
	maxReached = 1 << 10
)

// view reads this node's knowledge of the cluster. It changes nothing there.
type view struct {
	features *metadata.Features
	node     ident.NodeID
	metadata *metadata.Cache
	leaders  *leaders.Table
	groups   interface {
		Replicas() []*raftgroup.Replica
		ReplicaCount() int
		Replica(group ident.RaftGroupID) *raftgroup.Replica
		ReplicasOf(group ident.RaftGroupID) iter.Seq[*raftgroup.Replica]
		Silent(node ident.NodeID) bool
		Full(node ident.NodeID) bool
		Fitness(node ident.NodeID) raftgroup.Fitness
		Recovery() raftgroup.Recovery
	}
	connections interface {
		Connected(node ident.NodeID) bool
		Peers() []transport.PeerStatus
	}
	away *absence
	log  *slog.Logger
}

// nodeSet is a set of nodes.
type nodeSet map[ident.NodeID]bool

// watchReach transfers leaderships away from this node, in groups that have a member on a node that this node does not
// reach, if a follower's node reaches more of the members. Raft alone does not do that: the majority hears the leader
// and elects no other. The member would have no leader, and its node no metadata, until the network is repaired.
// Leadership does not go back and forth, because each new leader reaches more of the group than the one before. When
// the network is repaired, followPreferred returns it. A dead node changes nothing, because no node reaches it. If no
// node reaches all members, the one that reaches most of them leads.
func (l *leaderships) watchReach(ctx context.Context) {
	tried, most, dead := leaders.HandOvers{}, reachFirst, nodeSet{}
	for range task.Every(ctx, reachEvery) {
		theirs := l.askAboutAway(ctx, dead)
		if theirs == nil {
			clear(tried)
			most = reachFirst
			continue
		}
		if l.overloaded() {
			most = reachFirst
		}
		mine := setOf(l.Reached())
		var moved summary
		for _, r := range l.ledWithAway() {
			if moved.count < most && tried.Try(r, betterPlaced(r.Status(), mine, theirs)) != nil {
				moved.add(r.Group(), "")
			}
		}
		moved.write(l.log.Info, "handing over leaderships: followers reach nodes that this one does not")
		most = min(2*most, reachMost)
	}
}

// askAboutAway returns the nodes that each peer reaches. It returns nil if no peer reaches a node that has been out of
// reach here for reachAfter. So a dead node costs no look at the groups. It keeps dead up to date.
func (l *leaderships) askAboutAway(ctx context.Context, dead nodeSet) map[ident.NodeID]nodeSet {
	var away []ident.NodeID
	for _, p := range l.connections.Peers() {
		away = append(away, p.Node)
	}
	for _, m := range l.metadata.Image().MetaMembers() {
		away = append(away, m.Node)
	}
	away = slices.DeleteFunc(away, func(n ident.NodeID) bool { return l.away.since(n) < reachAfter })
	if len(away) == 0 {
		clear(dead)
		return nil
	}
	theirs := l.askPeers(ctx, methodReached)
	if !dead.discountRestarts(away, theirs) {
		return nil
	}
	return theirs
}

// discountRestarts takes the nodes out of theirs that no peer had reached in the last round. Such a node has just
// started, and connects with each node at another moment. The receiver has these nodes, and is renewed for the next
// round. The result says whether a peer reaches one of the other nodes that are away.
func (dead nodeSet) discountRestarts(away []ident.NodeID, theirs map[ident.NodeID]nodeSet) (othersReach bool) {
	wasDead := maps.Clone(dead)
	clear(dead)
	for _, node := range slices.Compact(slices.Sorted(slices.Values(away))) {
		reached := false
		for _, set := range theirs {
			reached = reached || set[node]
			set[node] = set[node] && !wasDead[node]
		}
		dead[node] = !reached
		othersReach = othersReach || (reached && !wasDead[node])
	}
	return othersReach
}

// ledWithAway lists the replicas that lead a group with a member whose node has been out of reach for reachAfter.
// Partitions without clients come last.
func (l *leaderships) ledWithAway() []*raftgroup.Replica {
	isAway := func(m raftgroup.Member) bool { return l.away.since(m.Node) >= reachAfter }
	var first, last []*raftgroup.Replica
	for _, r := range l.groups.Replicas() {
		switch {
		case !r.IsLeader() || !slices.ContainsFunc(r.Status().Members, isAway):
		case r.InDemand():
			first = append(first, r)
		default:
			last = append(last, r)
		}
	}
	return append(first, last...)
}

// Reached lists this node, first, and the nodes that it is connected with.
func (v *view) Reached() []ident.NodeID {
	nodes := []ident.NodeID{v.node}
	for _, p := range v.connections.Peers() {
		if p.Up {
			nodes = append(nodes, p.Node)
		}
	}
	return nodes
}

// Alive reports whether node answers. A node that is connected and silent is not alive: requests sent there would wait
// for their time limit.
func (v *view) Alive(node ident.NodeID) bool {
	return node == v.node || (v.connections.Connected(node) && !v.groups.Silent(node))
}

// skipped reports whether others shall lead the groups of a node, in the order of their replicas. That is so if it is
// not fit, or has been away for some time.
func (v *view) skipped(node ident.NodeID) bool {
	return v.groups.Fitness(node) != raftgroup.Fit || v.away.since(node) >= settleAfter
}

// firstOf returns the first of the nodes that is not skipped.
func (v *view) firstOf(nodes []ident.NodeID) ident.NodeID {
	for _, n := range nodes {
		if !v.skipped(n) {
			return n
		}
	}
	return 0
}

func setOf(nodes []ident.NodeID) nodeSet {
	set := make(nodeSet, len(nodes))
	for _, n := range nodes {
		set[n] = true
	}
	return set
}

// askPeers asks the connected peers which nodes they reach, by methodReached or methodServing. Peers that do not answer
// in time are left out, and so are old ones that do not know the method.
func (c *Controller) askPeers(
	ctx context.Context, method transport.Method[struct{}, []byte],
) map[ident.NodeID]nodeSet {
	ctx, cancel := context.WithTimeout(ctx, reachEvery)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	all := map[ident.NodeID]nodeSet{}
	for _, node := range c.Reached()[1:] {
		wg.Go(func() {
			b, err := method.Call(ctx, c.opt.Transport, node, struct{}{})
			if err != nil {
				return
			}
			nodes, err := decodeReached(b)
			if err != nil {
				c.log.Warn("peer answered wrongly", "peer", int32(node), "err", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[node] = setOf(nodes)
		})
	}
	wg.Wait()
	return all
}

// serveReached answers methodReached.
func (c *Controller) serveReached(context.Context, transport.PeerInfo, struct{}) ([]byte, error) {
	return encodeReached(c.Reached()), nil
}

// serveServing answers methodServing.
func (c *Controller) serveServing(context.Context, transport.PeerInfo, struct{}) ([]byte, error) {
	if !c.opt.Serving() {
		return nil, errNotServing
	}
	return encodeReached(c.Reached()), nil
}

// encodeReached encodes the answer to methodReached and methodServing: 4 bytes for each node, big-endian.
func encodeReached(nodes []ident.NodeID) []byte {
	var b []byte
	for _, node := range nodes {
		b = binary.BigEndian.AppendUint32(b, uint32(node))
	}
	return b
}

func decodeReached(b []byte) ([]ident.NodeID, error) {
	if len(b)%4 != 0 || len(b) > 4*maxReached {
		return nil, fmt.Errorf("%s: response of %d bytes", methodReached, len(b))
	}
	nodes := make([]ident.NodeID, 0, len(b)/4)
	for at := 0; at < len(b); at += 4 {
		node := ident.NodeID(binary.BigEndian.Uint32(b[at:]))
		if node <= 0 {
			return nil, fmt.Errorf("%s: node id %d at byte %d", methodReached, node, at)
		}
		nodes = append(nodes, node)
	}
	return nodes, nil
}

// betterPlaced returns the nodes that reach more of a Raft group's members than the leader's node does. The one that
// reaches most comes first.
func betterPlaced(st raftgroup.Status, mine nodeSet, theirs map[ident.NodeID]nodeSet) (nodes []ident.NodeID) {
	count := func(set nodeSet) (n int) {
		for _, m := range st.Members {
			if set[m.Node] {
				n++
			}
		}
		return n
	}
	for _, f := range st.Followers {
		if count(theirs[f.Node]) > count(mine) && !slices.Contains(nodes, f.Node) {
			nodes = append(nodes, f.Node)
		}
	}
	slices.SortStableFunc(nodes, func(a, b ident.NodeID) int { return count(theirs[b]) - count(theirs[a]) })
	return nodes
}

// PeerUp is called when node is connected.
func (v *view) PeerUp(node ident.NodeID) { v.away.set(node, true) }

// PeerDown is called when node is not connected any more.
func (v *view) PeerDown(node ident.NodeID) { v.away.set(node, false) }

// JustLost reports whether the connection to node ended within the time lately, and there is no new one.
func (v *view) JustLost(node ident.NodeID, lately time.Duration) bool {
	return node != v.node && !v.connections.Connected(node) && v.away.since(node) < lately
}

// absence records since when each peer is out of reach or connected.
type absence struct {
	mu    sync.Mutex
	from  map[ident.NodeID]time.Time // when the last connection began, or ended if the peer is not up
	up    nodeSet
	start time.Time
}

func newAbsence() *absence {
	return &absence{from: map[ident.NodeID]time.Time{}, up: nodeSet{}, start: time.Now()}
}

func (a *absence) set(node ident.NodeID, up bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.up[node], a.from[node] = up, time.Now()
}

// excuse shortens the absence of all peers that are out of reach.
func (a *absence) excuse(d time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	later := func(t time.Time) time.Time { return t.Add(min(d, time.Since(t))) }
	a.start = later(a.start)
	for node, from := range a.from {
		if !a.up[node] {
			a.from[node] = later(from)
		}
	}
}

// connectedFor returns for how long node has been connected, 0 if it is not.
func (a *absence) connectedFor(node ident.NodeID) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.up[node] {
		return 0
	}
	return time.Since(a.from[node])
}

// since returns for how long node has been out of reach, 0 if it is connected. For a peer that was never connected it
// is the time since the controller was made.
func (a *absence) since(node ident.NodeID) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.up[node] {
		return 0
	}
	if from, ok := a.from[node]; ok {
		return time.Since(from)
	}
	return time.Since(a.start)
}
