package group

import (
	"iter"
	"strings"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/redrivenotes"
)

// offsetView shows the offsets that belong to the topics of an Image. All answers read offsets through it.
type offsetView struct {
	st  *state
	img *metadata.Image
}

// viewIn returns the offsets in the present topics of a cluster, which may be nil.
func (s *state) viewIn(cluster Cluster) offsetView {
	if cluster == nil {
		return offsetView{s, &metadata.Image{}}
	}
	return offsetView{s, cluster.Image()}
}

// ignores reports whether the offsets of a group under a topic name belong to another topic.
func (v offsetView) ignores(group, topic string) bool {
	b, bound := v.st.binding(group, topic)
	return bound && !b.isOf(v.img.Topic(topic))
}

// stored returns the offset that the group has committed, or nil.
func (v offsetView) stored(k offsetKey) *Offset {
	if v.ignores(k.group, k.topic) {
		return nil
	}
	return v.st.offset(k)
}

// isPending reports whether an open transaction has an offset of the partition.
func (v offsetView) isPending(k offsetKey) bool {
	return v.st.isPending(k) && !v.ignores(k.group, k.topic)
}

// firstRecord is the offset of a group in an added partition until it commits there.
var firstRecord = Offset{Offset: 0, LeaderEpoch: -1}

// offset returns the offset at which the group continues, or nil if auto.offset.reset decides.
func (v offsetView) offset(k offsetKey) *Offset {
	if o := v.stored(k); o != nil {
		return o
	}
	if from, to := v.added(k.group, k.topic); from <= k.partition && k.partition < to {
		return new(firstRecord)
	}
	return nil
}

// added returns the range of the partitions that a topic has got since a group began to read it.
func (v offsetView) added(group, topic string) (from, to int32) {
	b, bound := v.st.binding(group, topic)
	t := v.img.Topic(topic)
	if !bound || !b.isOf(t) || int(b.partitions) >= len(t.Partitions) {
		return 0, 0
	}

	g := v.st.group(group)
	if g == nil || (strings.HasSuffix(group, redrivenotes.Suffix) && !g.hadMembers()) { // notes have no reader
		return 0, 0
	}
	return b.partitions, int32(len(t.Partitions))
}

// storedOf iterates over the offsets that a group has committed.
func (v offsetView) storedOf(group string) iter.Seq2[offsetKey, *Offset] {
	return v.storedFrom(string(groupPrefix(nil, group)))
}

// storedFrom iterates over the committed offsets whose keys have a prefix.
func (v offsetView) storedFrom(prefix string) iter.Seq2[offsetKey, *Offset] {
	return func(yield func(offsetKey, *Offset) bool) {
		ignores := perTopic(v.ignores)
		v.st.offsets.Ascend(prefix, func(key string, o *Offset) bool {
			k := decodeKey(key)
			return strings.HasPrefix(key, prefix) && (ignores(k) || yield(k, o))
		})
	}
}

// perTopic returns a function that asks once for consecutive offsets of the same group and topic.
func perTopic(ask func(group, topic string) bool) func(offsetKey) bool {
	var last offsetKey
	asked, answer := false, false
	return func(k offsetKey) bool {
		if !asked || k.group != last.group || k.topic != last.topic {
			last, asked, answer = k, true, ask(k.group, k.topic)
		}
		return answer
	}
}

// listedOf is listedFrom for one group.
func (v offsetView) listedOf(group string) iter.Seq2[offsetKey, *Offset] {
	return v.listedFrom(string(groupPrefix(nil, group)))
}

// listedFrom is storedFrom together with the added partitions that have no commit yet, in the order of the keys.
func (v offsetView) listedFrom(prefix string) iter.Seq2[offsetKey, *Offset] {
	return func(yield func(offsetKey, *Offset) bool) {
		unread := v.unreadFrom(prefix)
		for k, o := range v.storedFrom(prefix) {
			for ; len(unread) > 0 && unread[0].encode() < k.encode(); unread = unread[1:] {
				if !yield(unread[0], new(firstRecord)) {
					return
				}
			}
			if !yield(k, o) {
				return
			}
		}

		for _, k := range unread {
			if !yield(k, new(firstRecord)) {
				return
			}
		}
	}
}

// unreadFrom returns the listed partitions without a commit whose keys have a prefix.
func (v offsetView) unreadFrom(prefix string) (all []offsetKey) {
	v.st.bindings.Ascend(prefix, func(key string, _ binding) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		k := decodeKey(key)
		from, to := v.added(k.group, k.topic)
		for k.partition = from; k.partition < to; k.partition++ {
			if v.st.offset(k) == nil && v.isListed(k) {
				all = append(all, k)
			}
		}
		return true
	})
	return all
}

// isListed reports whether a partition is among the offsets of a group, and has a lag. An added partition is not if the
// group never had members: its consumers choose their partitions themselves, and may never read this one.
func (v offsetView) isListed(k offsetKey) bool {
	if v.st.group(k.group).hadMembers() {
		return v.offset(k) != nil
	}
	return v.stored(k) != nil
}
