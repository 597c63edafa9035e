package rebalance

import (
	"cmp"
	"slices"
)

// limits define when the weights of nodes are uneven, in percent of their mean. One kind of weight is the bytes that a
// node stores, another the load that it leads.
type limits struct {
	most  int64 // a node with more is relieved
	until int64 // until it has no more than this: so small changes do not begin the next relief
	worth int64 // differences below this absolute weight do not matter
	least int64 // each exchange must bring two nodes closer by this
	cost  int64 // an exchange must bring the nodes closer by this part of the weight that moves, in percent
}

// Bytes are moved over the network, so only large differences are worth it. A leadership costs next to nothing.
var (
	byteLimits = limits{most: 125, until: 110, worth: 1 << 30, least: 5, cost: 25}
	loadLimits = limits{most: 120, until: 105, worth: 1 << 20, least: 5}
)

// above reports whether a weight is uneven: by more than the given percentage of the mean.
func (l limits) above(weight, mean, percent int64) bool {
	return weight-mean > l.worth && weight > mean/100*percent
}

// mean returns the mean weight of the nodes that may receive something, and their number.
func (pl *plan) mean(weight func(*node) int64) (mean, count int64) {
	sum := int64(0)
	for i := range pl.nodes {
		if n := &pl.nodes[i]; n.gets() {
			sum += weight(n)
			count++
		}
	}
	return sum / max(count, 1), count
}

// level relieves the nodes whose weight is far above the mean. exchange makes the best exchange between a node and a
// lighter one, and reports whether there was a good one. level reports whether it changed anything.
func (pl *plan) level(weight func(*node) int64, l limits, exchange func(f, t int, mean int64) bool) bool {
	mean, count := pl.mean(weight)
	if count < 2 {
		return false
	}
	above := func(f int, percent int64) bool { return l.above(weight(&pl.nodes[f]), mean, percent) }
	relieve := func(f int) bool {
		for _, t := range pl.ranked((*node).gets, func(n *node) int { return int(weight(n)) }) {
			if t != f && weight(&pl.nodes[t]) < weight(&pl.nodes[f]) && exchange(f, t, mean) {
				return true
			}
		}
		return false
	}
	changed := false
	for again := true; again; {
		again = false
		for _, f := range pl.ranked((*node).gets, func(n *node) int { return -int(weight(n)) }) {
			if !above(f, l.most) {
				continue
			}
			for above(f, l.until) && relieve(f) {
				again, changed = true, true
			}
		}
	}
	return changed
}

// item is a seat or a leadership that may pass to another node.
type item struct {
	group  int // -1: none
	weight int64
}

// bestExchange returns the items whose exchange brings two nodes closest together. gap is the difference of their
// weights, out are the items of the heavier node and back those of the lighter one. It returns false if no exchange is
// worth it.
func bestExchange(out, back []item, gap, mean int64, l limits) (give, take item, ok bool) {
	slices.SortStableFunc(back, func(a, b item) int { return cmp.Compare(a.weight, b.weight) })
	best := mean / 100 * l.least
	for _, o := range out {
		i, _ := slices.BinarySearchFunc(back, o.weight-gap/2,
			func(b item, w int64) int { return cmp.Compare(b.weight, w) })
		for _, b := range back[max(0, i-1):min(len(back), i+1)] {
			diff := o.weight - b.weight
			gain := min(diff, gap-diff) - (o.weight+b.weight)/100*l.cost
			if gain > best {
				give = o
				take = b
				best = gain
				ok = true
			}
		}
	}
	return give, take, ok
}

// evenBytes lets replicas change places until no node has far more bytes than the others. The number of replicas on
// each node stays, or two nodes that differ by one exchange their numbers. It reports whether it moved any.
func (pl *plan) evenBytes() bool {
	return pl.level(func(n *node) int64 { return n.bytes }, byteLimits, func(f, t int, mean int64) bool {
		out, back := pl.movable(f, t), pl.movable(t, f)
		if pl.nodes[f].seats > pl.nodes[t].seats {
			back = append(back, item{group: -1})
		}
		give, take, ok := bestExchange(out, back, pl.nodes[f].bytes-pl.nodes[t].bytes, mean, byteLimits)
		if !ok {
			return false
		}
		pl.move(give.group, f, t)
		if take.group >= 0 {
			pl.move(take.group, t, f)
		}
		return true
	})
}

// movable returns the seats that may move from node f to node t.
func (pl *plan) movable(f, t int) []item {
	var out []item
	for _, on := range pl.nodes[f].on {
		for _, g := range on {
			if pl.mayMove(g, f, t) {
				out = append(out, item{g, pl.groups[g].size})
			}
		}
	}
	return out
}
