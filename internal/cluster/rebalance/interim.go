package rebalance

import (
	"slices"

	"chronik/internal/base/ident"
)

// interimLeaders are the nodes that lead after the death of each single node: the interim leader of a group is its
// first voter after the preferred leader that can lead. If one node were the interim leader of all groups of another,
// it would lead twice as many after a death.
type interimLeaders struct {
	*orders
	// from[f][t] is the number of groups that node f leads and whose interim leader is node t.
	from  [][]int
	leads []int // groups that each node leads. Changes of interim leaders keep these numbers
	load  int64 // mean load of the nodes
}

func newInterimLeaders(o *orders) *interimLeaders {
	h := &interimLeaders{orders: o, leads: make([]int, len(o.nodes)), from: make([][]int, len(o.nodes))}
	for n := range o.nodes {
		h.leads[n], h.from[n] = o.nodes[n].leads, make([]int, len(o.nodes))
	}
	for g := range o.groups {
		h.count(g, 1)
	}
	h.load, _ = o.mean(func(n *node) int64 { return n.load })
	return h
}

// interimLeader returns the interim leader of group g, -1 if there is none or its preference decides.
func (pl *plan) interimLeader(g int) int {
	if pl.groups[g].prefers != nil {
		return -1
	}
	seats := pl.groups[g].seats
	for _, t := range seats[1:] {
		if pl.inherits(seats[0], t) {
			return t
		}
	}
	return -1
}

// inherits reports whether node t may be an interim leader of node f. A node that is away may be one of a living node,
// because it will probably be back when that one dies. So nothing changes for the time of its absence.
func (pl *plan) inherits(f, t int) bool {
	interimLeader := &pl.nodes[t]
	return t != f && !interimLeader.drain && (interimLeader.alive || pl.nodes[f].alive)
}

// count adds group g, or takes it away.
func (h *interimLeaders) count(g, by int) {
	if t := h.interimLeader(g); t >= 0 {
		h.from[h.groups[g].seats[0]][t] += by
	}
}

// total returns how many groups node t leads after the death of node f.
func (h *interimLeaders) total(f, t int) int { return h.leads[t] + h.from[f][t] }

// limits returns the numbers of groups that are best and even enough for each node after the death of node f.
func (h *interimLeaders) limits(f int) (best, enough int) {
	sum, count := 0, 0
	for t := range h.nodes {
		if h.inherits(f, t) {
			sum += h.total(f, t)
			count++
		}
	}
	if count == 0 {
		return 0, 0
	}
	best = (sum + count - 1) / count
	return best, max(best+1, sum*11/(count*10))
}

// even reports whether the numbers are even enough after the death of node f.
func (h *interimLeaders) even(f int) bool {
	_, enough := h.limits(f)
	for t := range h.nodes {
		if h.inherits(f, t) && h.total(f, t) > enough {
			return false
		}
	}
	return true
}

// evenInterimLeaders changes the orders of voters until the death of any single node leaves even numbers of
// leaderships, if they are not even enough. It reports whether it changed any.
func (o *orders) evenInterimLeaders() bool {
	h := newInterimLeaders(o)
	uneven := false
	for f := range h.nodes {
		uneven = uneven || !h.even(f)
	}
	changed := false
	for again := uneven; again; {
		again = false
		for f := range h.nodes {
			again = h.spread(f) || again
			again = (h.nodes[f].gets() && h.exchangeFrom(f)) || again
		}
		changed = changed || again
	}
	return changed
}

// spread gives the groups of node f other interim leaders until these are as even as the replicas allow. Clients do not
// notice this, because the leaders stay. It reports whether it changed any.
func (h *interimLeaders) spread(f int) bool {
	best, _ := h.limits(f)
	changed := false
	for t := range h.nodes {
		for h.inherits(f, t) && h.total(f, t) > best && h.passInterimLeader(f, t) {
			changed = true
		}
	}
	return changed
}

// passInterimLeader gives a group of node f another interim leader than node t, if that makes the numbers more even.
func (h *interimLeaders) passInterimLeader(f, t int) bool {
	best, to := -1, -1
	for _, g := range h.current(f, t) {
		if h.interimLeader(g) != t {
			continue
		}
		if n := h.fewest(g, f); n != t && (to < 0 || h.total(f, n) < h.total(f, to)) {
			best, to = g, n
		}
	}
	if to < 0 || h.total(f, to)+1 >= h.total(f, t) {
		return false
	}
	h.arrange(best, f, to)
	return true
}

// fewest returns the best interim leader of group g if node f leads it: the node that then leads the fewest after the
// death of f. It returns -1 if there is none.
func (h *interimLeaders) fewest(g, f int) int {
	best := -1
	for _, n := range h.groups[g].seats {
		if h.inherits(f, n) && (best < 0 || h.total(f, n) < h.total(f, best)) {
			best = n
		}
	}
	return best
}

// arrange makes node f the preferred leader of group g, and node t its interim leader.
func (h *interimLeaders) arrange(g, f, t int) {
	h.count(g, -1)
	if h.groups[g].seats[0] != f {
		h.prefer(g, f)
	}
	seats := h.groups[g].seats
	k := slices.Index(seats, t)
	copy(seats[2:], seats[1:k])
	seats[1] = t
	h.count(g, 1)
}

// exchangeFrom lets node f exchange leaderships with others, until no node would lead too many after the death of f.
// This helps if the groups that f leads have replicas on few nodes. It reports whether it changed any.
func (h *interimLeaders) exchangeFrom(f int) bool {
	_, enough := h.limits(f)
	changed := false
	for t := range h.nodes {
		for h.inherits(f, t) && h.total(f, t) > enough && h.exchange(f, t) {
			changed = true
		}
	}
	return changed
}

// swap is an exchange of the leaderships of two groups. Each gets an interim leader, too.
type swap struct {
	out, back                           int // groups
	outInterimLeader, backInterimLeader int
	gain                                int // by which the squares of the numbers become smaller
}

// exchange makes the best exchange of a group whose leader is node f and whose interim leader is node t.
func (h *interimLeaders) exchange(f, t int) bool {
	best, with := swap{}, -1
	for c := range h.nodes {
		if c == f || !h.nodes[c].gets() {
			continue
		}
		if s := h.bestSwap(f, t, c); s.gain > best.gain {
			best, with = s, c
		}
	}
	if with < 0 {
		return false
	}
	h.arrange(best.out, with, best.outInterimLeader)
	h.arrange(best.back, f, best.backInterimLeader)
	return true
}

// bestSwap returns the best exchange between the nodes f and c. Its gain is 0 if there is none.
func (h *interimLeaders) bestSwap(f, t, c int) swap {
	s := swap{out: -1}
	for _, g := range h.current(f, c) {
		if h.interimLeader(g) != t {
			continue
		}
		if n := h.fewest(g, c); s.out < 0 || h.total(c, n) < h.total(c, s.outInterimLeader) {
			s.out, s.outInterimLeader = g, n
		}
	}
	if s.out < 0 {
		return s
	}
	for _, g := range h.current(c, f) {
		n := h.fewest(g, f)
		gain := h.gain(f, t, n) + h.gain(c, h.interimLeader(g), s.outInterimLeader)
		if gain > s.gain && h.loadsStay(f, c, h.groups[g].load-h.groups[s.out].load) {
			s.back, s.backInterimLeader, s.gain = g, n, gain
		}
	}
	return s
}

// gain is positive if the numbers after the death of node f become more even when node "to" gets a group that node
// "from" would inherit.
func (h *interimLeaders) gain(f, from, to int) int {
	if from == to || from < 0 {
		return 0
	}
	return h.total(f, from) - h.total(f, to) - 1
}

// loadsStay reports whether node f can get more load, and node c that much less, without a node that is above the
// limit.
func (h *interimLeaders) loadsStay(f, c int, more int64) bool {
	gets := &h.nodes[f]
	if more < 0 {
		gets, more = &h.nodes[c], -more
	}
	return more == 0 || !loadLimits.above(gets.load+more, h.load, loadLimits.most)
}

// InterimLeaders returns new orders of voters for the groups whose preferred leader is away, if one node has inherited
// too many of them. The preferred leaders stay, so a short absence changes nothing for them.
func (s State) InterimLeaders() []Change {
	pl := newPlan(s)
	h := newInterimLeaders(newOrders(pl))
	for f := range h.nodes {
		if !h.nodes[f].alive && !h.even(f) {
			h.spread(f)
		}
	}
	return pl.changes()
}

// LeaderImbalance is a node that leads far more groups than the others, or that would do so after the death of another
// one.
type LeaderImbalance struct {
	Node  ident.NodeID
	Leads int
	Mean  int          // of the nodes that can lead
	Lost  ident.NodeID // the node that is dead then; 0: none
}

// LeaderImbalance returns the worst excess that is left after the changes that Even plans. It returns nil if there is
// none.
func (s State) LeaderImbalance() *LeaderImbalance {
	h := newInterimLeaders(newOrders(newPlan(s)))
	var worst *LeaderImbalance
	for f := range h.nodes {
		best, _ := h.limits(f)
		for t := range h.nodes {
			leads := h.total(f, t)
			interimLeader := h.inherits(f, t) && h.nodes[t].gets()
			if !interimLeader || leads <= h.tooMany(f) || (worst != nil && leads*worst.Mean <= worst.Leads*best) {
				continue
			}
			worst = &LeaderImbalance{Node: h.nodes[t].id, Leads: leads, Mean: best}
			if h.nodes[f].alive {
				worst.Lost = h.nodes[f].id
			}
		}
	}
	return worst
}
