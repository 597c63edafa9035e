package group

import (
	"context"
	"errors"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/raft/raftgroup"
)

// This file gives a clone the offsets that groups had in its source. Package clone has the rules.

// ErrTopicExists is the error of ReplaceOffsets for a topic that exists. Its offsets belong to its consumers.
var ErrTopicExists = errors.New("group: the topic exists")

// ClonedGroup has the offsets of a consumer group, or the start offsets of a share group, in one topic.
type ClonedGroup struct {
	Group   string         `json:"group"`
	Share   bool           `json:"share,omitempty"`
	Offsets []ClonedOffset `json:"offsets"`
}

// ClonedOffset is the offset in one partition.
type ClonedOffset struct {
	Partition   int32  `json:"partition"`
	Offset      int64  `json:"offset"`
	LeaderEpoch int32  `json:"leader_epoch"`
	Metadata    string `json:"metadata,omitempty"`
}

// ClonedTopic is a topic that is about to be created. Release 0.10 knows only its name.
type ClonedTopic struct {
	Name       string
	ID         metadata.TopicID
	Partitions int32
}

// ReadClonedGroups returns the offsets in each of some topics of an Image from the blob of a shard, by name. Offsets
// of open transactions are left out.
func ReadClonedGroups(blob []byte, img *metadata.Image, topics ...*metadata.Topic) (map[string][]ClonedGroup, error) {
	st, err := readState(blob)
	if err != nil {
		return nil, err
	}

	byTopic := map[string][]ClonedGroup{}
	add := func(topic, group string, share bool, o ClonedOffset) {
		all := byTopic[topic]
		if n := len(all); n == 0 || all[n-1].Group != group || all[n-1].Share != share {
			all = append(all, ClonedGroup{Group: group, Share: share})
			byTopic[topic] = all
		}
		all[len(all)-1].Offsets = append(all[len(all)-1].Offsets, o)
	}
	names, partitions := map[ident.RaftGroupID]offsetKey{}, map[string]int{}
	for _, t := range topics {
		partitions[t.Name] = len(t.Partitions)
		for _, p := range t.Partitions {
			names[p.RaftGroup] = offsetKey{topic: t.Name, partition: p.Partition}
		}
	}

	for k, o := range (offsetView{st, img}).listedFrom("") {
		if k.partition >= 0 && int(k.partition) < partitions[k.topic] {
			add(k.topic, k.group, false, ClonedOffset{k.partition, o.Offset, o.LeaderEpoch, o.Metadata})
		}
	}
	for group, p := range st.shareStateFrom("") {
		if k, ok := names[p.Partition]; ok {
			add(k.topic, group, true, ClonedOffset{Partition: k.partition, Offset: p.Start, LeaderEpoch: -1})
		}
	}
	return byTopic, nil
}

// ReplaceOffsets deletes all offsets in a topic that does not exist or is closed, and then commits those of these
// consumer groups, also if they have members. It returns the groups that are share groups by now, and get no offsets.
// The Image must have been current at the call. A call may be repeated.
func (c *Coordinator) ReplaceOffsets(
	ctx context.Context, clone ClonedTopic, groups []ClonedGroup,
) (others []string, err error) {
	topic := clone.Name
	if len(topic) > maxString {
		return nil, raftgroup.ErrTooLarge
	}
	if err := c.shard.Confirm(ctx); err != nil {
		return nil, err
	}
	stale := c.sm.view().offsetsIn(topic)
	err = c.whileMissing(ctx, topic, func() (entries [][]byte) {
		for some := range slices.Chunk(stale, raftgroup.MaxEntry/(2*maxString+maxDeleted)) {
			entries = append(entries, encodeDeleteOffsets(kindDeleteOffsets, c.nowMs(), some))
		}
		return entries
	})
	if err != nil {
		return nil, err
	}
	err = c.whileMissing(ctx, topic, func() (entries [][]byte) {
		for _, g := range groups {
			stored := c.sm.group(g.Group)
			if stored.isShare() {
				others = append(others, g.Group)
				continue
			}
			for _, commit := range g.entries(c.nowMs(), topic, stored != nil && stored.followed) {
				entries = append(entries, c.boundToClone(g.Group, clone, commit))
			}
		}
		return entries
	})
	return others, err
}

// boundToClone is liveGroups.bound for a topic that does not exist yet.
func (c *Coordinator) boundToClone(group string, clone ClonedTopic, commit []byte) []byte {
	if clone.ID.IsZero() || !c.writesBindings() {
		return commit
	}
	b := binding{topicID: clone.ID, anyCopy: true, partitions: clone.Partitions}
	return encodeBound(c.nowMs(), boundEntry{group, []boundTopic{{clone.Name, b, replacesAll}}, commit})
}

// offsetsIn returns the deletions of all committed and pending offsets in a topic.
func (s *state) offsetsIn(topic string) (all []deleted) {
	for _, key := range slices.Concat(ordered.Keys(s.offsets.Map), ordered.Keys(s.pending)) {
		if k := decodeKey(key); k.topic == topic {
			all = append(all, deleted{k, -1})
		}
	}
	return all
}

// entries returns the entries that commit the offsets. A consumer group that follows a mirror's source still does so.
func (g ClonedGroup) entries(nowMs int64, topic string, followed bool) (all [][]byte) {
	var cs []committed
	size := 0
	for i, o := range g.Offsets {
		offset := Offset{Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata}
		cs = append(cs, committed{topic, o.Partition, offset})
		size += len(topic) + len(o.Metadata) + maxDeleted
		if size < sweepBytes/2 && i < len(g.Offsets)-1 {
			continue
		}
		if followed {
			all = append(all, encodeFollow(nowMs, g.Group, cs, false))
		} else {
			all = append(all, encodeCommit(nowMs, g.Group, cs))
		}
		cs, size = nil, 0
	}
	return all
}

// whileMissing proposes entries if the topic is missing or closed, and waits until they are applied. A client can
// commit an offset in the next topic only when the Image has that, so its entry comes after these.
func (c *Coordinator) whileMissing(ctx context.Context, topic string, encode func() [][]byte) (err error) {
	var entries [][]byte
	var done chan error
	c.shard.Do(func() {
		t := c.cluster.Image().Topic(topic)
		if err = c.shard.Err(); err == nil && t != nil && t.Closed == 0 {
			err = ErrTopicExists
		}
		if err != nil {
			return
		}
		entries = encode()
		done = make(chan error, len(entries))
		for _, e := range entries {
			c.propose(e, func(err error) { done <- err })
		}
	})
	for i := 0; i < len(entries) && err == nil; i++ {
		select {
		case err = <-done:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	return err
}

// ExpectTopic gives share groups their subscription marks for a topic that is about to be created. If CloneShareState
// does not follow, they repeat the records of the topic, and skip none (rule Q10).
func (c *Coordinator) ExpectTopic(ctx context.Context, topic string, groups []ClonedGroup) error {
	for _, g := range groups {
		first, stored := c.sm.view().firstNew(c.cluster.Image(), g.Group, topic)
		if stored {
			continue
		}
		subscriptionMark := subscriptionMarkUpdate(sharestate.Reset, g.Group, "", topic, first)
		if _, err := c.resetShareGroup(ctx, g.Group, []sharestate.Update{subscriptionMark}); err != nil {
			return err
		}
	}
	return nil
}

// CloneShareState lets share groups begin at their start offsets in the partitions of a new topic, also if they have
// members. It returns the groups that are consumer groups by now, and get no share-partition state.
func (c *Coordinator) CloneShareState(
	ctx context.Context, groups []ClonedGroup, partitions []ident.RaftGroupID,
) (others []string, err error) {
	for _, g := range groups {
		var updates []sharestate.Update
		for _, o := range g.Offsets {
			if o.Partition >= 0 && int(o.Partition) < len(partitions) && o.Offset >= 0 {
				updates = append(updates, sharestate.Update{
					Kind: sharestate.Reset, Group: g.Group, Partition: partitions[o.Partition], Offset: o.Offset,
				})
			}
		}
		other, err := c.resetShareGroup(ctx, g.Group, updates)
		if err != nil {
			return nil, err
		}
		if other {
			others = append(others, g.Group)
		}
	}
	return others, nil
}

// resetShareGroup stores resets, also for a group with members. It creates the group if there is none. other is true if
// a consumer group has the id.
func (c *Coordinator) resetShareGroup(
	ctx context.Context, id string, updates []sharestate.Update,
) (other bool, err error) {
	err = c.store(ctx, func() (shareStateEntry, error) {
		switch stored := c.sm.group(id); {
		case stored.isShare():
			return shareStateEntry{updates: updates}, nil
		case stored != nil || c.groups[id] != nil || c.nextGen[id] != nil:
			other = true
			return shareStateEntry{}, nil
		}
		c.version++
		return shareStateEntry{c.version, updates}, nil
	})
	return other, err
}
