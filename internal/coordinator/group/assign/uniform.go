package assign

import (
	"cmp"
	"math"
	"slices"
)

// Uniform gives each partition to one subscriber. The members' numbers of partitions are as equal as their
// subscriptions allow. Of all such assignments, it returns one in which the members keep the most partitions.
func Uniform(sizes []int32, members []Member) [][]Partition {
	pools := makePools(sizes, members, true)
	newFlow(pools, len(members)).run()
	result := make([][]Partition, len(members))
	for i := range pools {
		h := newHand(&pools[i], 1)
		for c := range h.claims {
			h.keep(c)
		}
		h.fill()
		h.addTo(result)
	}
	return sorted(result)
}

// flow decides how many partitions each claim gets. It finds a flow of minimum cost by successive shortest paths.
//
// In each round, each member gets one more partition, as long as that is possible. This gives the best balance. The
// partition comes over a path: from a pool with free partitions to a member, which may return a partition of another
// pool for it, which goes to the next member, and so on. A partition beyond those that a claim had costs 1. The member
// with the cheapest path is served first, which gives the fewest moves.
//
// The costs of paths only rise. So those that measure has computed remain lower bounds, and a path that meets its bound
// is a cheapest one. They are computed again only when a member has no such path.
type flow struct {
	pools   []node
	members []node
	free    int // in all pools

	search int     // the number of the current search; it marks the visited nodes
	queue  []*node // of the current search or measurement
}

// node is a pool or a member.
type node struct {
	claims []*claim
	isPool bool
	// cost is that of the cheapest path to the node, or unreachable.
	cost int
	// visited is the number of the last search that came here, or exhausted.
	visited int
	// next is the claim over which the current search came here: the next step of a path to its member.
	next   *claim
	queued bool
	free   int // of a pool
}

const (
	unreachable = math.MaxInt
	exhausted   = math.MaxInt // no path to the node meets its bound
)

func newFlow(pools []pool, members int) *flow {
	f := &flow{pools: make([]node, len(pools)), members: make([]node, members)}
	for i := range pools {
		p := &f.pools[i]
		p.isPool, p.free = true, len(pools[i].partitions)
		f.free += p.free
		p.claims = make([]*claim, len(pools[i].claims))
		for j := range p.claims {
			c := &pools[i].claims[j]
			p.claims[j] = c
			f.members[c.member].claims = append(f.members[c.member].claims, c)
		}
	}
	return f
}

func (f *flow) run() {
	active := make([]*node, len(f.members))
	for i := range active {
		active[i] = &f.members[i]
	}
	f.measure()
	for f.free > 0 {
		waiting := active
		active = make([]*node, 0, len(waiting))
		for len(waiting) > 0 && f.free > 0 {
			waiting, active = f.serve(waiting, active)
			if len(waiting) > 0 && f.free > 0 {
				f.measure()
			}
		}
	}
}

// serve gives each waiting member a partition, the cheapest first, and appends it to served. It returns the members
// that must wait for a new measurement. Unreachable members are in neither list: they never get another partition.
func (f *flow) serve(waiting, served []*node) (left, all []*node) {
	waiting = slices.DeleteFunc(waiting, func(m *node) bool { return m.cost == unreachable })
	slices.SortStableFunc(waiting, func(a, b *node) int { return cmp.Compare(a.cost, b.cost) })
	for i, m := range waiting {
		if len(left) > 0 && m.cost > left[0].cost { // one of those that are left may still be cheaper
			return append(left, waiting[i:]...), served
		}
		if source := f.findPath(m); source != nil {
			f.carry(source, m)
			served = append(served, m)
		} else {
			left = append(left, m)
		}
	}
	return left, served
}

// step returns the cost of the step over a claim, and whether it is possible. From the pool, the member gets a
// partition. From the member, it returns one.
func step(c *claim, fromPool bool) (cost int, ok bool) {
	switch {
	case fromPool && c.gets >= len(c.had):
		return 1, true
	case fromPool:
		return 0, true
	case c.gets > len(c.had):
		return -1, true
	default:
		return 0, c.gets > 0
	}
}

// other returns the node at the other end of a claim.
func (f *flow) other(n *node, c *claim) *node {
	if n.isPool {
		return &f.members[c.member]
	}
	return &f.pools[c.pool]
}

// measure computes the costs of all nodes (Bellman and Ford, with a queue).
func (f *flow) measure() {
	f.queue = f.queue[:0]
	for _, nodes := range [][]node{f.pools, f.members} {
		for i := range nodes {
			n := &nodes[i]
			n.cost, n.visited = unreachable, 0
			if n.free > 0 {
				n.cost, n.queued = 0, true
				f.queue = append(f.queue, n)
			}
		}
	}
	for i := 0; i < len(f.queue); i++ {
		from := f.queue[i]
		from.queued = false
		for _, c := range from.claims {
			to := f.other(from, c)
			if cost, ok := step(c, from.isPool); ok && from.cost+cost < to.cost {
				to.cost = from.cost + cost
				if !to.queued {
					to.queued = true
					f.queue = append(f.queue, to)
				}
			}
		}
	}
}

// findPath searches backwards from a member for a path that meets the bounds. It returns the pool at which the path
// begins, or nil. It prefers the pool with the most free partitions, because later paths are shorter then.
func (f *flow) findPath(member *node) (source *node) {
	if member.visited == exhausted {
		return nil
	}
	f.search++
	member.visited = f.search
	f.queue = append(f.queue[:0], member)
	for i := 0; i < len(f.queue) && source == nil; i++ {
		to := f.queue[i]
		for _, c := range to.claims {
			from := f.other(to, c)
			if cost, ok := step(c, from.isPool); !ok || from.visited >= f.search || from.cost != to.cost-cost {
				continue
			}
			from.visited, from.next = f.search, c
			f.queue = append(f.queue, from)
			if from.free > 0 && (source == nil || from.free > source.free) {
				source = from
			}
		}
	}
	if source == nil {
		for _, n := range f.queue {
			n.visited = exhausted
		}
	}
	return source
}

// carry moves a partition along the path that findPath has found.
func (f *flow) carry(source, member *node) {
	source.free--
	f.free--
	for n := source; n != member; n = f.other(n, n.next) {
		if n.isPool {
			n.next.gets++
		} else {
			n.next.gets--
		}
	}
}
