package assign

import (
	"cmp"
	"slices"
)

// Share gives all partitions of a pool the same number of members: the lowest with which each subscriber gets a
// partition. The subscribers get equally many partitions of the pool, or one more. They keep those that they have,
// where this is possible.
func Share(sizes []int32, members []Member) [][]Partition {
	result := make([][]Partition, len(members))
	pools := makePools(sizes, members, false)
	for i := range pools {
		p := &pools[i]
		sharing := divideUp(len(p.claims), len(p.partitions))
		places := sharing * len(p.partitions)
		each, more := places/len(p.claims), places%len(p.claims)
		// Members with few partitions of the earlier pools are the first to get one more.
		slices.SortStableFunc(p.claims, func(a, b claim) int {
			return cmp.Compare(len(result[a.member]), len(result[b.member]))
		})
		h := newHand(p, sharing)
		for c := range p.claims {
			p.claims[c].gets = each
			h.keep(c)
		}
		more = h.keepOneMore(more)
		h.fill()
		h.giveOneMore(each, more)
		h.addTo(result)
	}
	return sorted(result)
}

// keepOneMore lets up to n claims keep another partition, and returns how many of n are left.
func (h *hand) keepOneMore(n int) int {
	for i := 0; i < len(h.claims) && n > 0; i++ {
		c := &h.claims[i]
		c.gets++
		h.keep(i)
		if len(h.given[i]) == c.gets {
			n--
		} else {
			c.gets--
		}
	}
	return n
}

// giveOneMore gives the last n places to claims that have the usual number of partitions. There is always such a claim
// without the partition: n is lower than the number of partitions, so more claims are left than a partition has
// members.
func (h *hand) giveOneMore(usual, n int) {
	first := 0 // all earlier claims have one more already
	for partition := int32(0); n > 0; n-- {
		for h.room[partition] == 0 {
			partition++
		}
		for len(h.given[first]) > usual {
			first++
		}
		i := first
		for len(h.given[i]) > usual || slices.Contains(h.given[i], partition) {
			i++
		}
		h.give(i, partition)
	}
}
