package group

import (
	"maps"
	"slices"
)

// Readers returns those of the topics to which members subscribe, for each group that has such members.
func (c *following) Readers(topics []string) map[string][]string {
	all := map[string][]string{}
	c.shard.Do(func() {
		for _, id := range slices.AppendSeq(slices.Collect(maps.Keys(c.live.groups)), maps.Keys(c.live.nextGen)) {
			subscribed := c.live.subscriptionOf(id)
			for _, topic := range topics {
				if subscribed(topic) {
					all[id] = append(all[id], topic)
				}
			}
		}
	})
	return all
}

// subscriptionOf returns a function that reports whether a member of a group subscribes to a topic. Members that are no
// consumers subscribe to none. The lock is held, but the function does not need it.
func (c *liveGroups) subscriptionOf(id string) func(topic string) bool {
	none := func(string) bool { return false }
	stored := c.sm.group(id)
	switch g := c.nextGenOf(id, stored); {
	case g != nil && len(g.Members) == 0:
		return none
	case g != nil:
		return g.Subscribed()
	}
	if code, subscribed := c.mayDeleteOffsets(id); code == 0 {
		return subscribed
	}
	return none
}
