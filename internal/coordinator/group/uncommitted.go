package group

import (
	"iter"
	"maps"
	"slices"

	"chronik/internal/coordinator/group/redrivenotes"
)

// Uncommitted iterates over the partitions in which a consumer group has no offset, although it has one elsewhere in
// their topic, or a member subscribes to the topic. Their offset is -1.
func (p *Positions) Uncommitted() iter.Seq[CommittedOffset] {
	return func(yield func(CommittedOffset) bool) {
		offsets := p.st.viewIn(p.cluster)
		topics := catalog{offsets.img}
		p.st.groups.Scan(func(id string, g *groupState) bool {
			if g.isShare() {
				return true
			}
			committed := offsets.topicsOf(id, g)
			for _, name := range slices.Sorted(maps.Keys(committed)) {
				t, _ := topics.Topic(name) // without partitions if it does not exist
				for n := committed[name]; n < t.Partitions; n++ {
					none := CommittedOffset{Group: id, Topic: name, Partition: n, Offset: -1}
					if !offsets.isListed(offsetKey{id, name, n}) && !yield(none) {
						return false
					}
				}
			}
			return true
		})
	}
}

// topicsOf returns the topics that a consumer group reads or has read. Each has a partition below which all have an
// offset.
func (v offsetView) topicsOf(id string, g *groupState) map[string]int32 {
	names := map[string]int32{}
	topic, next := "", int32(0)
	for k, o := range v.listedOf(id) {
		if redrivenotes.IsTicket(id, o.Metadata) {
			continue
		}
		if k.topic != topic {
			topic, next = k.topic, 0
		}
		if k.partition == next && o.Offset >= 0 {
			next++
		}
		names[topic] = next
	}

	add := func(name string) { names[name] = max(names[name], 0) }
	if g.nextGen != nil {
		for _, t := range g.nextGen.Topics {
			add(t.Name)
		}
	}
	if g.meta != nil && g.meta.ProtocolType == consumerProtocol {
		for i := range g.meta.Members {
			subscribed, _ := subscribedTopics(g.meta.Members[i].Subscription) // a malformed one names no topic
			for _, name := range subscribed {
				add(name)
			}
		}
	}
	return names
}

// SelfAssigned returns the topics in which the consumers of a group assign partitions to themselves.
func (p *Positions) SelfAssigned(id string) map[string]bool { return p.st.selfAssigned(p.cluster, id) }

// SelfAssigned is that of Positions, for the present.
func (c *offsetRequests) SelfAssigned(id string) map[string]bool {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	return c.sm.st.selfAssigned(c.live.cluster, id)
}

// selfAssigned is true for the topics in which all offsets were committed after the last member had left, if there ever
// was one. An older offset is that of a subscriber which has stopped, and all partitions wait for it.
func (s *state) selfAssigned(cluster Cluster, id string) map[string]bool {
	g := s.group(id)
	if g == nil || g.hasMembers() {
		return nil
	}

	topics := map[string]bool{}
	for k, o := range s.viewIn(cluster).storedOf(id) {
		if soFar, seen := topics[k.topic]; soFar || !seen {
			topics[k.topic] = o.CommitMs > g.emptySinceMs() && !s.isNote(cluster, k)
		}
	}
	return topics
}
