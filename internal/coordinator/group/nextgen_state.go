package group

import (
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/codec"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/shard"
)

// This file has the entries of next-generation groups, and applies them. Package nextgen has the rules.

func (s *state) nextGen(id string) *nextgen.Group {
	if g := s.group(id); g != nil {
		return g.nextGen
	}
	return nil
}

// isShare reports whether a group is a share group. g may be nil.
func (g *groupState) isShare() bool {
	return g != nil && g.nextGen != nil && g.nextGen.Kind == nextgen.Share
}

// admits reports whether a group is of a kind, or may become so. A classic group can become a consumer group or a
// Streams group. Only the coordinator's memory knows whether it still has members.
func (g *groupState) admits(kind nextgen.Kind) bool {
	switch {
	case g == nil:
		return true
	case g.nextGen != nil:
		return g.nextGen.Kind == kind
	}
	return kind != nextgen.Share
}

func encodeChange(nowMs int64, c *nextgen.Change) []byte {
	if c.Kind == nextgen.Streams { // an older release sees that the entry is newer, and does not take it for corruption
		return c.Append(shard.NewEntry(kindStreamsChange, nowMs))
	}
	return c.Append(shard.NewEntry(kindChange, nowMs))
}

// change applies an entry of kindChange. One with a whole group takes the place of an older classic one (rule C9).
func (s *state) change(c *nextgen.Change) error {
	g := groupState{}
	if old := s.group(c.ID); old != nil {
		if !old.admits(c.Kind) || old.version() >= c.Version {
			return nextgen.ErrConflict
		}
		g = *old
	}
	next, err := nextgen.Apply(g.nextGen, c)
	if err != nil {
		return err
	}
	g.meta, g.nextGen = nil, next
	g.followed = g.followed && !g.hasMembers()
	s.groups.Set(c.ID, &g)
	return nil
}

// memberCommit is the content of a kindMemberCommit entry: offsets that a member of a next-generation group commits.
type memberCommit struct {
	member string
	epoch  int32
	// topics has the id of the topic for each run of offsets with the same name; in a Streams group, that of the
	// tasks that read it. All are zero if the member lacked a partition when the entry was proposed.
	topics []nextgen.TopicID
	// The offsets are pending if the entry has a TxnRef.
	txnCommit
}

func encodeMemberCommit(nowMs int64, e *memberCommit) []byte {
	b := codec.AppendBytes(shard.NewEntry(kindMemberCommit, nowMs), e.member)
	b = binary.AppendUvarint(binary.AppendVarint(b, int64(e.epoch)), uint64(len(e.topics)))
	for _, id := range e.topics {
		b = append(b, id[:]...)
	}
	if e.txnRef.IsZero() {
		return appendCommits(append(b, 0), e.group, e.offsets)
	}
	return appendTxnCommit(append(b, 1), &e.txnCommit)
}

func decodeMemberCommit(r *reader, nowMs int64) *memberCommit {
	at := r.Offset()
	e := &memberCommit{member: r.str("member"), epoch: r.int32("epoch")}
	e.topics = make([]nextgen.TopicID, r.CountUvarint(len(nextgen.TopicID{}), "topics"))
	for i := range e.topics {
		copy(e.topics[i][:], r.Bytes(uint64(len(e.topics[i])), "topic id"))
	}
	if r.Flag("in a transaction") {
		e.txnCommit = *decodeTxnCommit(r, nowMs)
	} else {
		e.group, e.offsets = readCommits(r, nowMs)
	}
	if n := len(topicRuns(e.offsets)); n != len(e.topics) {
		r.Fail(at, "%d topic ids for %d topics", len(e.topics), n)
	}
	return e
}

// topicRuns returns the topic of each run of offsets with the same one.
func topicRuns(cs []committed) (names []string) {
	for i := range cs {
		if i == 0 || cs[i].topic != cs[i-1].topic {
			names = append(names, cs[i].topic)
		}
	}
	return names
}

// partitions iterates over the partitions of the offsets.
func (e *memberCommit) partitions(yield func(nextgen.Partition) bool) {
	run := -1
	for i := range e.offsets {
		if i == 0 || e.offsets[i].topic != e.offsets[i-1].topic {
			run++
		}
		if !yield(nextgen.Partition{Topic: e.topics[run], Number: e.offsets[i].partition}) {
			return
		}
	}
}

// commitOfMember applies an entry of kindMemberCommit.
func (s *state) commitOfMember(e *memberCommit, nowMs int64) error {
	err := s.mayCommit(e)
	switch {
	case e.txnRef.IsZero() && err == nil:
		s.commit(e.group, e.offsets)
	case err == nil:
		e.generation = -1 // it is checked
		return s.hold(&e.txnCommit, nowMs)
	case !e.txnRef.IsZero() && errors.Is(err, kerr.StaleMemberEpoch): // producers do not know this error
		return kerr.IllegalGeneration
	}
	return err
}

// mayCommit returns the reason why a commit is refused, or nil (rule C7). The group is classic if the commit has passed
// the entry that changes its protocol.
func (s *state) mayCommit(e *memberCommit) error {
	if g := s.nextGen(e.group); g != nil {
		if err := g.MayCommit(e.member, e.epoch, e.partitions); err != nil {
			return err
		}
		return nil
	}
	meta := s.meta(e.group)
	switch {
	case meta == nil || !meta.has(e.member):
		return kerr.UnknownMemberID
	case meta.Generation != e.epoch:
		return kerr.IllegalGeneration
	}
	return nil
}

// readNextGen reads the next-generation groups of a checkpoint.
func (s *state) readNextGen(r *reader) {
	for range r.CountUvarint(16, "number of next-generation groups") {
		at := r.Offset()
		c := nextgen.DecodeChange(&r.Reader)
		g := groupState{}
		if old := s.group(c.ID); old != nil {
			g = *old
		}
		if g.meta != nil || g.nextGen != nil || c.Base != 0 {
			r.Fail(at, "the group %q is named twice, or is not whole", c.ID)
		}
		if r.Failed() {
			return
		}
		g.nextGen = c.Group()
		s.groups.Set(c.ID, &g)
	}
}
