package group

import (
	"iter"
	"maps"
	"slices"

	"chronik/internal/coordinator/group/letternotes"
)

// Uncommitted iterates over the partitions in which a consumer group has no offset, although it has one elsewhere in
// their topic, or a member subscribes to the topic. Their offset is -1. It yields none unless the Coordinator serves.
func (c *offsetRequests) Uncommitted() iter.Seq[CommittedOffset] {
	return func(yield func(CommittedOffset) bool) {
		if !c.Ready() {
			return
		}
		st, topics := c.sm.view(), catalog{c.live.cluster.Image()}
		st.groups.Scan(func(id string, g *groupState) bool {
			if g.isShare() {
				return true
			}
			for _, name := range st.topicsOf(id, g) {
				t, _ := topics.Topic(name) // without partitions if it does not exist
				for n := range t.Partitions {
					none := CommittedOffset{Group: id, Topic: name, Partition: n, Offset: -1}
					if st.offset(offsetKey{id, name, n}) == nil && !yield(none) {
						return false
					}
				}
			}
			return true
		})
	}
}

// topicsOf returns the topics that a consumer group reads or has read, in order.
func (s *state) topicsOf(id string, g *groupState) []string {
	names := map[string]bool{}
	for k, o := range ofGroup(s.offsets.Map, id) {
		if !letternotes.IsTicket(id, o.Metadata) {
			names[k.topic] = true
		}
	}
	if g.nextGen != nil {
		for _, t := range g.nextGen.Topics {
			names[t.Name] = true
		}
	}
	if g.meta != nil && g.meta.ProtocolType == consumerProtocol {
		for i := range g.meta.Members {
			subscribed, _ := subscribedTopics(g.meta.Members[i].Subscription) // a malformed one names no topic
			for _, name := range subscribed {
				names[name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(names))
}
