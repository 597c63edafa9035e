package topology

import "math"

// network finds the cheapest among the largest flows from source to sink. It repeats two steps: it measures the
// cheapest paths, and fills all of them that have the fewest edges.
type network struct {
	nodes []node
	// edges come in pairs. The second one leads back, and its room is the flow of the first.
	edges []edge
}

const (
	source = 0
	sink   = 1
)

type node struct {
	edges []int
	// cost and steps are those of the best path from the source.
	cost  int64
	steps int
	// tried counts the edges over which nothing more reaches the sink.
	tried  int
	queued bool
}

type edge struct {
	to, room int
	cost     int64
}

func newNetwork() *network { return &network{nodes: make([]node, sink+1)} }

// add adds so many nodes, and returns the first.
func (n *network) add(count int) int {
	n.nodes = append(n.nodes, make([]node, count)...)
	return len(n.nodes) - count
}

func (n *network) connect(from, to, room int, cost int64) {
	if room > 0 {
		n.nodes[from].edges = append(n.nodes[from].edges, len(n.edges))
		n.nodes[to].edges = append(n.nodes[to].edges, len(n.edges)+1)
		n.edges = append(n.edges, edge{to, room, cost}, edge{from, 0, -cost})
	}
}

func (n *network) fill() {
	for more := n.measure(); more; {
		more = n.push(source) || n.measure()
	}
}

// measure computes the best path to each node (Bellman and Ford, with a queue). It reports whether the sink has one.
func (n *network) measure() bool {
	for i := range n.nodes {
		n.nodes[i].cost, n.nodes[i].tried = math.MaxInt64, 0
	}
	n.nodes[source].cost = 0
	for queue := []int{source}; len(queue) > 0; queue = queue[1:] {
		from := &n.nodes[queue[0]]
		from.queued = false
		for _, i := range from.edges {
			e := n.edges[i]
			to, cost := &n.nodes[e.to], from.cost+e.cost
			if e.room == 0 || cost > to.cost || (cost == to.cost && from.steps+1 >= to.steps) {
				continue
			}
			to.cost, to.steps = cost, from.steps+1
			if !to.queued {
				to.queued, queue = true, append(queue, e.to)
			}
		}
	}
	return n.nodes[sink].cost < math.MaxInt64
}

// push sends one unit from a node to the sink over a best path. It reports whether there was one.
func (n *network) push(at int) bool {
	if at == sink {
		return true
	}
	for from := &n.nodes[at]; from.tried < len(from.edges); from.tried++ {
		i := from.edges[from.tried]
		e := &n.edges[i]
		to := &n.nodes[e.to]
		if e.room > 0 && to.cost == from.cost+e.cost && to.steps == from.steps+1 && n.push(e.to) {
			e.room--
			n.edges[i^1].room++
			return true
		}
	}
	return false
}

// follow takes away one unit of the flow that leaves a node, and returns the node to which it went.
func (n *network) follow(at int) int {
	for from := &n.nodes[at]; ; from.edges = from.edges[1:] {
		if i := from.edges[0]; i%2 == 0 && n.edges[i+1].room > 0 {
			n.edges[i+1].room--
			return n.edges[i].to
		}
	}
}
