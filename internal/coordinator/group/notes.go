package group

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group/letternotes"
	"chronik/internal/raft/raftgroup"
)

// This file protects the notes about dead letters. Package letternotes has the rules.

const (
	// neverMs is the expiry that marks a note or an open ticket. Older releases keep such an offset, too.
	neverMs = 1 << 60
	// closedTicketLasts is the time after which a closed ticket expires.
	closedTicketLasts = time.Minute
)

// hadMembers reports whether the group has ever had a member. g may be nil.
func (g *groupState) hadMembers() bool { return g != nil && (g.meta != nil || g.nextGen != nil) }

// isNote reports whether a partition's offset is a note or a ticket, or would be one. Notes of release 0.6.1 and copied
// ones have no mark, so they are known by their group and their topic.
func (s *state) isNote(cluster Cluster, k offsetKey) bool {
	queue, ok := strings.CutSuffix(k.group, letternotes.Suffix)
	if !ok || cluster == nil {
		return false
	}
	if o := s.offset(k); o != nil && o.ExpireMs == neverMs {
		return true
	}
	img := cluster.Image()
	t := img.Topic(k.topic)
	if t == nil || s.group(k.group).hadMembers() {
		return false
	}
	present := img.GroupSettings(queue).DeadLetterTopic
	return present == k.topic || present != "" && t.Configs[topicconfig.DeadLetters] == "true"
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
	for k, o := range ofGroup(c.sm.st.offsets.Map, group) {
		if c.sm.st.isNote(c.cluster, k) && !letternotes.IsTicket(group, o.Metadata) {
			return true
		}
	}
	return false
}

// changesNotes reports whether a commit would replace a note.
func (c *liveGroups) changesNotes(group string, cs []committed) bool {
	return strings.HasSuffix(group, letternotes.Suffix) && slices.ContainsFunc(cs, func(one committed) bool {
		return c.isNote(offsetKey{group, one.topic, one.partition})
	})
}

// commitNotes stores the offsets of a conditional commit (rule N2).
func (c *offsetRequests) commitNotes(req *kmsg.OffsetCommitRequest, cs []committed, answer func(code int16)) {
	if code := c.checkCondition(req, cs); code != 0 {
		c.shard.Later(func() { answer(code) })
		return
	}
	ordinary := c.sm.group(req.Group).hadMembers() && !c.live.hasNotes(req.Group)
	for i := range cs {
		if o := &cs[i].offset; o.Metadata == letternotes.TicketPrefix {
			o.ExpireMs = c.nowMs() + closedTicketLasts.Milliseconds()
		} else if !ordinary {
			o.ExpireMs = neverMs
		}
	}
	c.swapping.Store(req.Group, true)
	c.shard.ProposeInTerm(encodeCommit(c.nowMs(), req.Group, cs), func(_ raftgroup.Result, err error) {
		c.swapping.Delete(req.Group)
		answer(codeOf(err))
	})
}

// checkCondition returns the code of the reason why a conditional commit cannot be stored as a whole, or 0.
func (c *offsetRequests) checkCondition(req *kmsg.OffsetCommitRequest, cs []committed) int16 {
	asked := 0
	for _, t := range req.Topics {
		asked += len(t.Partitions)
	}
	if asked > maxCommit || asked > len(cs) {
		return errCommitTooLarge
	}
	if _, busy := c.swapping.Load(req.Group); busy { // before the state is read, which that entry may change
		return errChanged
	}
	st := c.sm.view()
	present := letternotes.Condition(req, func(topic string, partition int32) (int64, string) {
		p := fetched(partition, st.offset(offsetKey{req.Group, topic, partition}))
		return p.Offset, *p.Metadata
	})
	if present != req.MemberID {
		return errChanged
	}
	return 0
}
