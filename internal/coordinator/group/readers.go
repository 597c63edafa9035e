package group

import (
	"maps"
	"slices"
)

// Readers returns those of the topics to which members subscribe, for each consumer group that has such members.
func (c *following) Readers(topics []string) map[string][]string {
	all := map[string][]string{}
	c.shard.Do(func() {
		for _, id := range slices.AppendSeq(slices.Collect(maps.Keys(c.live.groups)), maps.Keys(c.live.nextGen)) {
			code, subscribed := c.live.mayDeleteOffsets(id) // it refuses groups whose members are no consumers
			for _, topic := range topics {
				if code == 0 && subscribed(topic) {
					all[id] = append(all[id], topic)
				}
			}
		}
	})
	return all
}
