package metadata

import (
	"encoding/binary"
	"iter"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
)

// imageTree has the trees of an Image. Values are immutable: a change puts a new value
// into a cloned tree. A published tree is never written again, so any number of goroutines may read and clone it.
type imageTree struct {
	brokers    ordered.Map[ident.NodeID, *Broker]
	removed    ordered.Map[string, ident.NodeID]          // by the bytes of the directory id: the nodes removed forever
	topics     ordered.Map[string, *Topic]                // by name
	topicIDs   ordered.Map[string, *Topic]                // by the id's 16 bytes
	normalized ordered.Map[string, string]                // name with '.' as '_' → name, for collisions
	groups     ordered.Map[ident.RaftGroupID, *Partition] // every group: topics, coordinators, meta
	byNode     ordered.Map[string, ident.RaftGroupID]     // nodeKey(node, replica) → group
	mirrors    ordered.Map[string, *Mirror]               // by name
	// configs has the settings for the whole cluster, under the key allNodes, and those of single nodes.
	configs ordered.Map[ident.NodeID, map[string]string]
	// groupConfigs has the settings of consumer groups and share groups, by their ids.
	groupConfigs ordered.Map[string, map[string]string]
}

func (t *imageTree) clone() imageTree {
	return imageTree{
		brokers:    ordered.CopyImmutable(&t.brokers),
		removed:    ordered.CopyImmutable(&t.removed),
		topics:     ordered.CopyImmutable(&t.topics),
		topicIDs:   ordered.CopyImmutable(&t.topicIDs),
		normalized: ordered.CopyImmutable(&t.normalized),
		groups:     ordered.CopyImmutable(&t.groups),
		byNode:     ordered.CopyImmutable(&t.byNode),
		mirrors:    ordered.CopyImmutable(&t.mirrors),
		configs:    ordered.CopyImmutable(&t.configs),

		groupConfigs: ordered.CopyImmutable(&t.groupConfigs),
	}
}

// nodeKey orders replicas by node, then id.
func nodeKey(node ident.NodeID, replica ident.ReplicaID) string {
	var b [12]byte
	binary.BigEndian.PutUint32(b[:4], uint32(node)) // node ids are positive
	binary.BigEndian.PutUint64(b[4:], uint64(replica))
	return string(b[:])
}

func splitNodeKey(k string) (ident.NodeID, ident.ReplicaID) {
	b := []byte(k)
	return ident.NodeID(binary.BigEndian.Uint32(b[:4])), ident.ReplicaID(binary.BigEndian.Uint64(b[4:]))
}

// Broker returns a registered node, or nil.
func (i *Image) Broker(node ident.NodeID) *Broker { return i.tree.brokers.Value(node) }

// Brokers returns all registered nodes by id.
func (i *Image) Brokers() []*Broker {
	bs := make([]*Broker, 0, i.tree.brokers.Len())
	for _, b := range i.tree.brokers.Scan {
		bs = append(bs, b)
	}
	return bs
}

// Removed returns the node that had this data directory and was removed from the cluster forever, 0 if there is none.
// While the metadata group still counts on the node's replica, the node is not removed yet.
func (i *Image) Removed(dirID ident.DirectoryID) ident.NodeID {
	node := i.tree.removed.Value(string(dirID[:]))
	if node == 0 || len(i.Meta.Removing) > 0 ||
		slices.ContainsFunc(i.Meta.Replicas, func(r Replica) bool { return r.DirectoryID == dirID }) {
		return 0
	}
	return node
}

// RemovedNodes returns the nodes that are not in the cluster any more, in no particular order.
func (i *Image) RemovedNodes() []ident.NodeID {
	var nodes []ident.NodeID
	for k, n := range i.tree.removed.Scan {
		if i.Broker(n) == nil && i.Removed(ident.DirectoryID([]byte(k))) != 0 {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Topic returns the topic of that name, or nil.
func (i *Image) Topic(name string) *Topic { return i.tree.topics.Value(name) }

// TopicByID returns the topic with that id, or nil.
func (i *Image) TopicByID(id TopicID) *Topic { return i.tree.topicIDs.Value(string(id[:])) }

// Topics iterates over the topics by name.
func (i *Image) Topics() iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		i.tree.topics.Scan(func(_ string, t *Topic) bool { return yield(t) })
	}
}

// TopicCount is how many topics there are.
func (i *Image) TopicCount() int { return i.tree.topics.Len() }

// RaftGroupCount is how many groups there are, the metadata group and coordinators included.
func (i *Image) RaftGroupCount() int { return i.tree.groups.Len() }

// Partition returns a group of any kind, or nil.
func (i *Image) Partition(group ident.RaftGroupID) *Partition { return i.tree.groups.Value(group) }

// TopicOf returns the topic to which a Raft group belongs, and the partition. Both are nil if there is no such topic.
func (i *Image) TopicOf(g ident.RaftGroupID) (*Topic, *Partition) {
	if p := i.Partition(g); p != nil && p.Kind == ident.KindPartition {
		return i.TopicByID(p.TopicID), p
	}
	return nil, nil
}

// TopicPartition returns a partition of a topic, or nil.
func (i *Image) TopicPartition(topic string, partition int32) *Partition {
	t := i.Topic(topic)
	if t == nil || partition < 0 || int(partition) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[partition]
}

// RaftGroups iterates over all groups by id.
func (i *Image) RaftGroups() iter.Seq[*Partition] {
	return func(yield func(*Partition) bool) {
		i.tree.groups.Scan(func(_ ident.RaftGroupID, p *Partition) bool { return yield(p) })
	}
}

// PartitionsOn iterates over a node's replicas by replica id, also lost ones and those on
// earlier data directories. Its cost depends on the node's replicas, not on the cluster's.
func (i *Image) PartitionsOn(node ident.NodeID) iter.Seq2[*Partition, Replica] {
	return func(yield func(*Partition, Replica) bool) {
		i.tree.byNode.Ascend(nodeKey(node, 0), func(k string, g ident.RaftGroupID) bool {
			n, id := splitNodeKey(k)
			if n != node {
				return false
			}
			p := i.Partition(g)
			return yield(p, *p.Replica(id))
		})
	}
}

// ReplicasOn is PartitionsOn for one data directory of the node.
func (i *Image) ReplicasOn(node ident.NodeID, dirID ident.DirectoryID) iter.Seq2[*Partition, Replica] {
	return func(yield func(*Partition, Replica) bool) {
		for p, r := range i.PartitionsOn(node) {
			if r.DirectoryID == dirID && !yield(p, r) {
				return
			}
		}
	}
}

// Deleted reports whether a Raft group is permanently gone: the Image is new enough to contain the id and does not.
func (i *Image) Deleted(group ident.RaftGroupID) bool {
	return group != ident.MetaRaftGroup && group < i.NextRaftGroup && i.Partition(group) == nil
}

// Retired reports whether a replica is permanently gone: the Image is new enough to contain
// the id and does not, not even in Removing. Only then may its data be deleted
// (correctness rule 21).
func (i *Image) Retired(group ident.RaftGroupID, replica ident.ReplicaID) bool {
	if replica >= i.NextReplica {
		return false // the id is newer than this Image
	}
	p := i.Partition(group)
	if p == nil {
		return group < i.NextRaftGroup
	}
	if p.Replica(replica) != nil {
		return false
	}
	return !slices.Contains(p.Removing, replica)
}

// DeletedTopics returns the names of the topics that an earlier Image, old, contains and
// cur does not. These were certainly deleted, also if a new topic has the same name. One
// Image alone does not show this, because it may be older than the topic.
//
// A copy has the id of its source's topic. If it replaces an ordinary topic with that id, the old one counts as
// deleted. If a mirror only begins its copy again, the topic stays, because its offsets keep their meaning.
func DeletedTopics(old, cur *Image) []string {
	var names []string
	if old.Index > cur.Index || old.TopicCount()+cur.topicsSince(old.NextRaftGroup) == cur.TopicCount() {
		return nil
	}
	for t := range old.Topics() {
		if now := cur.TopicByID(t.ID); now == nil || (now.CreatedAt != t.CreatedAt && !t.Mirroring.Live()) {
			names = append(names, t.Name)
		}
	}
	return names
}

// topicsSince counts the topics that were created since first was the next id of a group.
func (i *Image) topicsSince(first ident.RaftGroupID) (n int) {
	i.tree.groups.Ascend(first, func(_ ident.RaftGroupID, p *Partition) bool {
		if p.Kind == ident.KindPartition && p.Partition == 0 {
			n++
		}
		return true
	})
	return n
}
