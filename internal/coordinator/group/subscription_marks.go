package group

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"sync"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/share/sharestate"
)

// This file decides where a share group begins in a partition (rule Q10).
//
// When a group first subscribes to a name, the shard stores a subscription mark: the id that the next Raft group of the
// cluster will get. Ids only rise. So a partition with this id or a higher one is newer than the subscription, and the
// group begins there at offset 0. The mark outlasts the members and the topic.
//
// A mark is stored as the share-partition state in a partition that cannot exist, with the id as its start offset. So
// nodes that do not know marks apply and keep them, too. A mark is in the log before the first state in its topic.
// State without a mark comes from an earlier release, or from the source of a clone or a mirror. All other partitions
// of its topic then count as new.

// subscriptionMarkBit is set in the keys of subscription marks, and in the id of no Raft group.
const subscriptionMarkBit ident.RaftGroupID = 1 << 63

// subscriptionMarkKey returns the partition under which groups store their subscription marks for a topic.
func subscriptionMarkKey(topic string) ident.RaftGroupID {
	sum := sha256.Sum256([]byte(topic))
	return subscriptionMarkBit | ident.RaftGroupID(binary.BigEndian.Uint64(sum[:]))
}

func isSubscriptionMark(partition ident.RaftGroupID) bool { return partition&subscriptionMarkBit != 0 }

func (s *state) hasShareStateIn(group string, partition ident.RaftGroupID) bool {
	_, ok := s.shareState.Get(shareStateKey(group, partition))
	return ok
}

// firstNew returns the id from which on the partitions of a topic are new to a group, and whether that is stored.
func (s *state) firstNew(img *metadata.Image, group, topic string) (first ident.RaftGroupID, stored bool) {
	if p, ok := s.shareState.Get(shareStateKey(group, subscriptionMarkKey(topic))); ok {
		return ident.RaftGroupID(p.Start), true
	}
	begun := func(p *metadata.Partition) bool { return s.hasShareStateIn(group, p.RaftGroup) }
	if t := img.Topic(topic); t != nil && slices.ContainsFunc(t.Partitions, begun) {
		return 0, false
	}
	return img.NextRaftGroup, false
}

// subscriptionMarkUpdate returns a state update that stores a subscription mark. With sharestate.Open, the first one
// counts.
func subscriptionMarkUpdate(
	kind sharestate.Kind, group, member, topic string, first ident.RaftGroupID,
) sharestate.Update {
	return sharestate.Update{
		Kind: kind, Group: group, Member: member, Partition: subscriptionMarkKey(topic),
		Offset: int64(first),
	}
}

// beginUpdates returns the state updates for the beginning that the leader of a partition proposes. It returns none if
// the Image lacks the partition.
func (s *state) beginUpdates(img *metadata.Image, o sharestate.Update) []sharestate.Update {
	p := img.Partition(o.Partition)
	if p == nil {
		return nil
	}
	first, stored := s.firstNew(img, o.Group, p.Topic)
	if p.RaftGroup >= first {
		o.Offset = 0
	}
	if stored {
		return []sharestate.Update{o}
	}
	return []sharestate.Update{subscriptionMarkUpdate(sharestate.Open, o.Group, o.Member, p.Topic, first), o}
}

// withSubscriptionMarks extends the state updates of an operator to the marks of their topics. A reset stores the
// missing ones. A deletion removes them, so that the group is new to these topics again.
func (s *state) withSubscriptionMarks(img *metadata.Image, updates []sharestate.Update) []sharestate.Update {
	var subscriptionMarks []sharestate.Update
	seen := map[string]bool{}
	for _, o := range updates {
		p := img.Partition(o.Partition)
		if p == nil || seen[p.Topic] {
			continue
		}
		seen[p.Topic] = true
		if first, stored := s.firstNew(img, o.Group, p.Topic); stored == (o.Kind == sharestate.Delete) {
			subscriptionMarks = append(subscriptionMarks, subscriptionMarkUpdate(o.Kind, o.Group, "", p.Topic, first))
		}
	}
	return append(subscriptionMarks, updates...)
}

// topicFinder returns the topic of a partition or of a subscription mark, or nil.
type topicFinder func(ident.RaftGroupID) *metadata.Topic

func newTopicFinder(img *metadata.Image) topicFinder {
	bySubscriptionMark := sync.OnceValue(func() map[ident.RaftGroupID]*metadata.Topic {
		all := make(map[ident.RaftGroupID]*metadata.Topic, img.TopicCount())
		for t := range img.Topics() {
			all[subscriptionMarkKey(t.Name)] = t
		}
		return all
	})
	return func(partition ident.RaftGroupID) *metadata.Topic {
		if isSubscriptionMark(partition) {
			return bySubscriptionMark()[partition]
		}
		if p := img.Partition(partition); p != nil {
			return img.Topic(p.Topic)
		}
		return nil
	}
}

// shownShareState returns the share-partition state of a group without its subscription marks. The new partitions that
// no member has fetched yet follow, with the start offset 0 and the number 0.
func (s *state) shownShareState(img *metadata.Image, topicOf topicFinder, group string) []PartitionShareState {
	var all, unread []PartitionShareState
	seen := map[*metadata.Topic]bool{nil: true}
	for _, p := range s.shareStateOf(group) {
		if !isSubscriptionMark(p.Partition) {
			all = append(all, p)
		}
		t := topicOf(p.Partition)
		if seen[t] {
			continue
		}
		seen[t] = true
		first, _ := s.firstNew(img, group, t.Name)
		for _, other := range t.Partitions {
			if other.RaftGroup >= first && !s.hasShareStateIn(group, other.RaftGroup) {
				unread = append(unread, PartitionShareState{other.RaftGroup, &sharestate.State{}})
			}
		}
	}
	return append(all, unread...)
}

// AllShownShareState iterates over the result of ShareState for all share groups, with their ids. It yields none unless
// the Coordinator serves.
func (c *shareStateRequests) AllShownShareState() iter.Seq2[string, PartitionShareState] {
	return func(yield func(string, PartitionShareState) bool) {
		if c.Ready() {
			(&Positions{c.sm.view(), c.live.cluster}).ShareState()(yield)
		}
	}
}

// ShareState is AllShownShareState at the moment of the Positions.
func (p *Positions) ShareState() iter.Seq2[string, PartitionShareState] {
	return func(yield func(string, PartitionShareState) bool) {
		st, img := p.st, p.cluster.Image()
		topicOf := newTopicFinder(img)
		st.groups.Scan(func(id string, g *groupState) bool {
			if !g.isShare() {
				return true
			}
			stops := func(p PartitionShareState) bool { return !yield(id, p) }
			return !slices.ContainsFunc(st.shownShareState(img, topicOf, id), stops)
		})
	}
}

// storeBeginnings stores the missing subscription marks of a share group, and reports whether it has them all. Its
// members get their partitions only afterwards. It runs without the lock.
func (c *liveGroups) storeBeginnings(g *nextgen.Group, img *metadata.Image) bool {
	st, member := c.sm.view(), g.Members[0].ID
	subscribed := map[string]bool{}
	for _, m := range g.Members {
		for _, topic := range m.Topics {
			subscribed[topic] = true
		}
	}
	var updates []sharestate.Update
	var older []*metadata.Partition
	for _, topic := range slices.Sorted(maps.Keys(subscribed)) {
		first, stored := st.firstNew(img, g.ID, topic)
		if stored {
			continue
		}
		updates = append(updates, subscriptionMarkUpdate(sharestate.Open, g.ID, member, topic, first))
		if t := img.Topic(topic); t != nil && first > 0 {
			older = append(older, t.Partitions...)
		}
	}
	err := c.storeUpdates(context.Background(), slices.Concat(updates, c.updatesAtEnds(g, img, older)))
	st = c.sm.view() // apply refuses the state updates of a member that has left
	return err == nil && !slices.ContainsFunc(updates,
		func(o sharestate.Update) bool { return st.shareStateFor(&o) == nil })
}

// updatesAtEnds returns the state updates that let a group begin at the present ends of partitions, if its settings ask
// for the end. Where no leader answers, the first fetch decides.
func (c *liveGroups) updatesAtEnds(
	g *nextgen.Group, img *metadata.Image, all []*metadata.Partition,
) []sharestate.Update {
	if c.ends == nil || len(all) == 0 || img.GroupSettings(g.ID).Reset.To != groupconfig.Latest {
		return nil
	}
	var updates []sharestate.Update
	ends := c.ends(all)
	for _, p := range all {
		if end, ok := ends[p.RaftGroup]; ok {
			updates = append(updates, sharestate.Update{
				Kind: sharestate.Open, Group: g.ID, Member: g.Members[0].ID, Partition: p.RaftGroup, Offset: end,
			})
		}
	}
	return updates
}

// keptByShareState reports whether a group has share-partition state in a partition, or is younger than a time and has
// subscription marks.
func (s *state) keptByShareState(group string, emptyBeforeMs int64) bool {
	for _, p := range s.shareStateFrom(string(groupPrefix(nil, group))) { // subscription marks come last
		return !isSubscriptionMark(p.Partition) || s.group(group).emptySinceMs() >= emptyBeforeMs
	}
	return false
}

// dropSubscriptionMarks deletes the subscription marks of a group that expires. Like all state updates of operators,
// these need a group without members. The lock is held.
func (c *liveGroups) dropSubscriptionMarks(st *state, group string) {
	var updates []sharestate.Update
	for _, p := range st.shareStateOf(group) {
		updates = append(updates, sharestate.Update{Kind: sharestate.Delete, Group: group, Partition: p.Partition})
	}
	for some := range inEntries(updates) {
		c.version++
		c.propose(encodeShareState(c.nowMs(), shareStateEntry{c.version, some}), func(error) {})
	}
}
