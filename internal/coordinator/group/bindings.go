package group

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/shard"
)

// This file has the bindings in the replicated state of a shard. doc.go has the rules.

// binding names the topic to which a group's committed and pending offsets under one topic name belong.
type binding struct {
	// topicID is zero if the topic was deleted before the commit.
	topicID metadata.TopicID
	// first is the Raft group of the topic's partition 0, or 0 if the topic does not exist. It orders the topics of a
	// name. It also tells a topic from the mirrored topic that has replaced it, which can have the same id.
	first ident.RaftGroupID
	// anyCopy: the offsets hold in each topic with this id. A mirror that copies a topic again keeps its offsets, and a
	// clone gets them before it exists.
	anyCopy bool
	// partitions is the number that the topic had when the group began to read it. It never rises.
	partitions int32
}

// bindingTo returns the binding of a group that begins to read a topic now. t is nil if the topic is missing.
func bindingTo(t *metadata.Topic) binding {
	if t == nil {
		return binding{}
	}
	return binding{t.ID, t.Partitions[0].RaftGroup, t.Mirroring.Live(), int32(len(t.Partitions))}
}

// covers reports whether offsets with this binding also hold in the topic of another one.
func (b binding) covers(other binding) bool {
	return b.topicID == other.topicID && (b.anyCopy || b.first == other.first)
}

// isOf reports whether the offsets belong to a topic, which may be nil.
func (b binding) isOf(t *metadata.Topic) bool { return t != nil && b.covers(bindingTo(t)) }

// isGone reports whether the topic is certainly deleted. An Image may also be too old to have it.
func (b binding) isGone(img *metadata.Image, name string) bool {
	awaitsClone := b.anyCopy && b.first == 0
	return !awaitsClone && b.first < img.NextRaftGroup && !b.isOf(img.Topic(name))
}

// renewed returns the binding after a commit in a topic that it covers.
func (b binding) renewed(by binding) binding {
	if by.first >= b.first {
		b.first, b.anyCopy = by.first, by.anyCopy
	}
	return b
}

// bindingKey sorts like the offsets of the group in the topic.
func bindingKey(group, topic string) string { return offsetKey{group, topic, 0}.encode() }

func (s *state) binding(group, topic string) (binding, bool) {
	if s.bindings.Len() == 0 {
		return binding{}, false
	}
	return s.bindings.Get(bindingKey(group, topic))
}

// keysIn iterates over the partitions in which a group has a committed offset in a topic, and then over those with a
// pending one.
func (s *state) keysIn(group, topic string) iter.Seq[offsetKey] {
	return func(yield func(offsetKey) bool) {
		goesOn := true
		visit := func(key string) bool {
			k := decodeKey(key)
			if k.group != group || k.topic != topic {
				return false
			}
			goesOn = yield(k)
			return goesOn
		}

		from := bindingKey(group, topic)
		s.offsets.Ascend(from, func(key string, _ *Offset) bool { return visit(key) })
		if goesOn {
			s.pending.Ascend(from, func(key string, _ []pendingOffset) bool { return visit(key) })
		}
	}
}

func (s *state) hasOffsetsIn(group, topic string) bool {
	for range s.keysIn(group, topic) {
		return true
	}
	return false
}

// unbindIfUnused removes a binding whose last offset was deleted. The group is then new to the topic again.
func (s *state) unbindIfUnused(group, topic string) {
	if s.bindings.Len() > 0 && !s.hasOffsetsIn(group, topic) {
		s.bindings.Delete(bindingKey(group, topic))
	}
}

// dropTopic deletes the offsets of a group in a topic, and their binding.
func (s *state) dropTopic(group, topic string) {
	for k := range s.clone().keysIn(group, topic) {
		s.deleteOffset(deleted{k, -1})
	}
	s.bindings.Delete(bindingKey(group, topic))
}

// boundTopic is one topic of a kindBound entry.
type boundTopic struct {
	name string
	binding
	// replacesBelow: the stored binding of another topic is replaced if its first is lower. Otherwise the entry is
	// refused, because it comes from an older Image.
	replacesBelow ident.RaftGroupID
}

// replacesAll is the replacesBelow of a clone.
const replacesAll ident.RaftGroupID = math.MaxInt64

// boundEntry is the content of a kindBound entry.
type boundEntry struct {
	group  string
	topics []boundTopic
	// commit is a whole entry with offsets of the group in these topics. It may be empty.
	commit []byte
}

func encodeBound(nowMs int64, e boundEntry) []byte {
	b := codec.AppendBytes(shard.NewEntry(kindBound, nowMs), e.group)
	b = binary.AppendUvarint(b, uint64(len(e.topics)))
	for _, t := range e.topics {
		b = appendBinding(codec.AppendBytes(b, t.name), t.binding)
		b = binary.AppendUvarint(b, uint64(t.replacesBelow))
	}
	return append(b, e.commit...)
}

func decodeBound(r *reader) boundEntry {
	e := boundEntry{group: r.str("group")}
	e.topics = make([]boundTopic, r.CountUvarint(minBindingBytes+2, "topics"))
	for i := range e.topics {
		e.topics[i] = boundTopic{r.str("topic"), readBinding(r), ident.RaftGroupID(r.Uvarint("replaced Raft groups"))}
	}

	at := r.Offset()
	e.commit = r.Bytes(uint64(r.Len()), "commit")
	if len(e.commit) > 1 && entryKind(e.commit[1]) == kindBound {
		r.Fail(at, "bindings within bindings")
	}
	return e
}

const minBindingBytes = len(metadata.TopicID{}) + 3

func appendBinding(b []byte, of binding) []byte {
	b = binary.AppendUvarint(append(b, of.topicID[:]...), uint64(of.first))
	return binary.AppendVarint(codec.AppendFlag(b, of.anyCopy), int64(of.partitions))
}

func readBinding(r *reader) (b binding) {
	at := r.Offset()
	copy(b.topicID[:], r.Bytes(uint64(len(b.topicID)), "topic id"))
	b.first, b.anyCopy = ident.RaftGroupID(r.Uvarint("first Raft group")), r.Flag("any copy")
	b.partitions = r.int32("partitions")
	if b.partitions < 0 {
		r.Fail(at, "%d partitions", b.partitions)
	}
	return b
}

// bind applies an entry of kindBound. If that or its commit is refused, no offset and no binding changes.
func (s *state) bind(e boundEntry) error {
	var replaced []string
	for i := range e.topics {
		t := &e.topics[i]
		switch old, had := s.binding(e.group, t.name); {
		case !had:
		case old.covers(t.binding):
			t.binding = old.renewed(t.binding)
		case old.first < t.replacesBelow:
			replaced = append(replaced, t.name)
		default:
			return kerr.CoordinatorLoadInProgress // the client repeats its request, and finds a newer Image
		}
	}

	next := s
	if len(replaced) > 0 { // a copy for each commit would make the trees copy their nodes
		next = s.clone()
	}
	for _, name := range replaced {
		next.dropTopic(e.group, name)
	}
	if len(e.commit) > 0 {
		if err := next.apply(e.commit); err != nil {
			return err
		}
	}

	for _, t := range e.topics {
		if old, had := next.binding(e.group, t.name); !had || old != t.binding {
			next.bindings.Set(bindingKey(e.group, t.name), t.binding)
		}
	}
	*s = *next
	return nil
}

// encodeUnbindAll encodes the entry that removes all bindings. It is a deletion of no offsets, so release 0.10 applies
// it with the same result.
func encodeUnbindAll(nowMs int64) []byte { return encodeDeleteOffsets(kindDeleteOffsets, nowMs, nil) }

// writeBindings writes the part of version 6 with put, which returns false after an error.
func (s *state) writeBindings(put func([]byte) bool) {
	b := binary.AppendUvarint(nil, uint64(s.bindings.Len()))
	put(b)
	s.bindings.Scan(func(key string, of binding) bool {
		k := decodeKey(key)
		b = appendBinding(codec.AppendBytes(codec.AppendBytes(b[:0], k.group), k.topic), of)
		return put(b)
	})
}

// readBindings reads the part of version 6.
func (s *state) readBindings(r *reader) {
	at, last := r.Offset(), ""
	n := r.CountUvarint(minBindingBytes+2, "number of bindings")
	if n == 0 {
		r.Fail(at, "version 6 without bindings")
	}
	for range n {
		at = r.Offset()
		key := bindingKey(r.str("group"), r.str("topic"))
		b := readBinding(r)
		if key <= last {
			r.Fail(at, "a binding is out of order")
		}
		if r.Failed() {
			return
		}
		s.bindings.Set(key, b)
		last = key
	}
}
