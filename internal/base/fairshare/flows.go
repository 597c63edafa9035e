package fairshare

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"time"
)

// Flow is the sender of a request. Its fields are the levels at which shares are divided, from the top. So many
// connections of one application get no more than one connection of another.
type Flow struct {
	User string
	// ClientID should be the same for all instances of an application.
	ClientID string
	// Topic is a hash of the topic that a request names first, or 0.
	Topic      uint64
	Connection uint64
}

func (f *Flow) path() [4]key {
	return [4]key{{name: f.User}, {name: f.ClientID}, {number: f.Topic}, {number: f.Connection}}
}

const (
	// memory is the time constant with which use is forgotten.
	memory = time.Second
	// smallShare is the part of its siblings' typical use below which a flow is small.
	smallShare = 0.5
	// lightShare is the part of a parent's use that the light writes of its children may have together.
	lightShare = 0.25
	// sweepEvery is the time between two removals of idle flows.
	sweepEvery = 10 * time.Second
	// forgottenUse is the use below which a flow is idle. The cheapest request counts for about 15 s.
	forgottenUse = 0.01
	// maxNodes is the size of a tree, about 15 MB, from which the new flows of a parent share one node.
	maxNodes = 1 << 16
)

type key struct {
	name   string
	number uint64
}

// overflow is the key of the flows for which a tree has no room.
var overflow = key{name: "*", number: math.MaxUint64}

// node is a flow, or a group of flows.
type node struct {
	parent   *node
	children map[key]*node

	// use is the recent cost of the node, times tree.scale. squares is the sum of the squares of its children's use.
	use, squares float64
	// lightUse is the part of use with which its children were light.
	lightUse float64
	// inFlight is the cost of its writes in the window, a whole number. active counts its children that have any.
	inFlight, lightInFlight float64
	active                  int

	// busy has the children with waiting turns, and at is the node's place in that heap of its parent, or -1.
	busy byUse
	at   int
	// turns wait at a leaf, oldest first.
	turns []*waiter
}

// tree has the recent use of flows. Old use does not shrink. Instead, new use counts ever more, so that time passes
// without a change to any node.
type tree struct {
	root  node
	nodes int
	// scale is the factor for use at this moment. It was 1 at swept.
	scale float64
	swept time.Time
}

func newTree(now time.Time) *tree { return &tree{root: node{at: -1}, scale: 1, swept: now} }

// child returns a child of n, and creates it if necessary.
func (t *tree) child(n *node, k key) *node {
	c := n.children[k]
	if c == nil && t.nodes >= maxNodes {
		k = overflow
		c = n.children[k]
	}
	if c != nil {
		return c
	}

	if n.children == nil {
		n.children = map[key]*node{}
	}
	c = &node{parent: n, at: -1}
	n.children[k] = c
	t.nodes++
	return c
}

// leaf returns the node of a flow below n.
func (t *tree) leaf(n *node, f *Flow) *node {
	for _, k := range f.path() {
		n = t.child(n, k)
	}
	return n
}

// charge adds a cost to a leaf and to all nodes above it.
func (t *tree) charge(leaf *node, cost float64) {
	cost *= t.scale
	for n := leaf; n != nil; n = n.parent {
		before := n.use
		n.use += cost
		if n.parent == nil {
			return
		}
		n.parent.squares += cost * (before + n.use)
		if n.at >= 0 {
			heap.Fix(&n.parent.busy, n.at)
		}
	}
}

// path returns the nodes of a leaf's Flow, from the top.
func (n *node) path() [4]*node {
	return [4]*node{n.parent.parent.parent, n.parent.parent, n.parent, n}
}

// addInFlight adds a cost, which may be negative, to a leaf and to all nodes above it.
func (n *node) addInFlight(cost float64, light bool) {
	for ; n.parent != nil; n = n.parent {
		if n.inFlight == 0 {
			n.parent.active++
		}
		n.inFlight += cost
		if light {
			n.lightInFlight += cost
		}
		if n.inFlight == 0 {
			n.parent.active--
		}
		if n.at >= 0 {
			heap.Fix(&n.parent.busy, n.at)
		}
	}
}

// chargeLight reports whether a write is light, after charge has counted it.
//
// At some level, its flow must be small beside the sibling to which a typical unit of cost belongs. Unlike the mean,
// that does not fall with the number of idle siblings. The small children of a parent share a budget. Each leaves as
// much of it as it uses itself, so the smallest ones stay light when the others have used it up.
func (t *tree) chargeLight(leaf *node, cost float64) bool {
	path, harmless := leaf.path(), harmlessRate*memory.Seconds()*t.scale

	// On an almost idle node, all are light. A low rate alone may be all that a slow disk can do.
	if path[0].parent.use < harmless && leaf.parent.inFlight+cost <= leastWindow/2 {
		return true
	}

	cost *= t.scale
	for _, n := range path {
		p := n.parent
		if n.use*p.use < smallShare*p.squares && p.lightUse+cost+n.use <= max(lightShare*p.use, harmless) {
			p.lightUse += cost
			return true
		}
	}
	return false
}

// advance lets time pass.
func (t *tree) advance(now time.Time) {
	age := now.Sub(t.swept)
	if age < sweepEvery {
		t.scale = math.Exp(float64(age) / float64(memory))
		return
	}

	t.sweep(&t.root, math.Exp(-float64(age)/float64(memory)))
	t.scale = 1
	t.swept = now
}

// sweep multiplies the use of n and all nodes below it by a factor, which keeps the order of the heaps. It removes the
// idle nodes.
func (t *tree) sweep(n *node, factor float64) {
	n.use *= factor
	n.lightUse *= factor
	n.squares = 0
	for k, c := range n.children {
		t.sweep(c, factor)
		if n.parent != nil && c.use < forgottenUse && c.inFlight == 0 && !c.waits() && len(c.children) == 0 {
			delete(n.children, k)
			t.nodes--
			continue
		}
		n.squares += c.use * c.use
	}
}

func (n *node) waits() bool { return len(n.busy)+len(n.turns) > 0 }

// enqueue lets a turn wait at its leaf. top is the node of its queue.
func enqueue(top *node, turn *waiter) {
	turn.leaf.turns = append(turn.leaf.turns, turn)
	for n := turn.leaf; n != top && n.at < 0; n = n.parent {
		heap.Push(&n.parent.busy, n)
	}
}

// dequeue removes a waiting turn.
func dequeue(top *node, turn *waiter) {
	at := slices.Index(turn.leaf.turns, turn)
	turn.leaf.turns = slices.Delete(turn.leaf.turns, at, at+1)
	for n := turn.leaf; n != top && !n.waits(); n = n.parent {
		heap.Remove(&n.parent.busy, n.at)
	}
}

// next returns the turn of the flow with the least in flight and then the least use, level by level. It is nil if
// none waits below n.
func (n *node) next() *waiter {
	for len(n.busy) > 0 {
		n = n.busy[0]
	}
	if len(n.turns) == 0 {
		return nil
	}
	return n.turns[0]
}

// byUse is a heap of nodes.
type byUse []*node

func (h byUse) Len() int { return len(h) }

func (h byUse) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].inFlight, h[j].inFlight), cmp.Compare(h[i].use, h[j].use)) < 0
}

func (h byUse) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at = i
	h[j].at = j
}

func (h *byUse) Push(x any) {
	n := x.(*node)
	n.at = len(*h)
	*h = append(*h, n)
}

func (h *byUse) Pop() any {
	last := len(*h) - 1
	n := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	n.at = -1
	return n
}
