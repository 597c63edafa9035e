package assign

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
)

type assignor func([]int32, []Member) [][]Partition

var assignors = map[string]assignor{"uniform": Uniform, "range": Range, "share": Share}

// group is the input of an assignor.
type group struct {
	sizes   []int32
	members []Member
}

// randomGroup returns a group whose members also have partitions of others, and some that do not exist.
func randomGroup(r *rand.Rand, topics, size, members int) group {
	g := group{make([]int32, 1+r.IntN(topics)), make([]Member, r.IntN(members+1))}
	for t := range g.sizes {
		g.sizes[t] = r.Int32N(int32(size) + 1)
	}
	subscribes, has := 0.4+r.Float64(), r.Float64()*0.7
	for i := range g.members {
		m := &g.members[i]
		for t := int32(-1); int(t) <= len(g.sizes); t++ {
			if r.Float64() < subscribes {
				m.Topics = append(m.Topics, t)
			}
			for n := int32(-1); int(n) <= size; n++ {
				if r.Float64() < has {
					m.Has = append(m.Has, Partition{t, n})
				}
			}
		}
	}
	return g
}

// equalGroup returns a group whose members subscribe to all topics and have nothing.
func equalGroup(members int, sizes ...int32) group {
	g := group{sizes, make([]Member, members)}
	for i := range g.members {
		for t := range sizes {
			g.members[i].Topics = append(g.members[i].Topics, int32(t))
		}
	}
	return g
}

// having returns the group after its first members have got these partitions.
func (g group) having(result [][]Partition) group {
	g.members = slices.Clone(g.members)
	for i := range min(len(result), len(g.members)) {
		g.members[i].Has = result[i]
	}
	return g
}

// subscribers returns the partitions that have subscribers, and these.
func (g group) subscribers() (all []Partition, of map[Partition][]int) {
	of = map[Partition][]int{}
	for t, size := range g.sizes {
		for n := range size {
			p := Partition{int32(t), n}
			for i, m := range g.members {
				if slices.Contains(m.Topics, p.Topic) {
					of[p] = append(of[p], i)
				}
			}
			if of[p] != nil {
				all = append(all, p)
			}
		}
	}
	return all, of
}

// assign runs an assignor, checks the rules of all assignors, and also returns the members of each partition.
func (g group) assign(t *testing.T, f assignor) ([][]Partition, map[Partition][]int) {
	t.Helper()
	before := fmt.Sprint(g)
	result := f(g.sizes, g.members)
	if len(result) != len(g.members) || fmt.Sprint(g) != before || !reflect.DeepEqual(result, f(g.sizes, g.members)) {
		t.Fatalf("%s: %v: the number of lists is wrong, the input has changed, or a second run differs", before, result)
	}
	all, subscribers := g.subscribers()
	owners := map[Partition][]int{}
	for i, list := range result {
		for j, p := range list {
			if !slices.Contains(subscribers[p], i) || (j > 0 && Compare(list[j-1], p) >= 0) {
				t.Fatalf("%v: %v: member %d must not have %v there", g, result, i, p)
			}
			owners[p] = append(owners[p], i)
		}
	}
	if len(owners) != len(all) {
		t.Fatalf("%v: %v: %d of %d partitions have a member", g, result, len(owners), len(all))
	}
	return result, owners
}

// score is lower for a better assignment: first by the sum of the squared loads, then by the partitions that move.
func (g group) score(owners map[Partition][]int) (score [2]int) {
	loads := make([]int, len(g.members))
	for p, members := range owners {
		holder := slices.IndexFunc(g.members, func(m Member) bool {
			return slices.Contains(m.Has, p) && slices.Contains(m.Topics, p.Topic)
		})
		for _, m := range members {
			score[0] += 2*loads[m] + 1
			loads[m]++
			if m != holder {
				score[1]++
			}
		}
	}
	return score
}

// bestScore tries all assignments with one member for each partition.
func (g group) bestScore() [2]int {
	all, subscribers := g.subscribers()
	moves := map[Partition][]int{}
	for _, p := range all {
		for _, m := range subscribers[p] {
			moves[p] = append(moves[p], g.score(map[Partition][]int{p: {m}})[1])
		}
	}
	// The fewest moves for each combination of loads, partition by partition.
	fewest := map[[8]int8]int{{}: 0}
	for _, p := range all {
		next := map[[8]int8]int{}
		for loads, moved := range fewest {
			for i, m := range subscribers[p] {
				loads[m]++
				if old, ok := next[loads]; !ok || moved+moves[p][i] < old {
					next[loads] = moved + moves[p][i]
				}
				loads[m]--
			}
		}
		fewest = next
	}
	best := [2]int{1 << 30}
	for loads, moved := range fewest {
		score := [2]int{0, moved}
		for _, n := range loads {
			score[0] += int(n) * int(n)
		}
		if slices.Compare(score[:], best[:]) < 0 {
			best = score
		}
	}
	return best
}

func TestUniformIsTheBestAssignment(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	// The first group is a rare one: a member without a path that meets its bound is still cheaper than the next.
	groups := []group{{[]int32{1, 3, 3, 3}, []Member{
		{[]int32{1, 3}, []Partition{{1, 2}, {3, 1}}},
		{[]int32{0, 1, 2, 3}, []Partition{{0, 0}, {2, 0}, {2, 2}, {3, 0}}},
		{[]int32{3}, nil},
		{[]int32{2}, []Partition{{2, 1}}},
	}}}
	for range 3000 {
		groups = append(groups, randomGroup(r, 6, 3, 5))
	}
	for _, g := range groups {
		result, owners := g.assign(t, Uniform)
		if got, best := g.score(owners), g.bestScore(); got != best {
			t.Fatalf("%v: %v has the squared loads and moves %v, the best are %v", g, result, got, best)
		}
	}
}

// TestNothingMovesWithoutAChange also checks the rules of all assignors with larger groups.
func TestNothingMovesWithoutAChange(t *testing.T) {
	r := rand.New(rand.NewPCG(2, 2))
	for name, f := range assignors {
		for range 150 {
			g := randomGroup(r, 8, 10, 20)
			first, _ := g.assign(t, f)
			if second, _ := g.having(first).assign(t, f); !reflect.DeepEqual(first, second) {
				t.Fatalf("%s: %v: %v becomes %v", name, g, first, second)
			}
		}
	}
}

func TestEachMemberGetsAPartOfEachTopic(t *testing.T) {
	for name, f := range assignors {
		alone, _ := equalGroup(1, 6, 6, 6).assign(t, f)
		for _, g := range []group{equalGroup(3, 6, 6, 6), equalGroup(3, 6, 6, 6).having(alone)} {
			result, _ := g.assign(t, f)
			for _, list := range result {
				var topics [3]int
				for _, p := range list {
					topics[p.Topic]++
				}
				if topics != [3]int{2, 2, 2} {
					t.Errorf("%s: %v", name, result)
				}
			}
		}
	}
}

func TestRange(t *testing.T) {
	g := equalGroup(3, 5, 5, 2)
	g.members[0].Topics = []int32{0, 1, 1}
	g.members[2].Has = []Partition{{0, 0}}
	got, _ := g.assign(t, Range)
	want := [][]Partition{
		{{0, 0}, {0, 1}, {1, 0}, {1, 1}}, {{0, 2}, {0, 3}, {1, 2}, {1, 3}, {2, 0}}, {{0, 4}, {1, 4}, {2, 1}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestRangesAreEqualAndInOrder(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 3))
	for range 500 {
		g := randomGroup(r, 4, 9, 6)
		result, owners := g.assign(t, Range)
		all, subscribers := g.subscribers()
		for _, p := range all {
			size, n := int(g.sizes[p.Topic]), len(subscribers[p])
			start := func(rank int) int { return rank*(size/n) + min(rank, size%n) }
			rank := slices.Index(subscribers[p], owners[p][0])
			if len(owners[p]) != 1 || int(p.Number) < start(rank) || int(p.Number) >= start(rank+1) {
				t.Fatalf("%v: %v: %v has the members %v", g, result, p, owners[p])
			}
		}
	}
}

func TestShareIsBalanced(t *testing.T) {
	r := rand.New(rand.NewPCG(4, 4))
	for range 2000 {
		g := randomGroup(r, 3, 5, 12)
		result, owners := g.assign(t, Share)
		all, subscribers := g.subscribers()
		pools := map[string][]Partition{}
		for _, p := range all {
			pools[fmt.Sprint(subscribers[p])] = append(pools[fmt.Sprint(subscribers[p])], p)
		}
		for _, pool := range pools {
			members := subscribers[pool[0]]
			loads := make([]int, len(members))
			for _, p := range pool {
				if len(owners[p]) != divideUp(len(members), len(pool)) {
					t.Fatalf("%v: %v: %v has the members %v", g, result, p, owners[p])
				}
				for _, m := range owners[p] {
					loads[slices.Index(members, m)]++
				}
			}
			if least := slices.Min(loads); least == 0 || slices.Max(loads) > least+1 {
				t.Fatalf("%v: %v: the members %v have %v partitions of %v", g, result, members, loads, pool)
			}
		}
	}
}

// TestShareMovesLittle lets members join and leave, one at a time.
func TestShareMovesLittle(t *testing.T) {
	for size := 1; size <= 8; size++ {
		var last [][]Partition
		for step := 1; step < 40; step++ {
			members := min(step, 40-step)
			if members < len(last) {
				last = slices.Delete(last, step%len(last), step%len(last)+1)
			}
			g := equalGroup(members, int32(size)).having(last)
			result, owners := g.assign(t, Share)
			if members <= size && len(last) <= members && members <= 5 && g.score(owners) != g.bestScore() {
				t.Errorf("%v: %v does not have the fewest moves", g, result)
			}
			for i, had := range last {
				kept := func(p Partition) bool { return slices.Contains(result[i], p) }
				if step <= 20 && !slices.ContainsFunc(had, kept) {
					t.Errorf("%v: %v: member %d loses all its partitions when another joins", g, result, i)
				}
			}
			last = result
		}
	}
}

// BenchmarkAssign has 1,000 members and 10,000 partitions. A mixed member subscribes to a random half of the topics.
func BenchmarkAssign(b *testing.B) {
	r := rand.New(rand.NewPCG(5, 5))
	mixed := equalGroup(1000, slices.Repeat([]int32{100}, 100)...)
	for i := range mixed.members {
		m := &mixed.members[i]
		m.Topics = slices.DeleteFunc(m.Topics, func(int32) bool { return r.IntN(2) == 0 })
	}
	for shape, g := range map[string]group{
		"1 topic": equalGroup(1000, 10000), "1000 topics": equalGroup(1000, slices.Repeat([]int32{10}, 1000)...),
		"mixed": mixed,
	} {
		for name, f := range assignors {
			for change, before := range map[string]int{"all join": 0, "half join": 500, "one joins": 999} {
				g := g.having(f(g.sizes, g.members[:before]))
				b.Run(name+"/"+shape+"/"+change, func(b *testing.B) {
					for b.Loop() {
						f(g.sizes, g.members)
					}
				})
			}
		}
	}
}
