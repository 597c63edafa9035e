package rebalance

import (
	"fmt"
	"math/bits"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/ident"
)

// Even ends, and a second plan is empty. No partition has a node twice, another number of replicas, or less even racks.
// Nodes that are away or drain receive nothing.
func TestEven(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := drawing{nodes: 7, topics: 4, partitions: 12}.draw(rt, "", "x", "y", "z").away(rt)
		s := l.state(t)
		plan := s.Even()
		next := l.after(plan)
		for _, c := range plan {
			before := c.Partition.ReplicaNodes()
			if !s.hasQuorum(c.Partition) {
				rt.Fatalf("%s has no majority without node %d, and is on %v", c.Partition.Name(), l.dead, before)
			}
			if len(c.Nodes) != len(before) ||
				len(slices.Compact(slices.Sorted(slices.Values(c.Nodes)))) != len(before) {
				rt.Fatalf("%s: from %v to %v", c.Partition.Name(), before, c.Nodes)
			}
			if l.unevenRacks(c.Nodes) > l.unevenRacks(before) {
				rt.Fatalf("%s: from %v to %v with the racks %v", c.Partition.Name(), before, c.Nodes, l.racks)
			}
			added := c.New()
			leaves := slices.Contains(before, l.dead) && !slices.Contains(c.Nodes, l.dead)
			if (leaves && l.dead != 0) || slices.Contains(added, l.dead) || slices.Contains(added, l.drain) {
				rt.Fatalf("%s: from %v to %v with %d dead and %d draining", c.Partition.Name(), before, c.Nodes, l.dead,
					l.drain)
			}
			if c.Bytes != int64(len(added))*l.size[c.Partition.RaftGroup] {
				rt.Fatalf("%d bytes for %d new replicas", c.Bytes, len(added))
			}
		}
		if again := next.state(t).Even(); len(again) > 0 {
			rt.Fatalf("second plan of %d changes, the first is from %v to %v", len(again),
				again[0].Partition.ReplicaNodes(), again[0].Nodes)
		}
	})
}

// Without racks, replicas and preferred leaders differ by one or by 10 %, and no plan has fewer moves.
func TestEvenNumbers(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := drawing{nodes: 7, topics: 4, partitions: 12}.draw(rt, "")
		clear(l.size)
		clear(l.load)
		pl := newPlan(l.state(t))
		pl.evenReplicas()
		pl.evenLeaders()
		plan := pl.changes()
		before, _ := l.counts()
		after, leaders := l.after(plan).counts()
		if slices.Max(after)-slices.Min(after) > 1 {
			rt.Fatalf("replicas %v", after)
		}
		moved := 0
		for _, c := range plan {
			moved += len(c.New())
		}
		if want := fewestMoves(before); moved != want {
			rt.Fatalf("%d moves, %d are enough from %v to %v", moved, want, before, after)
		}
		if !evenEnough(leaders) && l.after(plan).leadersCanBeEven() {
			rt.Fatalf("preferred leaders %v", leaders)
		}
	})
}

// While a cluster grows, each group keeps the replica that leads it. So its leadership moves once at most.
func TestEvenKeepsLeaders(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 3)
	m.topic("orders", 300, 3)
	for n := 4; n <= 5; n++ {
		m.must(registration(n))
	}
	for _, c := range (State{Image: m.Image(), Cluster: healthy(m.Image())}).Even() {
		if before := c.Partition.ReplicaNodes(); !slices.Contains(c.Nodes, before[0]) {
			t.Errorf("%s moves from %v to %v", c.Partition.Name(), before, c.Nodes)
		}
	}
}

// leadersCanBeEven reports whether some choice of preferred leaders has numbers that differ by one at most. This is so
// if no set of nodes must lead too many partitions, because they have no other replicas, and none can lead too few.
func (l layout) leadersCanBeEven() bool {
	all := slices.Concat(l.topics...)
	low, high := len(all)/len(l.racks), (len(all)+len(l.racks)-1)/len(l.racks)
	for set := range 1 << len(l.racks) {
		must, can := 0, 0
		for _, nodes := range all {
			in := 0
			for _, n := range nodes {
				in += set >> (n - 1) & 1
			}
			must += in / len(nodes)
			can += min(in, 1)
		}
		if size := bits.OnesCount(uint(set)); must > size*high || can < size*low {
			return false
		}
	}
	return true
}

// fewestMoves returns how many replicas must move to make the counts even.
func fewestMoves(counts []int) int {
	of := map[ident.NodeID]int{}
	for i, n := range counts {
		of[ident.NodeID(i+1)] = n
	}
	return fewest(of)
}

// evenEnough reports whether the numbers differ by one or are within 10 % of their mean.
func evenEnough(counts []int) bool {
	sum := 0
	for _, n := range counts {
		sum += n
	}
	mean := float64(sum) / float64(len(counts))
	return slices.Max(counts)-slices.Min(counts) <= 1 ||
		(float64(slices.Max(counts)) <= mean*1.1 && float64(slices.Min(counts)) >= mean*0.9)
}

// With racks, replicas are as even as any assignment allows whose racks are as even as possible.
func TestAsEvenAsPossible(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := drawing{nodes: 5, topics: 2, partitions: 2}.draw(rt, "x", "x", "y", "z")
		clear(l.size)
		got, _ := l.after(l.state(t).Even()).counts()
		if best := l.smallestSquares(); sumOfSquares(got) != best {
			rt.Fatalf("replicas %v: the sum of squares can be %d (racks %v, partitions %v)", got, best, l.racks,
				l.topics)
		}
	})
}

func sumOfSquares(counts []int) int {
	sum := 0
	for _, n := range counts {
		sum += n * n
	}
	return sum
}

// smallestSquares tries all assignments whose racks are as even as possible, and returns the smallest sum of the
// squares of the nodes' replicas.
func (l layout) smallestSquares() int {
	totals := map[string][]int{"": make([]int, len(l.racks))} // all sums that the partitions so far can have
	for _, parts := range l.topics {
		for _, nodes := range parts {
			next := map[string][]int{}
			for _, sum := range totals {
				for _, set := range l.bestSets(len(nodes)) {
					s := slices.Clone(sum)
					for _, n := range set {
						s[n-1]++
					}
					next[fmt.Sprint(s)] = s
				}
			}
			totals = next
		}
	}
	best := 1 << 30
	for _, sum := range totals {
		best = min(best, sumOfSquares(sum))
	}
	return best
}

// bestSets returns all sets of n nodes whose racks are as even as possible.
func (l layout) bestSets(n int) [][]ident.NodeID {
	var sets [][]ident.NodeID
	best := 1 << 30
	for bits := range 1 << len(l.racks) {
		var set []ident.NodeID
		for i := range l.racks {
			if bits&(1<<i) != 0 {
				set = append(set, ident.NodeID(i+1))
			}
		}
		if len(set) != n || l.unevenRacks(set) > best {
			continue
		}
		if u := l.unevenRacks(set); u < best {
			sets, best = nil, u
		}
		sets = append(sets, set)
	}
	return sets
}

// Leaders changes only the order of voters, changes nothing if the leaders are even enough, and gives nothing to nodes
// that are away or drain.
func TestLeaders(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		l := drawing{nodes: 7, topics: 4, partitions: 12}.draw(rt, "").away(rt)
		plan := l.state(t).Leaders()
		for _, c := range plan {
			before := c.Partition.ReplicaNodes()
			if !slices.Equal(slices.Sorted(slices.Values(before)), slices.Sorted(slices.Values(c.Nodes))) ||
				c.Bytes != 0 {
				rt.Fatalf("from %v to %v", before, c.Nodes)
			}
			if c.Nodes[0] == before[0] {
				continue
			}
			if c.Nodes[0] == l.dead || c.Nodes[0] == l.drain || (before[0] == l.dead && l.dead != l.drain) {
				rt.Fatalf("from %v to %v with %d dead and %d draining", before, c.Nodes, l.dead, l.drain)
			}
		}
		next := l.after(plan).state(t)
		if again := next.Leaders(); len(again) > 0 {
			rt.Fatalf("a second plan of %d changes", len(again))
		}
		for p := range next.Image.RaftGroups() {
			nodes := p.ReplicaNodes()
			other := slices.ContainsFunc(nodes, func(n ident.NodeID) bool { return n != l.drain && n != l.dead })
			if p.Kind == ident.KindPartition && nodes[0] == l.drain && other && next.hasQuorum(p) {
				rt.Fatalf("%s on %v: node %d drains", p.Name(), nodes, l.drain)
			}
		}
	})
}

// threeNodes returns a layout of one topic with three replicas of each partition, whose preferred leaders are given.
func threeNodes(leaders ...ident.NodeID) layout {
	l := layout{
		racks:  make([]string, 3),
		topics: make([][][]ident.NodeID, 1),
		size:   map[ident.RaftGroupID]int64{},
		load:   map[ident.RaftGroupID]int64{},
	}
	for _, n := range leaders {
		l.topics[0] = append(l.topics[0], []ident.NodeID{n, n%3 + 1, (n+1)%3 + 1})
	}
	return l
}

// newLeaders counts the changes that give their group another preferred leader.
func newLeaders(plan []Change) int {
	n := 0
	for _, c := range plan {
		if c.Nodes[0] != c.Partition.ReplicaNodes()[0] {
			n++
		}
	}
	return n
}

// After a node has returned, it gets back its share of the leaderships, with as few changes as possible.
func TestLeadersAfterRestart(t *testing.T) {
	t.Parallel()
	var on []ident.NodeID
	for i := range 90 {
		on = append(on, ident.NodeID(i%2+1))
	}
	l := threeNodes(on...)
	plan := l.state(t).Leaders()
	_, leaders := l.after(plan).counts()
	if newLeaders(plan) != 30 || !slices.Equal(leaders, []int{30, 30, 30}) {
		t.Errorf("%d new leaders, afterwards %v", newLeaders(plan), leaders)
	}
}

// Busy partitions are led by different nodes. While their loads vary by 8 %, nothing changes any more.
func TestLeadersByLoad(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(rt *rapid.T) {
		var on []ident.NodeID
		for i := range 60 {
			on = append(on, ident.NodeID(i/20+1))
		}
		l := threeNodes(on...)
		const mib = 1 << 20
		for g := range ident.RaftGroupID(62) {
			l.load[g] = mib
		}
		for g := range ident.RaftGroupID(12) { // all on node 1
			l.load[g+2] = int64(rapid.IntRange(5, 30).Draw(rt, "load")) * mib
		}
		plan, _ := l.state(t).Relieve(everyone)
		l = l.after(plan)
		loads := make([]int64, 3)
		for i, p := range l.topics[0] {
			loads[p[0]-1] += l.load[ident.RaftGroupID(i+2)]
		}
		_, counts := l.counts()
		mean := (loads[0] + loads[1] + loads[2]) / 3
		// The planner exchanges one pair of partitions after another. That can end slightly above loadLimits.most.
		if slices.Max(loads) > mean*125/100 || !evenEnough(counts) || newLeaders(plan) > 16 {
			rt.Fatalf("%d new leaders, loads %v, leaders %v", newLeaders(plan), loads, counts)
		}
		if slices.Max(loads) > mean*105/100 {
			return // the partitions do not allow more, so small changes may matter
		}
		steady := l.load
		for range 10 {
			l.load = map[ident.RaftGroupID]int64{}
			for g := range ident.RaftGroupID(62) {
				l.load[g] = steady[g] * int64(rapid.IntRange(92, 108).Draw(rt, "percent")) / 100
			}
			if again, _ := l.state(t).Relieve(everyone); len(again) > 0 {
				rt.Fatalf("%d changes because the loads vary", len(again))
			}
		}
	})
}

// Large partitions change places with small ones until no node has far more bytes than the others.
func TestEvenBytes(t *testing.T) {
	t.Parallel()
	l := layout{racks: make([]string, 3), topics: make([][][]ident.NodeID, 1), size: map[ident.RaftGroupID]int64{}}
	const gib = 1 << 30
	for i := range 30 {
		n := ident.NodeID(i/10 + 1)
		l.topics[0] = append(l.topics[0], []ident.NodeID{n})
		l.size[ident.RaftGroupID(i+2)] = gib
		if n == 1 {
			l.size[ident.RaftGroupID(i+2)] = 20 * gib
		}
	}
	plan := l.state(t).Even()
	bytes, moved := make([]int64, 3), int64(0)
	for i, p := range l.after(plan).topics[0] {
		bytes[p[0]-1] += l.size[ident.RaftGroupID(i+2)] / gib
	}
	for _, c := range plan {
		moved += c.Bytes / gib
	}
	replicas, _ := l.after(plan).counts()
	if slices.Max(bytes) > 73*125/100 || moved > 150 || slices.Max(replicas) > 11 {
		t.Errorf("%d GiB moved, afterwards %v GiB and %v replicas", moved, bytes, replicas)
	}
	for g := range l.size { // a difference of 10 % is not worth the transfer
		l.size[g] = 100 * gib
		if g < 12 {
			l.size[g] = 110 * gib
		}
	}
	if plan := l.state(t).Even(); len(plan) > 0 {
		t.Errorf("%d changes for 10 %%", len(plan))
	}
}

// A new node gets its share of each topic.
func TestEvenTopics(t *testing.T) {
	t.Parallel()
	l := layout{racks: make([]string, 4)}
	for range 4 {
		l.topics = append(l.topics, threeNodes(1, 2, 3, 1).topics[0])
	}
	next := l.after(l.state(t).Even())
	for i, parts := range next.topics {
		on := 0
		for _, nodes := range parts {
			if slices.Contains(nodes, 4) {
				on++
			}
		}
		if on != 3 {
			t.Errorf("topic %d: %d of 12 replicas on node 4", i, on)
		}
	}
	if _, leaders := next.counts(); !evenEnough(leaders) {
		t.Errorf("preferred leaders %v", leaders)
	}
}

// Node 1 can give no replica to the nodes of rack y, because the other replicas of its partitions are there. Node 6
// takes one from it and gives another one.
func TestEvenByDetour(t *testing.T) {
	t.Parallel()
	l := layout{racks: []string{"x", "y", "y", "y", "y", "z", "x"}, topics: [][][]ident.NodeID{
		{{1, 2}, {1, 3}, {1, 4}, {6, 7}, {6, 7}},
		{{5}},
	}}
	if replicas, _ := l.after(l.state(t).Even()).counts(); slices.Max(replicas) > 2 {
		t.Errorf("replicas %v", replicas)
	}
}

// Partitions that change their racks because the racks became known.
func TestEvenRacks(t *testing.T) {
	t.Parallel()
	l := layout{racks: []string{"a", "a", "b", "b"}, topics: [][][]ident.NodeID{{{1, 2}, {1, 2}, {3, 4}, {3, 4}}}}
	for i, nodes := range l.after(l.state(t).Even()).topics[0] {
		if l.unevenRacks(nodes) != 2 {
			t.Errorf("partition %d on %v, in one rack", i, nodes)
		}
	}
}

// benchmarkCluster has 10,000 partitions with three replicas on the first of 20 nodes.
func benchmarkCluster(b *testing.B, used, topics int) State {
	b.Helper()
	m := newCluster(b, used)
	for i := range topics {
		m.topic(fmt.Sprint("t", i), int32(10000/topics), 3)
	}
	for n := used + 1; n <= 20; n++ {
		m.must(registration(n))
	}
	size := func(g ident.RaftGroupID) int64 { return int64(g%100) << 26 }
	return State{Image: m.Image(), Cluster: healthy(m.Image()), Size: size, Load: size}
}

// BenchmarkEven measures the plan for a cluster of 20 nodes of which some have just joined.
func BenchmarkEven(b *testing.B) {
	for _, used := range []int{3, 15, 20} {
		for _, topics := range []int{1, 100, 5000} {
			b.Run(fmt.Sprintf("%dof20/%dtopics", used, topics), func(b *testing.B) {
				s := benchmarkCluster(b, used, topics)
				for b.Loop() {
					if plan := s.Even(); len(plan) == 0 && used < 20 {
						b.Fatal("no plan")
					}
				}
			})
		}
	}
}
