package group

import (
	"slices"
	"strings"

	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group/redrivenotes"
)

// This file protects the notes about dead-letter records from ordinary requests. Package redrivenotes has the rules.

// neverMs is the expiry that marks a note or an open ticket. Older releases keep such an offset, too.
const neverMs = 1 << 60

// hadMembers reports whether the group has ever had a member. g may be nil.
func (g *groupState) hadMembers() bool { return g != nil && (g.meta != nil || g.nextGen != nil) }

// isNote reports whether a partition's offset is a note or a ticket, or would be one. Notes of release 0.6.1 and copied
// ones have no mark, so they are known by their group and their topic.
func (s *state) isNote(cluster Cluster, k offsetKey) bool {
	queue, ok := strings.CutSuffix(k.group, redrivenotes.Suffix)
	if !ok || cluster == nil {
		return false
	}
	if o := s.viewIn(cluster).stored(k); o != nil && o.ExpireMs == neverMs {
		return true
	}
	img := cluster.Image()
	t := img.Topic(k.topic)
	if t == nil || s.group(k.group).hadMembers() {
		return false
	}
	present := img.GroupSettings(queue).DeadLetterTopic
	return present == k.topic || (present != "" && t.Configs[topicconfig.DeadLetters] == "true")
}

func (c *liveGroups) isNote(k offsetKey) bool {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	return c.sm.st.isNote(c.cluster, k)
}

// hasNotes reports whether a group has notes. A ticket is of no use without them.
func (c *liveGroups) hasNotes(group string) bool {
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	for k, o := range c.sm.st.viewIn(c.cluster).storedOf(group) {
		if c.sm.st.isNote(c.cluster, k) && !redrivenotes.IsTicket(group, o.Metadata) {
			return true
		}
	}
	return false
}

// changesNotes reports whether a commit would replace a note.
func (c *liveGroups) changesNotes(group string, cs []committed) bool {
	return strings.HasSuffix(group, redrivenotes.Suffix) && slices.ContainsFunc(cs, func(one committed) bool {
		return c.isNote(offsetKey{group, one.topic, one.partition})
	})
}
