package group

import "chronik/internal/coordinator/group/fetchers"

// This file tells package consumerlag how far groups have read, and who reads for them.

// Positions has the offsets and the members of a shard's groups at one moment.
type Positions struct {
	st      *state
	cluster Cluster
}

// Positions returns nil unless the Coordinator serves.
func (c *offsetRequests) Positions() *Positions {
	if !c.Ready() {
		return nil
	}
	return &Positions{c.sm.view(), c.live.cluster}
}

// Subscribers are the stored members of a group.
type Subscribers struct {
	group      *groupState
	subscribed func(topic string) bool
}

func subscribersOf(g *groupState) Subscribers {
	if !g.hasMembers() {
		return Subscribers{}
	}
	return Subscribers{g, g.subscribed()}
}

// Subscribers returns the members of a group.
func (p *Positions) Subscribers(id string) Subscribers { return subscribersOf(p.st.group(id)) }

// Subscribers returns the present members of a group. For a consumer group, it also returns the topics that it reads or
// has read. Each has a partition below which all have an offset.
func (c *offsetRequests) Subscribers(id string) (_ Subscribers, topics map[string]int32) {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	g := c.sm.st.group(id)
	if g != nil && !g.isShare() {
		topics = c.sm.st.viewIn(c.live.cluster).topicsOf(id, g)
	}
	return subscribersOf(g), topics
}

// Exist reports whether the group has members.
func (s Subscribers) Exist() bool { return s.group != nil }

// HaveLeft reports whether the group has members, and it is certain that none subscribes to a topic.
func (s Subscribers) HaveLeft(topic string) bool { return s.Exist() && !s.subscribed(topic) }

// Clients returns the client of each member.
func (s Subscribers) Clients() (all []fetchers.Client) {
	switch {
	case !s.Exist():
	case s.group.nextGen != nil:
		for _, m := range s.group.nextGen.Members {
			all = append(all, fetchers.ClientOf(m.Client.ID, m.Client.Host))
		}
	default:
		for _, m := range s.group.meta.Members {
			all = append(all, fetchers.ClientOf(m.ClientID, m.ClientHost))
		}
	}
	return all
}

// HasMembers reports whether a group has stored members.
func (c *offsetRequests) HasMembers(id string) bool { return c.sm.group(id).hasMembers() }

// OffsetOf returns the committed offset of a group in a partition, or -1.
func (c *offsetRequests) OffsetOf(id, topic string, partition int32) int64 {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	offsets, k := c.sm.st.viewIn(c.live.cluster), offsetKey{id, topic, partition}
	if !offsets.isListed(k) {
		return -1
	}
	return max(offsets.offset(k).Offset, -1)
}

// StandsAt reports whether an offset is the present position of its group.
func (c *offsetRequests) StandsAt(o CommittedOffset) bool {
	return c.live.position(offsetKey{o.Group, o.Topic, o.Partition}) == o.Offset
}

// position returns the committed offset, or -1 if that does not tell how far the group has read. A transaction or the
// source of a mirror may have a newer offset, and notes about dead-letter records have no reader.
func (c *liveGroups) position(k offsetKey) int64 {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	st, offsets := c.sm.st, c.sm.st.viewIn(c.cluster)
	if !offsets.isListed(k) || offsets.isPending(k) || st.group(k.group).followed || st.isNote(c.cluster, k) {
		return -1
	}
	return offsets.offset(k).Offset
}

// reportPositions passes the positions that a commit is about to replace to Options.BeforeCommit.
func (c *liveGroups) reportPositions(group string, offsets []committed) {
	if c.beforeCommit == nil {
		return
	}
	for i := range offsets {
		k := offsetKey{group, offsets[i].topic, offsets[i].partition}
		if at := c.position(k); at >= 0 {
			c.beforeCommit(CommittedOffset{Group: group, Topic: k.topic, Partition: k.partition, Offset: at})
		}
	}
}
