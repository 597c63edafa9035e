package group

import (
	"encoding/binary"
	"iter"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/shard"
	"chronik/internal/coordinator/share/sharestate"
)

// This file has the progress of share groups in the replicated state. Package sharestate has the rules. Only share
// groups have progress. A partition is named by its Raft group, so a new topic never gets the progress of an older one.

// progressKey orders progress by share group and partition.
func progressKey(group string, partition ident.GroupID) string {
	return string(binary.BigEndian.AppendUint64(groupPrefix(make([]byte, 0, 10+len(group)), group), uint64(partition)))
}

func ofProgressKey(key string) (group string, partition ident.GroupID) {
	at := len(key) - 8
	return key[2:at], ident.GroupID(binary.BigEndian.Uint64([]byte(key[at:])))
}

// PartitionProgress is the progress of a share group in a partition.
type PartitionProgress struct {
	Partition ident.GroupID
	*sharestate.Progress
}

// progressFrom iterates over the progress whose keys have a prefix, with the share groups' ids.
func (s *state) progressFrom(prefix string) iter.Seq2[string, PartitionProgress] {
	return func(yield func(string, PartitionProgress) bool) {
		s.progress.Ascend(prefix, func(key string, p *sharestate.Progress) bool {
			group, partition := ofProgressKey(key)
			return strings.HasPrefix(key, prefix) && yield(group, PartitionProgress{partition, p})
		})
	}
}

func (s *state) progressOf(group string) (all []PartitionProgress) {
	for _, p := range s.progressFrom(string(groupPrefix(nil, group))) {
		all = append(all, p)
	}
	return all
}

func (s *state) hasProgress(group string) bool {
	for range s.progressFrom(string(groupPrefix(nil, group))) {
		return true
	}
	return false
}

func (s *state) deleteProgress(group string) {
	for _, p := range s.progressOf(group) {
		s.progress.Delete(progressKey(group, p.Partition))
	}
}

func (s *state) progressFor(o *sharestate.Order) *sharestate.Progress {
	p, _ := s.progress.Get(progressKey(o.Group, o.Partition))
	return p
}

// refusal returns the reason why the order of a partition's leader is refused, or sharestate.Same. Only members get
// progress (rule Q5). Acknowledgements also count after their member has left.
func (s *state) refusal(o *sharestate.Order) sharestate.Code {
	switch g := s.group(o.Group); {
	case o.Kind != sharestate.Open && o.Kind != sharestate.Restart:
	case g == nil:
		return sharestate.NoMember
	case !g.isShare():
		return sharestate.NoShareGroup
	case g.modern.Member(o.Member) == nil:
		return sharestate.NoMember
	}
	return sharestate.Same
}

// progressEntry is the content of a kindProgress entry.
type progressEntry struct {
	// version is not 0 if an operator has given the orders. It is the version of a group that a reset creates.
	version uint64
	orders  []sharestate.Order
}

func encodeProgress(nowMs int64, e progressEntry) []byte {
	return sharestate.AppendOrders(binary.AppendUvarint(shard.NewEntry(kindProgress, nowMs), e.version), e.orders)
}

func decodeProgress(r *reader) progressEntry {
	return progressEntry{r.Uvarint("version of the group"), sharestate.ReadOrders(&r.Reader, sharestate.Delete)}
}

// order applies an entry of kindProgress. An operator's orders need a share group without members.
func (s *state) order(e progressEntry, nowMs int64) (refused error) {
	for i := range e.orders {
		o := &e.orders[i]
		if e.version != 0 && o.Kind == sharestate.Reset && s.group(o.Group) == nil {
			g := nextgen.New(o.Group, nextgen.Share, 0)
			g.Version, g.EmptySinceMs = e.version, nowMs
			s.groups.Set(o.Group, &groupState{modern: g})
		}
		switch g := s.group(o.Group); {
		case e.version != 0 && !g.isShare():
			refused = kerr.GroupIDNotFound
		case e.version != 0 && g.hasMembers():
			refused = errKept
		case g.isShare() && s.refusal(o) == sharestate.Same:
			s.setProgress(o, s.progressFor(o).Apply(s.index, o))
		}
	}
	return refused
}

func (s *state) setProgress(o *sharestate.Order, p *sharestate.Progress) {
	key := progressKey(o.Group, o.Partition)
	if p == nil {
		s.progress.Delete(key)
	} else {
		s.progress.Set(key, p)
	}
}

// writeProgress writes the progress of a checkpoint with put, which returns false after an error.
func (s *state) writeProgress(put func([]byte) bool) {
	b := binary.AppendUvarint(nil, uint64(s.progress.Len()))
	put(b)
	for group, p := range s.progressFrom("") {
		b = p.Append(binary.AppendUvarint(codec.AppendBytes(b[:0], group), uint64(p.Partition)))
		if !put(b) {
			return
		}
	}
}

func (s *state) readProgress(r *reader) {
	last := ""
	for range r.CountUvarint(5, "number of partitions with progress") {
		at := r.Offset()
		group := r.str("share group")
		key := progressKey(group, ident.GroupID(r.Uvarint("partition")))
		p := sharestate.ReadProgress(&r.Reader)
		if key <= last || !s.group(group).isShare() {
			r.Fail(at, "progress of %q is out of order, or that is no share group", group)
		}
		if r.Failed() {
			return
		}
		s.progress.Set(key, p)
		last = key
	}
}
