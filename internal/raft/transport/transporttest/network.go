// Package transporttest has a Network, the in-memory twin of transport.Transport for tests.
package transporttest

import (
	"container/heap"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/transport"
)

const (
	// retryRefused is the time after which two nodes try to connect again when one refused the other.
	retryRefused = 100 * time.Millisecond
	// reorderSpan is the longest random delay of frames that may be reordered and have no other delay.
	reorderSpan = time.Millisecond
	// laneBytes bounds the bytes on their way in one lane, as transport.Options.MaxQueueBytes does.
	laneBytes = 64 << 20
)

// Classes of lanes besides transport.Control and transport.Append.
const (
	calls   = transport.Append + 1 + iota // calls of a node to a peer
	events                                // calls to a node's Handler about a peer
	connect                               // attempts to connect a pair
)

// Network connects nodes in memory. To their Handlers its nodes behave as a Transport does.
// Frames can be lost, delayed and reordered, and pairs of nodes cut. The seed alone decides what
// happens to the n-th frame of a sender, receiver and class.
//
// It runs on goroutines and timers. In a testing/synctest bubble these use the bubble's clock.
type Network struct {
	seed uint64
	done chan struct{} // closed by Close
	wg   sync.WaitGroup

	mu     sync.Mutex
	closed bool
	nodes  map[ident.NodeID]*Node
	pairs  map[pairKey]*netPair
	// dropped has the directions that lose everything although the nodes are connected. Its keys have class 0.
	dropped            map[laneKey]bool
	loss               float64
	delayMin, delayMax time.Duration
	reorder            bool
	seq                uint64
}

type pairKey struct{ lo, hi ident.NodeID }

// netPair is the state of two nodes that can be connected.
type netPair struct {
	cut bool
	// session is nil while not connected.
	session *session
	lane    *lane // for attempts to connect
}

// session is one connection of a pair. Frames and calls on their way are lost when it ends.
type session struct {
	down chan struct{} // closed when the connection ends
	// infos has for each of the two nodes the transport.PeerInfo that the other node accepted.
	infos map[ident.NodeID]transport.PeerInfo
}

func (s *session) over() bool {
	select {
	case <-s.down:
		return true
	default:
		return false
	}
}

// laneKey names a lane: a direction and a class.
type laneKey struct {
	from, to ident.NodeID
	class    transport.Class
}

// lane is a queue of functions to call, each at its time. While it is not empty a goroutine (work) serves it.
type lane struct {
	rng     *rand.Rand
	items   items
	last    time.Time // the time of the latest item that must keep its order
	bytes   int       // bytes of frames in the lane
	running bool
	wake    chan struct{}
}

type item struct {
	at  time.Time
	seq uint64
	run func()
}

// items is a heap: earliest first, then as scheduled.
type items []item

func (h items) Len() int { return len(h) }
func (h items) Less(i, j int) bool {
	if !h[i].at.Equal(h[j].at) {
		return h[i].at.Before(h[j].at)
	}
	return h[i].seq < h[j].seq
}
func (h items) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push implements heap.Interface.
func (h *items) Push(x any) { *h = append(*h, x.(item)) }

// Pop implements heap.Interface.
func (h *items) Pop() any {
	old := *h
	x := old[len(old)-1]
	old[len(old)-1] = item{}
	*h = old[:len(old)-1]
	return x
}

// NewNetwork returns a network without nodes, loss or delay.
func NewNetwork(seed uint64) *Network {
	return &Network{
		seed:    seed,
		done:    make(chan struct{}),
		nodes:   make(map[ident.NodeID]*Node),
		pairs:   make(map[pairKey]*netPair),
		dropped: make(map[laneKey]bool),
	}
}

// Join adds a node and connects it with all others. An existing node with the same id is killed first.
func (n *Network) Join(node ident.NodeID, h transport.Handler) *Node {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leave(node, true)
	nd := &Node{
		n: n, id: node, handler: h, lanes: make(map[laneKey]*lane), refusals: make(map[ident.NodeID]transport.Refusal),
	}
	n.nodes[node] = nd
	n.connectAll()
	return nd
}

// Kill removes a node as SIGKILL would. The others see PeerDown. Its own Handler is not called any
// more, but calls that already run go on.
func (n *Network) Kill(node ident.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leave(node, true)
}

// leave removes a node. If silent, its Handler sees no PeerDown. Like all unexported methods that change
// the network it needs n.mu.
func (n *Network) leave(node ident.NodeID, silent bool) {
	nd := n.nodes[node]
	if nd == nil {
		return
	}
	nd.left, nd.silent = true, silent
	for _, other := range n.ids() {
		n.disconnect(node, other)
	}
	delete(n.nodes, node)
}

// Close removes all nodes and returns when no Handler is called any more.
func (n *Network) Close() {
	n.mu.Lock()
	if !n.closed {
		for _, id := range n.ids() {
			n.leave(id, false)
		}
		n.closed = true
		close(n.done)
	}
	n.mu.Unlock()
	n.wg.Wait()
}

// SetLoss makes the network lose frames with probability p. Calls are not lost.
func (n *Network) SetLoss(p float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = p
}

// SetDelay makes each frame, each request and each response take between lo and hi.
func (n *Network) SetDelay(lo, hi time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delayMin, n.delayMax = lo, max(lo, hi)
}

// SetReorder lets frames of one class overtake each other. The real transport never does that, so
// this is a harder test.
func (n *Network) SetReorder(on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.reorder = on
}

// Partition cuts a from b: both see PeerDown.
func (n *Network) Partition(a, b ident.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.pair(a, b).cut = true
	n.disconnect(a, b)
}

// Isolate cuts a from every other node.
func (n *Network) Isolate(a ident.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.ids() {
		if b != a {
			n.pair(a, b).cut = true
			n.disconnect(a, b)
		}
	}
}

// Drop makes the network lose everything from one node to another, or stops that. Neither node sees
// PeerDown: it is a cut in one direction that has not been detected. A call whose request or response
// takes this direction blocks until its context or the connection ends.
func (n *Network) Drop(from, to ident.NodeID, on bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dropped[laneKey{from: from, to: to}] = on
}

// HealAll undoes every Partition, Isolate and Drop.
func (n *Network) HealAll() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.dropped)
	for k := range n.pairs {
		n.pairs[k].cut = false
	}
	n.connectAll()
}

func (n *Network) heal(a, b ident.NodeID) {
	delete(n.dropped, laneKey{from: a, to: b})
	delete(n.dropped, laneKey{from: b, to: a})
	n.pair(a, b).cut = false
	n.connect(a, b)
}

func (n *Network) ids() []ident.NodeID {
	return slices.Sorted(maps.Keys(n.nodes))
}

func (n *Network) newLane(k laneKey) *lane {
	id := uint64(k.from)<<40 ^ uint64(k.to)<<8 ^ uint64(k.class)
	return &lane{rng: rand.New(rand.NewPCG(n.seed, id)), wake: make(chan struct{}, 1)}
}

func (n *Network) pair(a, b ident.NodeID) *netPair {
	k := pairKey{min(a, b), max(a, b)}
	p := n.pairs[k]
	if p == nil {
		p = &netPair{lane: n.newLane(laneKey{from: k.lo, to: k.hi, class: connect})}
		n.pairs[k] = p
	}
	return p
}

// schedule has run called after delay. Unless scattered, it is called after all that were scheduled in the lane before
// it.
func (n *Network) schedule(l *lane, delay time.Duration, scattered bool, run func()) {
	at := time.Now().Add(delay)
	if !scattered {
		if at.Before(l.last) {
			at = l.last
		}
		l.last = at
	}
	n.seq++
	heap.Push(&l.items, item{at: at, seq: n.seq, run: run})
	if !l.running {
		l.running = true
		n.wg.Add(1)
		go n.work(l)
		return
	}
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// work calls the lane's functions at their times until the lane is empty. After Close it does not wait for the times.
func (n *Network) work(l *lane) {
	defer n.wg.Done()
	for {
		n.mu.Lock()
		if len(l.items) == 0 {
			l.running = false
			n.mu.Unlock()
			return
		}
		wait := time.Until(l.items[0].at)
		if wait <= 0 || n.closed {
			next := heap.Pop(&l.items).(item)
			n.mu.Unlock()
			next.run()
			continue
		}
		n.mu.Unlock()
		timer := time.NewTimer(wait)
		select {
		case <-timer.C:
		case <-l.wake:
		case <-n.done:
		}
		timer.Stop()
	}
}

func (n *Network) connectAll() {
	ids := n.ids()
	for i, a := range ids {
		for _, b := range ids[i+1:] {
			n.connect(a, b)
		}
	}
}

func (n *Network) canConnect(p *netPair) bool { return p.session == nil && !p.cut && !n.closed }

// connect schedules an attempt to connect two nodes.
func (n *Network) connect(a, b ident.NodeID) {
	if p := n.pair(a, b); n.canConnect(p) {
		n.schedule(p.lane, 0, false, func() { n.attempt(a, b) })
	}
}

// attempt exchanges the Hellos of two nodes.
func (n *Network) attempt(a, b ident.NodeID) {
	n.mu.Lock()
	na, nb, p := n.nodes[a], n.nodes[b], n.pair(a, b)
	dropped := n.dropped[laneKey{from: a, to: b}] || n.dropped[laneKey{from: b, to: a}]
	possible := na != nil && nb != nil && n.canConnect(p) && !dropped
	n.mu.Unlock()
	if !possible {
		return
	}
	infoA, errB := accept(nb, na)
	infoB, errA := accept(na, nb)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[a] != na || n.nodes[b] != nb || !n.canConnect(p) {
		return
	}
	if errA != nil || errB != nil {
		n.refuse(na, b, errB)
		n.refuse(nb, a, errA)
		n.schedule(p.lane, retryRefused, true, func() { n.attempt(a, b) })
		return
	}
	p.session = &session{down: make(chan struct{}), infos: map[ident.NodeID]transport.PeerInfo{a: infoA, b: infoB}}
	delete(na.refusals, b)
	delete(nb.refusals, a)
	n.event(na, b, func(h transport.Handler) { h.PeerUp(infoB) })
	n.event(nb, a, func(h transport.Handler) { h.PeerUp(infoA) })
}

// accept has judge's Handler judge the Hello of other.
func accept(judge, other *Node) (transport.PeerInfo, error) {
	info, err := judge.handler.AcceptHello(other.handler.Hello())
	if err == nil && info.Node != other.id {
		err = fmt.Errorf("the hello is node %d's, the stream node %d's", info.Node, other.id)
	}
	return info, err
}

// refuse calls nd's Handler with the refusal err of node by, once for each distinct reason.
func (n *Network) refuse(nd *Node, by ident.NodeID, err error) {
	if err == nil {
		return
	}
	var reason transport.Refusal
	errors.As(err, &reason)
	reason.Text = err.Error()
	if nd.refusals[by] == reason {
		return
	}
	nd.refusals[by] = reason
	n.event(nd, by, func(h transport.Handler) { h.Refused(by, reason) })
}

// event schedules a call to a node's Handler about a peer.
func (n *Network) event(nd *Node, peer ident.NodeID, call func(transport.Handler)) {
	n.schedule(nd.lane(laneKey{nd.id, peer, events}), 0, false, func() {
		n.mu.Lock()
		silent := nd.silent
		n.mu.Unlock()
		if !silent {
			call(nd.handler)
		}
	})
}

func (n *Network) disconnect(a, b ident.NodeID) {
	p := n.pair(a, b)
	if p.session == nil {
		return
	}
	close(p.session.down)
	p.session = nil
	for _, d := range [2][2]ident.NodeID{{a, b}, {b, a}} {
		if nd := n.nodes[d[0]]; nd != nil {
			n.event(nd, d[1], func(h transport.Handler) { h.PeerDown(d[1]) })
		}
	}
}
