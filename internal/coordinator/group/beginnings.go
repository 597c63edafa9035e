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
// When a group first subscribes to a name, the shard stores a bookmark: the id that the next Raft group of the cluster
// will get. Ids only rise. So a partition with this id or a higher one is newer than the subscription, and the group
// begins there at offset 0. The bookmark outlasts the members and the topic.
//
// A bookmark is stored as the progress in a partition that cannot exist, with the id as its start offset. So nodes
// that do not know bookmarks apply and keep them, too. It is in the log before the first progress in its topic.
// Progress without a bookmark comes from an earlier release or from the source of a clone. All other partitions of its
// topic then count as new.

// bookmarkBit is set in the keys of bookmarks, and in the id of no Raft group.
const bookmarkBit ident.GroupID = 1 << 63

// bookmarkKey returns the partition under which groups store their bookmarks for a topic.
func bookmarkKey(topic string) ident.GroupID {
	sum := sha256.Sum256([]byte(topic))
	return bookmarkBit | ident.GroupID(binary.BigEndian.Uint64(sum[:]))
}

func isBookmark(partition ident.GroupID) bool { return partition&bookmarkBit != 0 }

func (s *state) hasProgressIn(group string, partition ident.GroupID) bool {
	_, ok := s.progress.Get(progressKey(group, partition))
	return ok
}

// firstNew returns the id from which on the partitions of a topic are new to a group, and whether that is stored.
func (s *state) firstNew(img *metadata.Image, group, topic string) (first ident.GroupID, stored bool) {
	if p, ok := s.progress.Get(progressKey(group, bookmarkKey(topic))); ok {
		return ident.GroupID(p.Start), true
	}
	begun := func(p *metadata.Partition) bool { return s.hasProgressIn(group, p.Group) }
	if t := img.Topic(topic); t != nil && slices.ContainsFunc(t.Partitions, begun) {
		return 0, false
	}
	return img.NextGroup, false
}

// bookmarkOrder returns an order that stores a bookmark. With sharestate.Open, the first one counts.
func bookmarkOrder(kind sharestate.Kind, group, member, topic string, first ident.GroupID) sharestate.Order {
	return sharestate.Order{
		Kind: kind, Group: group, Member: member, Partition: bookmarkKey(topic),
		Offset: int64(first),
	}
}

// beginOrders returns the orders for the beginning that the leader of a partition proposes. It returns none if the
// Image lacks the partition.
func (s *state) beginOrders(img *metadata.Image, o sharestate.Order) []sharestate.Order {
	p := img.Partition(o.Partition)
	if p == nil {
		return nil
	}
	first, stored := s.firstNew(img, o.Group, p.Topic)
	if p.Group >= first {
		o.Offset = 0
	}
	if stored {
		return []sharestate.Order{o}
	}
	return []sharestate.Order{bookmarkOrder(sharestate.Open, o.Group, o.Member, p.Topic, first), o}
}

// withBookmarks adds to the orders of an operator those for the bookmarks of their topics. A reset stores the missing
// ones. A deletion removes them, so that the group is new to these topics again.
func (s *state) withBookmarks(img *metadata.Image, orders []sharestate.Order) []sharestate.Order {
	var bookmarks []sharestate.Order
	seen := map[string]bool{}
	for _, o := range orders {
		p := img.Partition(o.Partition)
		if p == nil || seen[p.Topic] {
			continue
		}
		seen[p.Topic] = true
		if first, stored := s.firstNew(img, o.Group, p.Topic); stored == (o.Kind == sharestate.Delete) {
			bookmarks = append(bookmarks, bookmarkOrder(o.Kind, o.Group, "", p.Topic, first))
		}
	}
	return append(bookmarks, orders...)
}

// topicFinder returns the topic of a partition or of a bookmark, or nil.
type topicFinder func(ident.GroupID) *metadata.Topic

func newTopicFinder(img *metadata.Image) topicFinder {
	byBookmark := sync.OnceValue(func() map[ident.GroupID]*metadata.Topic {
		all := make(map[ident.GroupID]*metadata.Topic, img.TopicCount())
		for t := range img.Topics() {
			all[bookmarkKey(t.Name)] = t
		}
		return all
	})
	return func(partition ident.GroupID) *metadata.Topic {
		if isBookmark(partition) {
			return byBookmark()[partition]
		}
		if p := img.Partition(partition); p != nil {
			return img.Topic(p.Topic)
		}
		return nil
	}
}

// shownProgress returns the progress of a group without its bookmarks. The new partitions that no member has fetched
// yet follow, with the start offset 0 and the number 0.
func (s *state) shownProgress(img *metadata.Image, topicOf topicFinder, group string) []PartitionProgress {
	var all, unread []PartitionProgress
	seen := map[*metadata.Topic]bool{nil: true}
	for _, p := range s.progressOf(group) {
		if !isBookmark(p.Partition) {
			all = append(all, p)
		}
		t := topicOf(p.Partition)
		if seen[t] {
			continue
		}
		seen[t] = true
		first, _ := s.firstNew(img, group, t.Name)
		for _, other := range t.Partitions {
			if other.Group >= first && !s.hasProgressIn(group, other.Group) {
				unread = append(unread, PartitionProgress{other.Group, &sharestate.Progress{}})
			}
		}
	}
	return append(all, unread...)
}

// AllShownProgress iterates over the result of Progress for all share groups, with their ids. It yields none unless the
// Coordinator serves.
func (c *progressRequests) AllShownProgress() iter.Seq2[string, PartitionProgress] {
	return func(yield func(string, PartitionProgress) bool) {
		if !c.Ready() {
			return
		}
		st, img := c.sm.view(), c.live.cluster.Image()
		topicOf := newTopicFinder(img)
		st.groups.Scan(func(id string, g *groupState) bool {
			if !g.isShare() {
				return true
			}
			stops := func(p PartitionProgress) bool { return !yield(id, p) }
			return !slices.ContainsFunc(st.shownProgress(img, topicOf, id), stops)
		})
	}
}

// storeBeginnings stores the missing bookmarks of a share group, and reports whether it has them all. Its members get
// their partitions only afterwards. It runs without the lock.
func (c *liveGroups) storeBeginnings(g *nextgen.Group, img *metadata.Image) bool {
	st, member := c.sm.view(), g.Members[0].ID
	subscribed := map[string]bool{}
	for _, m := range g.Members {
		for _, topic := range m.Topics {
			subscribed[topic] = true
		}
	}
	var orders []sharestate.Order
	var older []*metadata.Partition
	for _, topic := range slices.Sorted(maps.Keys(subscribed)) {
		first, stored := st.firstNew(img, g.ID, topic)
		if stored {
			continue
		}
		orders = append(orders, bookmarkOrder(sharestate.Open, g.ID, member, topic, first))
		if t := img.Topic(topic); t != nil && first > 0 {
			older = append(older, t.Partitions...)
		}
	}
	err := c.storeOrders(context.Background(), slices.Concat(orders, c.ordersAtEnds(g, img, older)))
	st = c.sm.view() // apply refuses the orders of a member that has left
	return err == nil && !slices.ContainsFunc(orders,
		func(o sharestate.Order) bool { return st.progressFor(&o) == nil })
}

// ordersAtEnds returns the orders that let a group begin at the present ends of partitions, if its settings ask for the
// end. Where no leader answers, the first fetch decides.
func (c *liveGroups) ordersAtEnds(g *nextgen.Group, img *metadata.Image, all []*metadata.Partition) []sharestate.Order {
	if c.ends == nil || len(all) == 0 || img.GroupSettings(g.ID).Reset.To != groupconfig.Latest {
		return nil
	}
	var orders []sharestate.Order
	ends := c.ends(all)
	for _, p := range all {
		if end, ok := ends[p.Group]; ok {
			orders = append(orders, sharestate.Order{
				Kind: sharestate.Open, Group: g.ID, Member: g.Members[0].ID, Partition: p.Group, Offset: end,
			})
		}
	}
	return orders
}

// keptByProgress reports whether a group has progress in a partition, or is younger than a time and has bookmarks.
func (s *state) keptByProgress(group string, emptyBeforeMs int64) bool {
	for _, p := range s.progressFrom(string(groupPrefix(nil, group))) { // bookmarks come last
		return !isBookmark(p.Partition) || s.group(group).emptySinceMs() >= emptyBeforeMs
	}
	return false
}

// dropBookmarks deletes the bookmarks of a group that expires. Like all orders of operators, these need a group without
// members. The lock is held.
func (c *liveGroups) dropBookmarks(st *state, group string) {
	var orders []sharestate.Order
	for _, p := range st.progressOf(group) {
		orders = append(orders, sharestate.Order{Kind: sharestate.Delete, Group: group, Partition: p.Partition})
	}
	for some := range inEntries(orders) {
		c.version++
		c.propose(encodeProgress(c.nowMs(), progressEntry{c.version, some}), func(error) {})
	}
}
