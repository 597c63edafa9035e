package group

import "time"

// scheduleRetention looks for expired offsets at every interval.
func (c *sweeper) scheduleRetention(now time.Time) {
	c.shard.At(now.Add(c.interval), func(now time.Time) {
		c.dropTopics(nil)
		expired, held := c.expired(), c.held()
		c.startSweep(func(st *state, k offsetKey, o *Offset) bool { return expired(st, k, o) && !held(k.topic) }, true)
		c.scheduleRetention(now)
	})
}

// held returns a function that reports whether a topic is held after a restore or recovery. Its offsets do not expire,
// because the groups could not commit while the cluster was lost. A node that has no metadata yet must assume it.
func (c *sweeper) held() func(topic string) bool {
	if c.live.cluster == nil {
		return func(string) bool { return false }
	}
	img := c.live.cluster.Image()
	return func(topic string) bool {
		t := img.Topic(topic)
		return img.ClusterID == "" || (t != nil && t.Hold != nil)
	}
}

// HeldOffsets counts, for each topic, the offsets that would have expired without its hold. serves is false if the
// Coordinator does not serve.
func (c *sweeper) HeldOffsets() (byTopic map[string]int, serves bool) {
	var st *state
	var expired offsetFilter
	c.shard.Do(func() {
		if c.shard.Err() == nil {
			st, expired = c.sm.view(), c.expired()
		}
	})
	if st == nil {
		return nil, false
	}
	byTopic, held := map[string]int{}, c.held()
	for k, o := range st.viewIn(c.live.cluster).storedFrom("") {
		if held(k.topic) && expired(st, k, o) {
			byTopic[k.topic]++
		}
	}
	return byTopic, true
}

// expired returns a filter by age, at the date that the cluster has reached:
//
//   - In a consumer group without members, the offsets expire the retention time after the group's last commit, or
//     after the last member has left if that is later. A consumer that assigns its partitions itself is no member, and
//     may commit only the offsets that have changed. It still needs those of its idle partitions.
//   - If consumers are its members, the offsets of topics to which none of them subscribes
//     expire the retention time after their commit.
//   - A commit with an expiry of its own expires then.
//   - None expires while an open transaction has an offset of the same partition.
//   - Notes about dead-letter records do not expire.
func (c *sweeper) expired() offsetFilter {
	nowMs, keepMs := c.reached().UnixMilli(), c.settings().OffsetsRetention.Milliseconds()
	var last *groupState
	var isUsed func(topic string) bool
	return func(st *state, k offsetKey, o *Offset) bool {
		g := st.group(k.group)
		end := max(o.CommitMs, g.emptySinceMs()) + keepMs
		if o.ExpireMs > 0 {
			end = o.ExpireMs
		}
		if nowMs < end || st.isPending(k) || st.isNote(c.live.cluster, k) {
			return false
		}
		if !g.hasMembers() && o.ExpireMs > 0 {
			return true
		}
		if g != last { // the offsets of a consumer group follow each other
			last, isUsed = g, st.viewIn(c.live.cluster).usedTopics(k.group, nowMs-keepMs)
		}
		return !isUsed(k.topic)
	}
}

// usedTopics returns a function that reports whether a group still uses its offsets in a topic. A group without members
// uses all of them if it has committed after sinceMs.
func (v offsetView) usedTopics(id string, sinceMs int64) func(topic string) bool {
	g := v.st.group(id)
	if g.hasMembers() {
		return g.subscribed()
	}

	active := false
	for _, o := range v.storedOf(id) {
		active = active || o.CommitMs > sinceMs
	}
	return func(string) bool { return active }
}

// subscribed returns a function that reports whether a member may subscribe to a topic.
func (g *groupState) subscribed() func(topic string) bool {
	if g.nextGen != nil {
		return g.nextGen.Subscribed()
	}
	metadata := make([][]byte, len(g.meta.Members))
	for i := range g.meta.Members {
		metadata[i] = g.meta.Members[i].Subscription
	}
	topics, err := topicsOf(metadata)
	known := g.meta.ProtocolType == consumerProtocol && err == nil // else the members are not consumers
	return func(topic string) bool { return !known || topics[topic] }
}
