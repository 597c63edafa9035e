package group

// This file tells package consumerlag how far groups have read, so that it can count records that were removed unread.

// HasMembers reports whether a group has stored members.
func (c *offsetRequests) HasMembers(id string) bool { return c.sm.group(id).hasMembers() }

// StandsAt reports whether an offset is the present position of its group.
func (c *offsetRequests) StandsAt(o CommittedOffset) bool {
	return c.live.position(offsetKey{o.Group, o.Topic, o.Partition}) == o.Offset
}

// position returns the committed offset, or -1 if that does not tell how far the group has read. A transaction or the
// source of a mirror may have a newer offset, and notes about dead letters have no reader.
func (c *liveGroups) position(k offsetKey) int64 {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	st := c.sm.st
	o := st.offset(k)
	if o == nil || st.isPending(k) || st.group(k.group).followed || st.isNote(c.cluster, k) {
		return -1
	}
	return o.Offset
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
