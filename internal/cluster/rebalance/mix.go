package rebalance

import (
	"cmp"
	"slices"
)

// mixSeats lets groups exchange replicas if the death of a node would leave one of the others with far too many
// leaderships, and no order of the voters helps. The number of replicas on each node stays, and so do the preferred
// leaders. It reports whether it moved any.
func (pl *plan) mixSeats() bool {
	m := &mixer{interimLeaders: newInterimLeaders(&orders{plan: pl}), ledBy: make([][]int, len(pl.nodes))}
	for g := range pl.groups {
		if gr := &pl.groups[g]; !gr.fixed {
			m.ledBy[gr.seats[0]] = append(m.ledBy[gr.seats[0]], g)
		}
	}
	m.bytes, _ = pl.mean(func(n *node) int64 { return n.bytes })
	changed := false
	for again := true; again; {
		again = false
		for f := range m.nodes {
			again = m.relieve(f) || again
		}
		changed = changed || again
	}
	return changed
}

// mixer moves replicas so that the groups of each leader have different interim leaders.
type mixer struct {
	*interimLeaders
	ledBy [][]int // the groups that each node leads
	bytes int64   // mean bytes of the nodes
}

// tooMany returns the number of leaderships above which replicas are moved.
func (h *interimLeaders) tooMany(f int) int {
	best, _ := h.limits(f)
	return max(best+2, best*5/4)
}

// relieve finds other interim leaders for groups of node f until no node would lead too many after its death. It
// reports whether it moved any replica.
func (m *mixer) relieve(f int) bool {
	most := m.tooMany(f)
	changed := false
	for t := range m.nodes {
		for m.inherits(f, t) && m.nodes[t].takes() && m.total(f, t) > most && m.replaceInterimLeader(f, t) {
			changed = true
		}
	}
	return changed
}

// replaceInterimLeader gives a group of node f a replica on another node in place of the one on node t, its interim
// leader. It tries first the node that leads the fewest groups after the death of f.
func (m *mixer) replaceInterimLeader(f, t int) bool {
	var nodes []int
	for y := range m.nodes {
		if y != f && m.nodes[y].takes() && m.gain(f, t, y) > 0 {
			nodes = append(nodes, y)
		}
	}
	slices.SortStableFunc(nodes, func(a, b int) int { return cmp.Compare(m.total(f, a), m.total(f, b)) })
	for _, y := range nodes {
		out := m.smallest(f, t, y)
		if out < 0 {
			continue
		}
		if back := m.counterpart(out, t, y); back >= 0 {
			m.replace(out, t, y)
			m.replace(back, y, t)
			return true
		}
	}
	return false
}

// replace moves the replica of group g on node from.
func (m *mixer) replace(g, from, to int) {
	m.count(g, -1)
	m.move(g, from, to)
	m.count(g, 1)
}

// smallest returns the smallest group that node f leads, whose interim leader is node t, and whose replica there may
// move to node y.
func (m *mixer) smallest(f, t, y int) int {
	best := -1
	for _, g := range m.ledBy[f] {
		if m.interimLeader(g) == t && m.mayMove(g, t, y) && (best < 0 || m.groups[g].size < m.groups[best].size) {
			best = g
		}
	}
	return best
}

// counterpart returns the group that moves a replica from node y to node t when group out moves one from t to y: the
// smallest one, but first those that thereby also get a better interim leader. It returns -1 if there is none.
func (m *mixer) counterpart(out, t, y int) int {
	best, helps := -1, false
	gain := m.gain(m.groups[out].seats[0], t, y)
	for _, on := range m.nodes[y].on {
		for _, g := range on {
			gr, more := &m.groups[g], 0
			if gr.prefers != nil {
				continue
			}
			if gr.seats[0] == y || !m.mayMove(g, y, t) || !m.bytesStay(t, y, gr.size-m.groups[out].size) {
				continue
			}
			if m.interimLeader(g) == y {
				more = m.gain(gr.seats[0], y, t)
			}
			smaller := best < 0 || gr.size < m.groups[best].size
			alsoHelps := more > 0
			better := (alsoHelps && !helps) || (alsoHelps == helps && smaller)
			if gain+more > 0 && better {
				best, helps = g, alsoHelps
			}
		}
	}
	return best
}

// bytesStay reports whether node f can get more bytes, and node c that much less, without a node that is above the
// limit.
func (m *mixer) bytesStay(f, c int, more int64) bool {
	gets := &m.nodes[f]
	if more < 0 {
		gets, more = &m.nodes[c], -more
	}
	return more == 0 || !byteLimits.above(gets.bytes+more, m.bytes, byteLimits.most)
}
