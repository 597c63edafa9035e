package group

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/share/sharestate"
)

// This file lets a group follow the source of a mirror in those topics that it has not read here (rule M37 in package
// mirror). It needs no entries of its own.
//
// A consumer group has read a topic here if it has an offset of it without the mark followedMs. A share group has done
// so if it has both state in the topic and its subscription mark, which its first member or a reset stores.

// followedMs is the expiry that marks an offset of the source. Like 0, it stands for the retention time.
const followedMs = -1

// FollowTopics stores offsets of the source for a consumer group of this cluster, and returns when they are replicated.
// It leaves out the topics of which the group has offsets of its own, also pending ones. It deletes none.
func (c *following) FollowTopics(ctx context.Context, group string, offsets []PartitionOffset) error {
	done := make(chan error, 1)
	c.shard.Do(func() {
		st, joining := c.sm.view(), c.live.nextGen[group]
		own := st.viewIn(c.live.cluster).ownTopics(group)
		cs := slices.DeleteFunc(markedAsFollowed(offsets), func(one committed) bool {
			return own[one.topic] || one.offset.Offset < 0
		})
		isShare := st.group(group).isShare() || (joining != nil && joining.kind == nextgen.Share)

		switch {
		case c.shard.Err() != nil:
			done <- c.shard.Err()
		case len(group) > maxString:
			done <- kerr.InvalidGroupID
		case isShare || len(cs) == 0:
			done <- nil
		default:
			entry := c.live.bound(group, cs, encodeCommit(c.nowMs(), group, cs))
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

// ownTopics returns the topics of which a consumer group has committed or pending offsets that are not the source's.
func (v offsetView) ownTopics(group string) map[string]bool {
	own := map[string]bool{}
	for k, o := range v.storedOf(group) {
		own[k.topic] = own[k.topic] || !v.st.group(group).isFollowed(o)
	}
	for k := range ofGroup(v.st.pending, group) {
		own[k.topic] = own[k.topic] || v.isPending(k)
	}
	return own
}

// isFollowed reports whether an offset of the group is the source's. Those of release 0.10 have no mark.
func (g *groupState) isFollowed(o *Offset) bool { return g.followed || o.ExpireMs == followedMs }

// FollowShare stores the start offsets that a share group has in the source, and creates the group if there is none.
// It leaves out the topics that the group has read here, unless it goes back to the source and has no members. A group
// of another type stays as it is.
func (c *following) FollowShare(ctx context.Context, group string, offsets []PartitionOffset, giveBack bool) error {
	img := c.live.cluster.Image()
	return c.store(ctx, func() (e shareStateEntry, _ error) {
		st, classic := c.sm.view(), c.live.groups[group]
		stored := st.group(group)
		switch {
		case group == "" || len(group) > maxString:
			return e, kerr.InvalidGroupID
		case stored != nil && !stored.isShare(), classic != nil && len(classic.members) > 0:
			return e, nil
		case stored == nil && c.live.nextGen[group] != nil:
			return e, kerr.CoordinatorLoadInProgress // its first member is being stored
		}

		// An operator's entry creates the group, and is refused if a member comes first.
		if stored == nil || giveBack {
			c.live.version++
			e.version = c.live.version
		}
		e.updates = st.followUpdates(img, group, offsets, giveBack)
		return e, nil
	})
}

// followUpdates returns the state updates that give a share group the source's start offsets. Its topics lose their
// subscription marks, so the group begins at offset 0 in the partitions for which the source has no start offset.
func (s *state) followUpdates(
	img *metadata.Image, group string, offsets []PartitionOffset, giveBack bool,
) (updates []sharestate.Update) {
	own := map[string]bool{}
	for _, o := range s.startOffsets(img, group, 0) {
		own[o.Topic] = !o.Followed && !giveBack
	}

	unmarked := map[ident.RaftGroupID]bool{}
	for _, o := range offsets {
		p := img.TopicPartition(o.Topic, o.Partition)
		if p == nil || own[o.Topic] || o.Offset.Offset < 0 {
			continue
		}
		if mark := subscriptionMarkKey(o.Topic); !unmarked[mark] && s.hasShareStateIn(group, mark) {
			unmarked[mark] = true
			updates = append(updates, sharestate.Update{Kind: sharestate.Delete, Group: group, Partition: mark})
		}
		updates = append(updates, sharestate.Update{
			Kind: sharestate.Reset, Group: group, Partition: p.RaftGroup, Offset: o.Offset.Offset,
		})
	}
	return updates
}

// startOffsets returns the start offsets of a share group. The state has no times, so their CommitMs is the last time
// at which the group has had a member.
func (s *state) startOffsets(img *metadata.Image, group string, nowMs int64) (all []PartitionOffset) {
	for _, p := range s.shareStateOf(group) {
		mp := img.Partition(p.Partition)
		if mp == nil {
			continue // a subscription mark, or a deleted topic
		}
		o := Offset{Offset: p.Start, LeaderEpoch: -1, CommitMs: nowMs}
		if g := s.group(group); !g.hasMembers() {
			o.CommitMs = g.emptySinceMs()
		}
		all = append(all, PartitionOffset{
			Topic: mp.Topic, Partition: mp.Partition, Offset: o,
			Followed: !s.hasShareStateIn(group, subscriptionMarkKey(mp.Topic)),
		})
	}
	return all
}
