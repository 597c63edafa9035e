package group

import (
	"encoding/binary"
	"iter"
	"math"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/base/ordered"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/shard"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/txnmarker"
)

// state is the replicated state in copy-on-write trees: clone is O(1).
// The values in the trees are immutable.
type state struct {
	groups  *sized[*groupState]
	offsets *sized[*Offset] // by offsetKey.encode
	// bindings has the topic to which the offsets of a group under a name belong, by bindingKey.
	bindings *sized[binding]
	// producers has every producer that had a transaction here, until kindForget removes it.
	producers *ordered.Map[int64, *producer]
	// pending has the offsets of open transactions by offsetKey.encode, the oldest of each partition first. No list
	// is empty. pendingOf has the same by producerKey.
	pending   *ordered.Map[string, []pendingOffset]
	pendingOf *ordered.Map[string, bool]
	// shareState has the share-partition states, by shareStateKey.
	shareState *sized[*sharestate.State]
	// index is that of the entry that is being applied. It is not part of a checkpoint.
	index ident.Index
	// nowMs is the highest leader's time of any entry: time never goes back.
	nowMs int64
}

// groupState is a consumer group: its metadata, if it ever had members, and the numbers of
// its partitions with a committed and with a pending offset.
type groupState struct {
	// A classic group has meta, and a next-generation group has nextGen. Both are nil if it never had members.
	meta             *Group
	nextGen          *nextgen.Group
	offsets, pending int
	// followed: it has offsets, and they are those of a mirror's source.
	followed bool
}

// inUse reports whether the consumer group has members or an open transaction.
func (g *groupState) inUse() bool { return g.pending > 0 || g.hasMembers() }

// hasMembers reports whether the group has members of any kind (rule C10). g may be nil.
func (g *groupState) hasMembers() bool {
	if g != nil && g.nextGen != nil {
		return len(g.nextGen.Members) > 0
	}
	return g != nil && g.meta != nil && len(g.meta.Members) > 0
}

// version returns the version of a classic or a next-generation group, or 0 (rule C9). g may be nil.
func (g *groupState) version() uint64 {
	switch {
	case g != nil && g.nextGen != nil:
		return g.nextGen.Version
	case g != nil && g.meta != nil:
		return g.meta.Version
	}
	return 0
}

// generation returns the generation of a classic group, the epoch of a next-generation one, or 0. g may be nil.
func (g *groupState) generation() int32 {
	switch {
	case g != nil && g.nextGen != nil:
		return g.nextGen.Epoch
	case g != nil && g.meta != nil:
		return g.meta.Generation
	}
	return 0
}

// emptySinceMs returns the time at which the last member has left, or 0.
func (g *groupState) emptySinceMs() int64 {
	switch {
	case g.nextGen != nil:
		return g.nextGen.EmptySinceMs
	case g.meta != nil:
		return g.meta.EmptySinceMs
	}
	return 0
}

func (g *groupState) protocolType() string {
	if g.meta == nil {
		return ""
	}
	return g.meta.ProtocolType
}

func newState() *state {
	return &state{
		groups:     newSized[*groupState](),
		offsets:    newSized[*Offset](),
		bindings:   newSized[binding](),
		producers:  &ordered.Map[int64, *producer]{},
		pending:    &ordered.Map[string, []pendingOffset]{},
		pendingOf:  &ordered.Map[string, bool]{},
		shareState: newSized[*sharestate.State](),
	}
}

func (s *state) clone() *state {
	return &state{
		groups: s.groups.Copy(), offsets: s.offsets.Copy(), shareState: s.shareState.Copy(),
		producers: s.producers.Copy(), pending: s.pending.Copy(), pendingOf: s.pendingOf.Copy(), nowMs: s.nowMs,
		bindings: s.bindings.Copy(),
	}
}

// encode orders offsets by group, topic, partition:
// [2 bytes length of group][group][topic][4 bytes partition].
func (k offsetKey) encode() string {
	b := make([]byte, 0, 6+len(k.group)+len(k.topic))
	b = append(groupPrefix(b, k.group), k.topic...)
	b = binary.BigEndian.AppendUint32(b, uint32(k.partition))
	return string(b)
}

func groupPrefix(b []byte, group string) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(group))) // at most maxString
	return append(b, group...)
}

func decodeKey(s string) offsetKey {
	n := 2 + int(s[0])<<8 + int(s[1])
	t := len(s) - 4
	p := uint32(s[t])<<24 | uint32(s[t+1])<<16 | uint32(s[t+2])<<8 | uint32(s[t+3])
	return offsetKey{group: s[2:n], topic: s[n:t], partition: int32(p)}
}

func (s *state) group(id string) *groupState {
	g, _ := s.groups.Get(id)
	return g
}

func (s *state) meta(id string) *Group {
	if g := s.group(id); g != nil {
		return g.meta
	}
	return nil
}

func (s *state) offset(k offsetKey) *Offset {
	o, _ := s.offsets.Get(k.encode())
	return o
}

// isPending reports whether an open transaction has an offset of the partition.
func (s *state) isPending(k offsetKey) bool {
	if s.pending.Len() == 0 {
		return false
	}
	_, ok := s.pending.Get(k.encode())
	return ok
}

// ofGroup iterates over the partitions of a consumer group in a tree by offsetKey.encode.
func ofGroup[V any](tree *ordered.Map[string, V], group string) iter.Seq2[offsetKey, V] {
	return func(yield func(offsetKey, V) bool) {
		prefix := string(groupPrefix(nil, group))
		tree.Ascend(prefix, func(k string, v V) bool {
			return strings.HasPrefix(k, prefix) && yield(decodeKey(k), v)
		})
	}
}

func (s *state) commit(group string, cs []committed) {
	if len(cs) == 0 {
		return // a consumer group without metadata and offsets would be missing in a checkpoint
	}
	old := s.group(group)
	g := groupState{}
	if old != nil {
		g = *old
	}
	g.followed = false
	for i := range cs {
		o := cs[i].offset
		k := offsetKey{group, cs[i].topic, cs[i].partition}
		if _, had := s.offsets.Set(k.encode(), &o); !had {
			g.offsets++
		}
	}
	if old == nil || g != *old {
		s.groups.Set(group, &g)
	}
	if g.pending == 0 {
		return
	}
	for i := range cs {
		s.dropPending(offsetKey{group, cs[i].topic, cs[i].partition}, math.MaxInt64)
	}
}

// put stores a consumer group's metadata if it is newer than the stored one.
func (s *state) put(meta *Group) {
	g := groupState{}
	if old := s.group(meta.ID); old != nil {
		if old.isShare() || old.version() >= max(meta.Version, 1) {
			return
		}
		g = *old
	}
	g.meta, g.nextGen = meta, nil
	g.followed = g.followed && !g.hasMembers()
	s.groups.Set(meta.ID, &g)
}

// deleteGroup removes a consumer group without members; with ifBare only one without
// offsets, also pending ones. It reports whether the consumer group is gone.
func (s *state) deleteGroup(id string, ifBare bool) bool {
	g := s.group(id)
	switch {
	case g == nil:
		return true
	case s.hasWaitingDeadLetters(id), g.hasMembers() || (ifBare && (g.offsets+g.pending > 0 || s.hasShareState(id))):
		return false
	}
	old := s.clone()
	for k := range ofGroup(old.offsets.Map, id) {
		s.offsets.Delete(k.encode())
	}
	for k := range ofGroup(old.pending, id) {
		s.dropPending(k, math.MaxInt64)
	}
	for k := range ofGroup(old.bindings.Map, id) {
		s.bindings.Delete(k.encode())
	}
	s.deleteShareState(id)
	s.groups.Delete(id)
	return true
}

// deleteOffset deletes a committed offset. With a condition, which expiry has, pending offsets stay.
func (s *state) deleteOffset(d deleted) {
	if d.ifCommitMs < 0 {
		s.dropPending(d.key, math.MaxInt64)
	}
	s.deleteCommitted(d.key, func(o *Offset) bool { return d.ifCommitMs < 0 || o.CommitMs == d.ifCommitMs })
}

// dropOffset deletes the committed and pending offsets of a deleted topic, but not those of a new topic of the same
// name.
func (s *state) dropOffset(d deleted) {
	s.dropPending(d.key, d.ifCommitMs)
	s.deleteCommitted(d.key, func(o *Offset) bool { return o.CommitMs <= d.ifCommitMs })
}

func (s *state) deleteCommitted(k offsetKey, match func(*Offset) bool) {
	key := k.encode()
	if o, ok := s.offsets.Get(key); ok && match(o) {
		s.offsets.Delete(key)
		s.count(k.group, -1, 0)
	}
	s.unbindIfUnused(k.group, k.topic)
}

// deleteOffsets applies an entry of kindDeleteOffsets or kindDropOffsets.
func (s *state) deleteOffsets(kind entryKind, ds []deleted) {
	if kind == kindDeleteOffsets && len(ds) == 0 { // encodeUnbindAll
		s.bindings = newSized[binding]()
	}

	remove := s.deleteOffset
	if kind == kindDropOffsets {
		remove = s.dropOffset
	}
	for _, d := range ds {
		remove(d)
	}
}

// apply applies one entry. An entry that does not decode changes nothing. One that the state does not allow changes
// only the time and returns errKept, errEnded, errOtherOpen, errOldGeneration, ErrGroupIsLocal, nextgen.ErrConflict or
// the error of a refused commit. A refused entry of kindBound may leave the time, too.
func (s *state) apply(data []byte) error {
	r := newReader(data)
	kind, nowMs := shard.ReadHeader(&r.Reader, lastKind)
	err := r.Err()
	if err != nil {
		return err
	}
	nowMs = max(nowMs, s.nowMs)
	var refused error
	switch kind {
	case kindCommit:
		group, cs := readCommits(&r, nowMs)
		if err = r.End(); err == nil {
			s.commit(group, cs)
		}
	case kindPutGroup:
		g := readGroup(&r)
		if err = r.End(); err == nil {
			s.put(g)
		}
	case kindDeleteGroup:
		id, ifBare := r.str("group"), r.U8("condition") == 1
		if err = r.End(); err == nil && !s.deleteGroup(id, ifBare) {
			refused = errKept
		}
	case kindDeleteOffsets, kindDropOffsets:
		ds := decodeDeleteOffsets(&r)
		if err = r.End(); err == nil {
			s.deleteOffsets(kind, ds)
		}
	case kindPending:
		e := decodeTxnCommit(&r, nowMs)
		if err = r.End(); err == nil {
			refused = s.hold(e, nowMs)
		}
	case kindMarkers:
		ms := txnmarker.ReadMarkers(&r.Reader)
		if err = r.End(); err == nil {
			for _, m := range ms {
				s.end(m, nowMs)
			}
		}
	case kindForget:
		fs := decodeForget(&r)
		if err = r.End(); err == nil {
			for _, f := range fs {
				s.forget(f.producer, f.ended)
			}
		}
	case kindFollow:
		giveBack := r.Flag("give back")
		group, cs := readCommits(&r, nowMs)
		if err = r.End(); err == nil {
			refused = s.follow(group, cs, giveBack)
		}
	case kindBound:
		e := decodeBound(&r)
		if err = r.End(); err == nil {
			err = s.bind(e)
		}
	case kindChange, kindStreamsChange, kindMemberCommit, kindShareState, kindFailedRecords:
		refused = s.applyNextGen(kind, &r, nowMs)
		err = r.Err()
	}
	if err != nil {
		return err
	}
	s.nowMs = nowMs
	return refused
}

// applyNextGen applies an entry of a next-generation group, and returns the reason why it is refused. If it does not
// decode, r has the error.
func (s *state) applyNextGen(kind entryKind, r *reader, nowMs int64) error {
	switch kind { //nolint:exhaustive // apply has the others
	case kindChange, kindStreamsChange:
		c := nextgen.DecodeChange(&r.Reader)
		if r.End() == nil {
			return s.change(c)
		}
	case kindMemberCommit:
		e := decodeMemberCommit(r, nowMs)
		if r.End() == nil {
			return s.commitOfMember(e, nowMs)
		}
	case kindShareState, kindFailedRecords:
		e := decodeShareState(r)
		if r.End() == nil {
			return s.update(e, nowMs)
		}
	}
	return nil
}
