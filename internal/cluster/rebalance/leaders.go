package rebalance

import "slices"

// orders changes which seat of the groups is the first, the preferred leader's.
type orders struct {
	*plan
	// led has the groups that the first node leads and that have a seat on the second one. It may contain groups that
	// the first node no longer leads.
	led [][][]int
}

// bounds are the lowest and the highest number of groups that a node shall lead.
type bounds struct{ low, high int }

// evenLeaders makes the preferred leaders even, by number and by load, with few changes. Then it does the same for the
// leaders after the death of a node. It reports whether it changed the order of a group without a preference.
func (pl *plan) evenLeaders() bool {
	pl.orderByRacks()
	o := newOrders(pl)
	changed := false
	loose, tight := o.bounds()
	for o.evenCounts(loose, tight) || o.evenLoads(loose) || o.evenInterimLeaders() { // each can make room for others
		changed = true
	}
	return changed
}

func newOrders(pl *plan) *orders {
	o := &orders{plan: pl, led: make([][][]int, len(pl.nodes))}
	for n := range o.led {
		o.led[n] = make([][]int, len(pl.nodes))
	}
	for g := range pl.groups {
		if !pl.groups[g].fixed && pl.groups[g].prefers == nil {
			o.list(g)
		}
	}
	return o
}

// list adds a group to the lists of its preferred leader.
func (o *orders) list(g int) {
	seats := o.groups[g].seats
	for _, n := range seats[1:] {
		o.led[seats[0]][n] = append(o.led[seats[0]][n], g)
	}
}

// bounds returns which numbers are even enough and which ones are best. Nodes that are away keep their leaderships, so
// only the others are spread.
func (o *orders) bounds() (loose, tight bounds) {
	sum, count := 0, 0
	for i := range o.nodes {
		n := &o.nodes[i]
		if n.gets() {
			count++
		}
		if n.gets() || n.drain {
			sum += n.leads
		}
	}
	if count == 0 {
		return bounds{}, bounds{}
	}
	tight = bounds{low: sum / count, high: (sum + count - 1) / count}
	loose = bounds{low: min(tight.low, (sum*9+count*10-1)/(count*10)), high: max(tight.high, sum*11/(count*10))}
	return loose, tight
}

// evenCounts passes leaderships on until the numbers are even, if they are not even enough. It reports whether it
// changed any.
func (o *orders) evenCounts(loose, tight bounds) bool {
	if !o.passOne(loose) {
		return false
	}
	for o.passOne(tight) {
	}
	return true
}

// passOne takes one leadership from a node that has too many, or gives one to a node that has too few.
func (o *orders) passOne(b bounds) bool {
	from := o.ranked(func(n *node) bool { return n.leads > 0 && (n.gets() || n.drain) }, func(n *node) int {
		if n.drain {
			return -1 << 31
		}
		return -n.leads
	})
	return slices.ContainsFunc(from, func(f int) bool { return o.passFrom(f, b) })
}

// helps reports whether the numbers become more even if node f leads one group less and node t one more.
func (o *orders) helps(f, t int, b bounds) bool {
	have, get := o.nodes[f].leads, o.nodes[t].leads
	above := have > b.high && get < b.high
	return above || o.nodes[f].drain || (have > b.low && get < b.low)
}

// passFrom passes a leadership of node f to the node with the fewest, directly or by the shortest way: each node on it
// gets one leadership and passes on another.
func (o *orders) passFrom(f int, b bounds) bool {
	to := o.ranked((*node).gets, func(n *node) int { return n.leads })
	if !slices.ContainsFunc(to, func(t int) bool { return t != f && o.helps(f, t, b) }) {
		return false
	}
	before := map[int]int{f: f}
	for queue := []int{f}; len(queue) > 0; queue = queue[1:] {
		for _, t := range to {
			if _, seen := before[t]; seen || !o.leadsWith(queue[0], t) {
				continue
			}
			before[t] = queue[0]
			if o.helps(f, t, b) {
				o.passAlong(before, t)
				return true
			}
			queue = append(queue, t)
		}
	}
	return false
}

// leadsWith reports whether node f leads a group that node t could lead.
func (o *orders) leadsWith(f, t int) bool {
	return slices.ContainsFunc(o.led[f][t], func(g int) bool { return o.groups[g].seats[0] == f })
}

// passAlong passes a leadership on along each part of the way to node t, the last part first.
func (o *orders) passAlong(before map[int]int, t int) {
	for ; before[t] != t; t = before[t] {
		o.prefer(o.pick(before[t], t), t)
	}
}

// pick returns the group that node f leads and that node t shall lead: the one whose load is closest to the difference
// of the nodes' loads divided by the difference of their leaderships.
func (o *orders) pick(f, t int) int {
	from, to := &o.nodes[f], &o.nodes[t]
	want := (from.load - to.load) / int64(max(1, from.leads-to.leads))
	best := -1
	for _, g := range o.current(f, t) {
		if best < 0 || distance(o.groups[g].load, want) < distance(o.groups[best].load, want) {
			best = g
		}
	}
	return best
}

func distance(a, b int64) int64 { return max(a-b, b-a) }

// current returns the groups that node f leads and node t could lead, in their order. So a plan depends only on the
// cluster and not on the changes before, and a second plan is empty.
func (o *orders) current(f, t int) []int {
	led := slices.DeleteFunc(o.led[f][t], func(g int) bool { return o.groups[g].seats[0] != f })
	slices.Sort(led)
	o.led[f][t] = slices.Compact(led)
	return o.led[f][t]
}

// prefer makes node t the preferred leader of group g.
func (o *orders) prefer(g, t int) {
	seats := o.groups[g].seats
	k := slices.Index(seats, t)
	o.lead(g, seats[0], t)
	copy(seats[1:], seats[:k])
	seats[0] = t
	o.list(g)
}

// evenLoads lets nodes exchange leaderships until none leads far more load than the others. It reports whether it
// changed any.
func (o *orders) evenLoads(b bounds) bool {
	return o.level(func(n *node) int64 { return n.load }, loadLimits, func(f, t int, mean int64) bool {
		if o.nodes[f].keepsLoad {
			return false
		}
		out, back := o.loads(f, t), o.loads(t, f)
		have, get := o.nodes[f].leads, o.nodes[t].leads
		if have > get || (have > b.low && get < b.high) {
			back = append(back, item{group: -1})
		}
		give, take, ok := bestExchange(out, back, o.nodes[f].load-o.nodes[t].load, mean, loadLimits)
		if !ok {
			return false
		}
		o.prefer(give.group, t)
		if take.group >= 0 {
			o.prefer(take.group, f)
		}
		return true
	})
}

// loads returns the leaderships that node f can pass to node t.
func (o *orders) loads(f, t int) []item {
	var out []item
	for _, g := range o.current(f, t) {
		out = append(out, item{g, o.groups[g].load})
	}
	return out
}
