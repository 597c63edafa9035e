package assign

import (
	"cmp"
	"iter"
	"slices"
)

// Partition is a partition of a topic. Topic is an index into the sizes, which are the topics' numbers of partitions.
type Partition struct{ Topic, Number int32 }

// Compare orders partitions by topic and number.
func Compare(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Number, b.Number))
}

// Member is a member of a group. Both lists are sorted.
type Member struct {
	// Topics is its subscription.
	Topics []int32
	// Has is its last assignment. Partitions that do not exist, or are not subscribed, are ignored.
	Has []Partition
}

// subscribed yields each of the member's topics once, if it has partitions.
func (m *Member) subscribed(sizes []int32) iter.Seq[int32] {
	return func(yield func(int32) bool) {
		last := int32(-1)
		for _, t := range m.Topics {
			if t <= last || int(t) >= len(sizes) || sizes[t] <= 0 {
				continue
			}
			last = t
			if !yield(t) {
				return
			}
		}
	}
}

// Range divides each topic into ranges, and gives them to its subscribers in the order of the members. The first ones
// get one partition more. So topics with the same size and the same subscribers are divided in the same way, as joins
// need it.
func Range(sizes []int32, members []Member) [][]Partition {
	waiting := make([]int32, len(sizes)) // subscribers without a range
	for i := range members {
		for t := range members[i].subscribed(sizes) {
			waiting[t]++
		}
	}
	next := make([]int32, len(sizes))
	result := make([][]Partition, len(members))
	for i := range members {
		for t := range members[i].subscribed(sizes) {
			for range divideUp(int(sizes[t]-next[t]), int(waiting[t])) {
				result[i] = append(result[i], Partition{t, next[t]})
				next[t]++
			}
			waiting[t]--
		}
	}
	return result
}

func divideUp(a, b int) int { return (a + b - 1) / b }

func sorted(result [][]Partition) [][]Partition {
	for _, list := range result {
		slices.SortFunc(list, Compare)
	}
	return result
}
