package rebalance

import (
	"cmp"
	"slices"
)

// spreadRacks moves seats to racks in which their group has fewer, until the racks of each group are as even as
// possible. It reports whether it moved any.
func (pl *plan) spreadRacks() bool {
	moved := false
	for g := range pl.groups {
		moved = (pl.racks && pl.spreadGroup(g, func(int) bool { return true })) || moved
	}
	return moved
}

// spreadGroup is spreadRacks for one group, whose seats go only to the allowed nodes.
func (pl *plan) spreadGroup(g int, allowed func(n int) bool) bool {
	moved := false
	for pl.groups[g].spreads {
		f, t, ok := pl.betterRack(g, allowed)
		if !ok {
			break
		}
		pl.move(g, f, t)
		moved = true
	}
	return moved
}

// betterRack returns the move of group g that makes its racks most even. Of equal moves it takes the one from the node
// with the most seats to the one with the fewest.
func (pl *plan) betterRack(g int, allowed func(n int) bool) (f, t int, ok bool) {
	gr := &pl.groups[g]
	best, bestDiff := 0, 0
	for k, from := range gr.seats {
		if !pl.nodes[from].alive || (k == 0 && gr.keepsLeader) {
			continue
		}
		for to := range pl.nodes {
			if !pl.nodes[to].takes() || slices.Contains(gr.seats, to) || !allowed(to) {
				continue
			}
			gain, diff := pl.spreadGain(gr, from, to), pl.nodes[from].seats-pl.nodes[to].seats
			if gain > best || (ok && gain == best && diff > bestDiff) {
				f = from
				t = to
				ok = true
				best = gain
				bestDiff = diff
			}
		}
	}
	return f, t, ok
}

// evenNumbers moves seats until the nodes have the same number, or differ by one. It reports whether it moved any.
func (pl *plan) evenNumbers() bool {
	moved := false
	for pl.moveOne() {
		moved = true
	}
	return moved
}

// moveOne moves a seat from the node with the most to the one with the fewest. If no seat may move between them, it
// tries the next nodes in this order, and at last detours through other nodes.
func (pl *plan) moveOne() bool {
	from := pl.ranked(func(n *node) bool { return n.alive }, func(n *node) int { return -n.seats })
	to := pl.ranked((*node).takes, func(n *node) int { return n.seats })
	for _, f := range from {
		for _, t := range to {
			if pl.nodes[f].seats-pl.nodes[t].seats < 2 {
				break // the rest of to has even more seats
			}
			if g, ok := pl.choose(f, t); ok {
				pl.move(g, f, t)
				return true
			}
		}
	}
	return slices.ContainsFunc(from, pl.moveThrough)
}

// ranked returns the indexes of those nodes that are wanted, the one with the lowest rank first.
func (pl *plan) ranked(wanted func(*node) bool, rank func(*node) int) []int {
	var out []int
	for i := range pl.nodes {
		if wanted(&pl.nodes[i]) {
			out = append(out, i)
		}
	}
	slices.SortStableFunc(out, func(x, y int) int { return cmp.Compare(rank(&pl.nodes[x]), rank(&pl.nodes[y])) })
	return out
}

// search is where the last search for a group that moves between two nodes ended, and how good its result was. The next
// one continues there and is content with a result as good as that, so that it need not look at all topics.
type search struct {
	topic   int
	gain    int
	content bool
}

// choose returns a group that may move its seat from node f to node t. It prefers the topic that this spreads best, and
// in it a group that f does not lead. The leadership of such a group need not move before its replicas do.
func (pl *plan) choose(f, t int) (group int, ok bool) {
	from, to, last := pl.nodes[f].on, pl.nodes[t].on, &pl.searches[f*len(pl.nodes)+t]
	best, at := 0, last.topic
	for i := range from {
		topic := last.topic + i
		if topic >= len(from) {
			topic -= len(from)
		}
		gain := len(from[topic]) - len(to[topic])
		if len(from[topic]) == 0 || (ok && gain <= best) {
			continue
		}
		k := slices.IndexFunc(from[topic], func(g int) bool {
			return pl.groups[g].seats[0] != f && pl.mayMove(g, f, t)
		})
		if k < 0 {
			k = slices.IndexFunc(from[topic], func(g int) bool { return pl.mayMove(g, f, t) })
		}
		if k >= 0 {
			group = from[topic][k]
			best = gain
			at = topic
			ok = true
			if last.content && gain >= last.gain {
				break
			}
		}
	}
	*last = search{topic: at, gain: best, content: ok}
	return group, ok
}

// hop is a move that is part of a detour.
type hop struct{ group, from, to int }

// moveThrough moves a seat from node f to some node with at least two fewer, by the shortest way through other nodes:
// each of these receives a seat of one group and gives one of another. Racks can make this necessary.
func (pl *plan) moveThrough(f int) bool {
	before := map[int]int{f: f} // the node from which a node was reached
	for queue := []int{f}; len(queue) > 0; queue = queue[1:] {
		for t := range pl.nodes {
			if _, seen := before[t]; seen || !pl.nodes[t].takes() {
				continue
			}
			if _, ok := pl.choose(queue[0], t); !ok {
				continue
			}
			before[t] = queue[0]
			if pl.nodes[f].seats-pl.nodes[t].seats >= 2 {
				return pl.moveAlong(before, t)
			}
			queue = append(queue, t)
		}
	}
	return false
}

// moveAlong moves a seat on each part of the way to node t, the last part first. If a group would have to move twice
// and may not, nothing changes.
func (pl *plan) moveAlong(before map[int]int, t int) bool {
	var done []hop
	for ; before[t] != t; t = before[t] {
		g, ok := pl.choose(before[t], t)
		if !ok {
			for _, h := range slices.Backward(done) {
				pl.move(h.group, h.to, h.from)
			}
			return false
		}
		pl.move(g, before[t], t)
		done = append(done, hop{g, before[t], t})
	}
	return true
}
