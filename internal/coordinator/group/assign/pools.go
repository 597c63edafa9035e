package assign

// pool has the partitions of all topics with the same subscribers.
type pool struct {
	partitions []Partition // sorted
	claims     []claim     // one for each subscriber, in the order of the members
}

// claim connects a member with a pool to which it subscribes.
type claim struct {
	member, pool int32
	// had are the member's partitions so far, as indexes into those of the pool.
	had []int32
	// gets is the number of partitions that the member shall have.
	gets int
}

// classify gives the same number to topics with the same subscribers, and 0 to those without any.
func classify(sizes []int32, members []Member) []int32 {
	type division struct{ by, into int32 } // the member (from 1) that has last divided a class, and its part
	class, divisions := make([]int32, len(sizes)), make([]division, 1)
	for i := range members {
		by := int32(i + 1)
		for t := range members[i].subscribed(sizes) {
			old := class[t]
			if divisions[old].by != by {
				divisions[old] = division{by, int32(len(divisions))}
				divisions = append(divisions, division{})
			}
			class[t] = divisions[old].into
		}
	}
	return class
}

// makePools returns the pools. If exclusive is set and several members have a partition, it counts for the first.
func makePools(sizes []int32, members []Member, exclusive bool) []pool {
	var pools []pool
	type topicInPool struct{ pool, first, subscriber int32 } // first: the index of partition 0 in the pool
	inPool, byClass := make([]topicInPool, len(sizes)), map[int32]int32{}
	for t, class := range classify(sizes, members) {
		if class == 0 {
			continue
		}
		if _, ok := byClass[class]; !ok {
			byClass[class] = int32(len(pools))
			pools = append(pools, pool{})
		}
		p := &pools[byClass[class]]
		inPool[t] = topicInPool{pool: byClass[class], first: int32(len(p.partitions))}
		for n := range sizes[t] {
			p.partitions = append(p.partitions, Partition{int32(t), n})
		}
	}
	holders := make([][]int32, len(pools)) // the last member (from 1) that has each partition
	for i := range pools {
		holders[i] = make([]int32, len(pools[i].partitions))
	}
	for i := range members {
		m := int32(i)
		for t := range members[i].subscribed(sizes) {
			inPool[t].subscriber = m + 1
			if inPool[t].first == 0 { // the first topic of its pool
				p := &pools[inPool[t].pool]
				p.claims = append(p.claims, claim{member: m, pool: inPool[t].pool})
			}
		}
		for _, has := range members[i].Has {
			if !exists(sizes, has) || inPool[has.Topic].subscriber != m+1 {
				continue
			}
			at := inPool[has.Topic]
			holder, claims := &holders[at.pool][at.first+has.Number], pools[at.pool].claims
			if *holder == 0 || (!exclusive && *holder != m+1) {
				*holder = m + 1
				own := &claims[len(claims)-1]
				own.had = append(own.had, at.first+has.Number)
			}
		}
	}
	return pools
}

func exists(sizes []int32, p Partition) bool {
	return p.Topic >= 0 && int(p.Topic) < len(sizes) && p.Number >= 0 && p.Number < sizes[p.Topic]
}

// spread returns the list with n elements in front that are evenly spaced in it. A member that keeps these gives up a
// part of each topic, and not its last topics.
func spread(list []int32, n int) []int32 {
	if n >= len(list) {
		return list
	}
	result := make([]int32, len(list))
	front, back := 0, n
	for i, element := range list {
		if front*len(list) <= i*n && front < n {
			result[front] = element
			front++
		} else {
			result[back] = element
			back++
		}
	}
	return result
}

// hand gives the partitions of a pool to its subscribers.
type hand struct {
	*pool
	room  []int     // for each partition, the number of members that it still needs
	given [][]int32 // for each claim
}

// newHand prepares to give each partition to so many members.
func newHand(p *pool, members int) *hand {
	h := &hand{pool: p, room: make([]int, len(p.partitions)), given: make([][]int32, len(p.claims))}
	for i := range h.room {
		h.room[i] = members
	}
	return h
}

func (h *hand) give(claim int, partition int32) {
	h.given[claim] = append(h.given[claim], partition)
	h.room[partition]--
}

// keep gives a claim the partitions that it had, as far as it may have them. The others remain in had.
func (h *hand) keep(claim int) {
	c := &h.claims[claim]
	c.had = spread(c.had, c.gets-len(h.given[claim]))
	for ; len(c.had) > 0 && len(h.given[claim]) < c.gets; c.had = c.had[1:] {
		if h.room[c.had[0]] > 0 {
			h.give(claim, c.had[0])
		}
	}
}

// fill gives each claim its number of partitions. The claims take turns, so each gets a part of each topic. Either
// each partition has one member, or each claim that needs a partition has none and needs one.
func (h *hand) fill() {
	var needy []int
	for i := range h.claims {
		if len(h.given[i]) < h.claims[i].gets {
			needy = append(needy, i)
		}
	}
	for next := int32(0); len(needy) > 0; {
		left := needy[:0]
		for _, i := range needy {
			for h.room[next] == 0 {
				next++
			}
			h.give(i, next)
			if len(h.given[i]) < h.claims[i].gets {
				left = append(left, i)
			}
		}
		needy = left
	}
}

// addTo appends the partitions to the lists of their members.
func (h *hand) addTo(result [][]Partition) {
	for i, given := range h.given {
		m := h.claims[i].member
		for _, index := range given {
			result[m] = append(result[m], h.partitions[index])
		}
	}
}
