package group

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
)

// This file has the leader's part of the bindings: it adds them to commits, and keeps them up to date.

const (
	// readMetadataTimeout bounds the wait of an OffsetFetch for a current Image.
	readMetadataTimeout = 2 * time.Second
	// unbindRetry is the time after which the leader checks that a downgrade has left no binding.
	unbindRetry = 2 * time.Second
)

// writesBindings reports whether entries may have bindings.
func (c *liveGroups) writesBindings() bool {
	switch {
	case c.cluster == nil:
		return false
	case c.cluster.Current():
		return c.cluster.Supports(feature.TopicBindings)
	}

	// The cluster version is unknown after a start. But if the state has bindings, all replicas can read them.
	return c.HasBindings()
}

// HasBindings reports whether the state of this replica has bindings, which release 0.10 cannot read.
func (c *liveGroups) HasBindings() bool {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	return c.sm.st.bindings.Len() > 0
}

// bound returns an entry with offsets of a group together with the bindings to the present topics.
func (c *liveGroups) bound(group string, cs []committed, commit []byte) []byte {
	if !c.writesBindings() {
		return commit
	}
	topics := presentTopics(c.cluster.Image(), sortedSet(topicRuns(cs)))
	return encodeBound(c.nowMs(), boundEntry{group, topics, commit})
}

func presentTopics(img *metadata.Image, names []string) []boundTopic {
	all := make([]boundTopic, len(names))
	for i, name := range names {
		t := img.Topic(name)
		all[i] = boundTopic{name: name, binding: bindingTo(t)}
		// A closed topic must not replace the offsets of the restored topic that is about to take its place.
		if t != nil && t.Closed == 0 {
			all[i].replacesBelow = all[i].first
		}
	}
	return all
}

// prepareFetch returns once an OffsetFetch can be answered from the state and the Image. topics is nil for all topics.
func (c *offsetRequests) prepareFetch(
	ctx context.Context, group string, topics []kmsg.OffsetFetchRequestGroupTopic,
) error {
	if err := c.shard.Confirm(ctx); err != nil || c.live.cluster == nil {
		return err
	}

	// A consumer that gets no offset because this node lacks its topic or partition would start at the end.
	mayLack := c.mayLackTopic(group, topics)
	if mayLack || !c.live.cluster.Current() {
		reading, cancel := context.WithTimeout(ctx, readMetadataTimeout)
		defer cancel()
		if err := c.readMetadata(reading); err != nil && mayLack && topics != nil {
			return err
		}
	}

	// Some consumers commit only after their first record, and partitions can be added before that.
	unbound := c.unboundSubscriptions(group, topics)
	if len(unbound) == 0 {
		return nil
	}
	done := make(chan error, 1)
	c.shard.Do(func() { c.live.proposeBindings(group, unbound, func(err error) { done <- err }) })
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// mayLackTopic reports whether the Image may be too old for a binding of the group, or for a requested partition.
func (c *offsetRequests) mayLackTopic(group string, topics []kmsg.OffsetFetchRequestGroupTopic) bool {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	st, img := c.sm.st, c.live.cluster.Image()
	isUnknown := func(b binding, name string) bool { return !b.isOf(img.Topic(name)) && !b.isGone(img, name) }

	if topics == nil {
		for k, b := range ofGroup(st.bindings.Map, group) {
			if isUnknown(b, k.topic) {
				return true
			}
		}
	}
	return slices.ContainsFunc(topics, func(asked kmsg.OffsetFetchRequestGroupTopic) bool {
		b, bound := st.binding(group, asked.Topic)
		t := img.Topic(asked.Topic)
		if !bound || !b.isOf(t) {
			return bound && isUnknown(b, asked.Topic)
		}
		return slices.ContainsFunc(asked.Partitions, func(n int32) bool { return int(n) >= len(t.Partitions) })
	})
}

// unboundSubscriptions returns the requested topics to which members subscribe, and to which the group is not bound.
func (c *offsetRequests) unboundSubscriptions(group string, topics []kmsg.OffsetFetchRequestGroupTopic) []string {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	st, img := c.sm.st, c.live.cluster.Image()

	var names []string
	for _, asked := range topics {
		b, _ := st.binding(group, asked.Topic)
		if t := img.Topic(asked.Topic); t != nil && !b.isOf(t) {
			names = append(names, asked.Topic)
		}
	}
	g := st.group(group)
	if len(names) == 0 || !g.hasMembers() || g.isShare() {
		return nil
	}

	subscribed := g.subscribed()
	return sortedSet(slices.DeleteFunc(names, func(name string) bool { return !subscribed(name) }))
}

// proposeBindings binds a group to the present topics with these names, if the cluster version allows. The lock is held.
func (c *liveGroups) proposeBindings(group string, names []string, done func(error)) {
	err := c.shard.Err()
	if err != nil || !c.writesBindings() {
		c.shard.Later(func() { done(err) })
		return
	}
	c.propose(encodeBound(c.nowMs(), boundEntry{group: group, topics: presentTopics(c.cluster.Image(), names)}), done)
}

// sweepBindings brings the bindings of a state in line with the cluster version, the topics and the groups.
func (c *sweeper) sweepBindings(sw sweep) {
	cluster := c.live.cluster
	switch {
	case cluster == nil || !cluster.Current():
	case cluster.Supports(feature.TopicBindings):
		c.dropUnusedBindings(sw)
		c.addMissingBindings(sw.st.viewIn(cluster))
	case sw.st.bindings.Len() > 0:
		c.shard.Do(c.unbindAll)
	}
}

// unbindAll removes all bindings for a downgrade. The lock is held.
func (c *sweeper) unbindAll() {
	if c.shard.Err() != nil {
		return
	}
	c.propose(encodeUnbindAll(c.nowMs()), func(error) {})

	// The entry may fail, or overtake the last commit with a binding.
	c.shard.At(time.Now().Add(unbindRetry), func(time.Time) {
		if c.live.HasBindings() {
			c.dropTopics(nil)
		}
	})
}

// dropUnusedBindings removes the bindings without offsets whose topic or group is gone, or whose members have left the
// topic.
func (c *sweeper) dropUnusedBindings(sw sweep) {
	st, img := sw.st, c.live.cluster.Image()
	unused := deletions{c: c, kind: kindDeleteOffsets, sw: &sw}
	st.bindings.Scan(func(key string, b binding) bool {
		k := decodeKey(key)
		if st.hasOffsetsIn(k.group, k.topic) {
			return true
		}
		if g := st.group(k.group); g == nil || b.isGone(img, k.topic) || subscribersOf(g).HaveLeft(k.topic) {
			unused.add(deleted{offsetKey{k.group, k.topic, -1}, 0}) // no offset has this key
		}
		return true
	})
	unused.flush()
}

// addMissingBindings binds the groups of earlier releases to their topics. It also renews the bindings to a topic that
// was cloned, or whose mirroring has changed.
func (c *sweeper) addMissingBindings(v offsetView) {
	v.st.groups.Scan(func(id string, g *groupState) bool {
		if g.isShare() {
			return true
		}
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(v.topicsOf(id, g))), func(name string) bool {
			t := v.img.Topic(name)
			b, bound := v.st.binding(id, name)
			return t == nil || (bound && (!b.isOf(t) || b.renewed(bindingTo(t)) == b))
		})
		if len(names) > 0 {
			c.shard.Do(func() { c.live.proposeBindings(id, names, func(error) {}) }) // the next sweep repeats it
		}
		return true
	})
}
