package group

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/codec"
	"chronik/internal/base/ordered"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
)

// This file lets a consumer group follow the offsets that it commits in the source of a mirror. A consumer group
// belongs to one side (rule M15 in package mirror). After its first member or commit here, only the topics that it has
// not read here go on following.

// ErrGroupIsLocal is the error of Follow for a consumer group that belongs to this cluster.
var ErrGroupIsLocal = errors.New("group: the consumer group belongs to this cluster")

// PartitionOffset is the committed offset of a partition. A negative offset stands for none.
type PartitionOffset struct {
	Topic     string
	Partition int32
	Offset
	// Followed is true in a Position if the offset is the source's.
	Followed bool
}

// Position describes a group for a mirror.
type Position struct {
	// Here is false if the consumer group is unknown, or has only followed offsets.
	Here    bool
	Members int
	// Silent is true if members are stored, and none of them has sent a request to this Coordinator.
	Silent bool
	// Share is true for a share group. Its Offsets are its start offsets.
	Share   bool
	Offsets []PartitionOffset
	// Subscribes reports whether a member subscribes to a topic.
	Subscribes func(topic string) bool
}

// following answers the requests of mirrors.
type following struct {
	*leadership
	sm   *StateMachine
	live *liveGroups
}

// Position returns a consumer group's side, members and offsets. ok is false unless the Coordinator serves.
func (c *following) Position(group string) (p Position, ok bool) {
	heard := false
	c.shard.Do(func() {
		ok, p.Subscribes = c.shard.Err() == nil, c.live.subscriptionOf(group)
		if g := c.live.groups[group]; g != nil {
			p.Members = len(g.members)
			for _, m := range g.members {
				heard = heard || m.heard
			}
		}
		if g := c.live.nextGen[group]; g != nil {
			p.Members = len(g.sessions)
			for _, s := range g.sessions {
				heard = heard || s.heard
			}
		}
	})
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	g := c.sm.st.group(group)
	p.Here = p.Members > 0 || (g != nil && !g.followed)
	p.Silent = !heard && g.hasMembers()
	p.Share = g.isShare()
	if p.Share {
		p.Offsets = c.sm.st.startOffsets(c.live.cluster.Image(), group, c.nowMs())
	}
	for k, o := range c.sm.st.viewIn(c.live.cluster).storedOf(group) {
		p.Offsets = append(p.Offsets, PartitionOffset{k.topic, k.partition, *o, g.isFollowed(o)})
	}
	return p, ok
}

// Stored returns the ids of the consumer groups that the shard has stored.
func (c *following) Stored() []string { return ordered.Keys(c.sm.view().groups.Map) }

// PendingTopics returns the topics of which open transactions have offsets. Without an error, the state has all entries
// that were committed before the call.
func (c *following) PendingTopics(ctx context.Context) (topics []string, _ error) {
	if err := c.shard.Confirm(ctx); err != nil {
		return nil, err
	}
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	offsets := c.sm.st.viewIn(c.live.cluster)
	for _, key := range ordered.Keys(c.sm.st.pending) {
		if k := decodeKey(key); offsets.isPending(k) {
			topics = append(topics, k.topic)
		}
	}
	return topics, nil
}

// Follow stores offsets of the source, and returns when they are replicated. It returns ErrGroupIsLocal for a consumer
// group of this cluster. With giveBack, such a group belongs to the source again, unless it has members or an open
// transaction.
func (c *following) Follow(ctx context.Context, group string, offsets []PartitionOffset, giveBack bool) error {
	cs := markedAsFollowed(offsets)
	done := make(chan error, 1)
	c.shard.Do(func() {
		switch g := c.live.groups[group]; {
		case c.shard.Err() != nil:
			done <- c.shard.Err()
		case len(group) > maxString:
			done <- raftgroup.ErrTooLarge
		case (g != nil && len(g.members) > 0) || c.live.nextGen[group] != nil:
			done <- ErrGroupIsLocal
		default:
			entry := c.live.bound(group, cs, encodeFollow(c.nowMs(), group, cs, giveBack))
			c.propose(entry, func(err error) { done <- err })
		}
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// markedAsFollowed returns offsets of the source as they are stored here.
func markedAsFollowed(offsets []PartitionOffset) []committed {
	cs := make([]committed, len(offsets))
	for i, o := range offsets {
		cs[i] = committed{o.Topic, o.Partition, Offset{Offset: o.Offset.Offset, LeaderEpoch: o.LeaderEpoch}}
		cs[i].offset.ExpireMs = followedMs
		if len(o.Metadata) <= maxString {
			cs[i].offset.Metadata = o.Metadata
		}
	}
	return cs
}

func encodeFollow(nowMs int64, group string, cs []committed, giveBack bool) []byte {
	return appendCommits(codec.AppendFlag(shard.NewEntry(kindFollow, nowMs), giveBack), group, cs)
}

// follow applies an entry of kindFollow.
func (s *state) follow(group string, cs []committed, giveBack bool) error {
	if g := s.group(group); g != nil && (g.inUse() || (!g.followed && !giveBack)) {
		return ErrGroupIsLocal
	}
	for i := range cs {
		if cs[i].offset.Offset < 0 {
			s.deleteOffset(deleted{offsetKey{group, cs[i].topic, cs[i].partition}, -1})
		}
	}
	s.commit(group, slices.DeleteFunc(cs, func(c committed) bool { return c.offset.Offset < 0 }))
	s.markFollowed(group)
	return nil
}

// markFollowed notes that the offsets of a consumer group are the source's. It reports whether that is possible.
func (s *state) markFollowed(group string) bool {
	old := s.group(group)
	if old == nil || old.offsets == 0 || old.inUse() {
		return false
	}
	g := *old
	g.followed = true
	s.groups.Set(group, &g)
	return true
}

// Subscribed returns the topics of a consumer that joins. There are none for members of other kinds.
func Subscribed(req *kmsg.JoinGroupRequest) []string {
	if req.ProtocolType != consumerProtocol || len(req.Protocols) == 0 {
		return nil
	}
	topics, err := subscribedTopics(req.Protocols[0].Metadata)
	if err != nil {
		return nil
	}
	return topics
}
