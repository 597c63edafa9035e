package group

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/shard"
	"chronik/internal/coordinator/share/sharestate"
)

// This file has the share-partition state in the replicated state of a shard. Only share groups have it, and package
// sharestate has the rules. A partition is named by its Raft group, so a new topic never gets the state of an older
// one.

// shareStateKey orders share-partition state by share group and partition.
func shareStateKey(group string, partition ident.RaftGroupID) string {
	return string(binary.BigEndian.AppendUint64(groupPrefix(make([]byte, 0, 10+len(group)), group), uint64(partition)))
}

func ofShareStateKey(key string) (group string, partition ident.RaftGroupID) {
	at := len(key) - 8
	return key[2:at], ident.RaftGroupID(binary.BigEndian.Uint64([]byte(key[at:])))
}

// PartitionShareState is the state of a share group in a partition.
type PartitionShareState struct {
	Partition ident.RaftGroupID
	*sharestate.State
}

// shareStateFrom iterates over the share-partition state whose keys have a prefix, with the share groups' ids.
func (s *state) shareStateFrom(prefix string) iter.Seq2[string, PartitionShareState] {
	return func(yield func(string, PartitionShareState) bool) {
		s.shareState.Ascend(prefix, func(key string, p *sharestate.State) bool {
			group, partition := ofShareStateKey(key)
			return strings.HasPrefix(key, prefix) && yield(group, PartitionShareState{partition, p})
		})
	}
}

func (s *state) shareStateOf(group string) (all []PartitionShareState) {
	for _, p := range s.shareStateFrom(string(groupPrefix(nil, group))) {
		all = append(all, p)
	}
	return all
}

func (s *state) hasShareState(group string) bool {
	for range s.shareStateFrom(string(groupPrefix(nil, group))) {
		return true
	}
	return false
}

// hasWaitingDeadLetters reports whether records of a group await their dead-letter records (rule Q13).
func (s *state) hasWaitingDeadLetters(group string) bool {
	return slices.ContainsFunc(s.shareStateOf(group),
		func(p PartitionShareState) bool { return p.WaitingDeadLetters() > 0 })
}

func (s *state) deleteShareState(group string) {
	for _, p := range s.shareStateOf(group) {
		s.shareState.Delete(shareStateKey(group, p.Partition))
	}
}

func (s *state) shareStateFor(o *sharestate.Update) *sharestate.State {
	p, _ := s.shareState.Get(shareStateKey(o.Group, o.Partition))
	return p
}

// refusal returns the reason why the state update of a partition's leader is refused, or sharestate.Same. Only members
// get share-partition state (rule Q5). Acknowledgements also count after their member has left.
func (s *state) refusal(o *sharestate.Update) sharestate.Code {
	switch g := s.group(o.Group); {
	case o.Kind != sharestate.Open && o.Kind != sharestate.Restart:
	case g == nil:
		return sharestate.NoMember
	case !g.isShare():
		return sharestate.NoShareGroup
	case g.nextGen.Member(o.Member) == nil:
		return sharestate.NoMember
	}
	return sharestate.Same
}

// shareStateEntry is the content of an entry of kindShareState or kindFailedRecords.
type shareStateEntry struct {
	// version is not 0 if an operator has given the state updates. It is the version of a group that a reset creates.
	version uint64
	updates []sharestate.Update
}

func encodeShareState(nowMs int64, e shareStateEntry) []byte {
	kind := kindShareState
	if slices.ContainsFunc(e.updates, func(o sharestate.Update) bool { return o.HasFailedRecords() }) {
		kind = kindFailedRecords
	}
	return sharestate.AppendUpdates(binary.AppendUvarint(shard.NewEntry(kind, nowMs), e.version), e.updates)
}

func decodeShareState(r *reader) shareStateEntry {
	return shareStateEntry{r.Uvarint("version of the group"), sharestate.ReadUpdates(&r.Reader, sharestate.Delete)}
}

// update applies an entry of kindShareState. An operator's state updates need a share group without members, and
// partitions without waiting dead-letter records (rule Q13).
func (s *state) update(e shareStateEntry, nowMs int64) (refused error) {
	losesDeadLetters := func(o sharestate.Update) bool { return s.shareStateFor(&o).WaitingDeadLetters() > 0 }
	if e.version != 0 && slices.ContainsFunc(e.updates, losesDeadLetters) {
		return errKept
	}
	for i := range e.updates {
		o := &e.updates[i]
		if e.version != 0 && o.Kind == sharestate.Reset && s.group(o.Group) == nil {
			g := nextgen.New(o.Group, nextgen.Share, 0)
			g.Version, g.EmptySinceMs = e.version, nowMs
			s.groups.Set(o.Group, &groupState{nextGen: g})
		}
		switch g := s.group(o.Group); {
		case e.version != 0 && !g.isShare():
			refused = kerr.GroupIDNotFound
		case e.version != 0 && g.hasMembers():
			refused = errKept
		case g.isShare() && s.refusal(o) == sharestate.Same:
			s.setShareState(o, s.shareStateFor(o).Apply(s.index, o))
		}
	}
	return refused
}

func (s *state) setShareState(o *sharestate.Update, p *sharestate.State) {
	key := shareStateKey(o.Group, o.Partition)
	if p == nil {
		s.shareState.Delete(key)
	} else {
		s.shareState.Set(key, p)
	}
}

// writeShareState writes the share-partition state of a checkpoint with put, which returns false after an error.
func (s *state) writeShareState(put func([]byte) bool) {
	b := binary.AppendUvarint(nil, uint64(s.shareState.Len()))
	put(b)
	for group, p := range s.shareStateFrom("") {
		b = p.Append(binary.AppendUvarint(codec.AppendBytes(b[:0], group), uint64(p.Partition)))
		if !put(b) {
			return
		}
	}
}

func (s *state) readShareState(r *reader) {
	last := ""
	for range r.CountUvarint(5, "number of share-partition states") {
		at := r.Offset()
		group := r.str("share group")
		key := shareStateKey(group, ident.RaftGroupID(r.Uvarint("partition")))
		p := sharestate.ReadState(&r.Reader)
		if key <= last || !s.group(group).isShare() {
			r.Fail(at, "the state of %q is out of order, or that is no share group", group)
		}
		if r.Failed() {
			return
		}
		s.shareState.Set(key, p)
		last = key
	}
}
