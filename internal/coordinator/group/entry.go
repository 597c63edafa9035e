package group

import (
	"encoding/binary"
	"slices"

	"chronik/internal/base/codec"
	"chronik/internal/coordinator/shard"
)

// entryKind is the kind of an entry of a coordinator's log (docs/internals/formats/group.md), which begins as all shard
// entries do.
type entryKind byte

const (
	kindCommit        entryKind = 1 // committed offsets of one consumer group
	kindPutGroup      entryKind = 2 // a consumer group's metadata
	kindDeleteGroup   entryKind = 3 // a consumer group and its offsets
	kindDeleteOffsets entryKind = 4 // single offsets
	// The kinds of transactions.
	kindPending     entryKind = 5 // offsets of a transaction
	kindMarkers     entryKind = 6 // ends of transactions
	kindDropOffsets entryKind = 7 // offsets of deleted topics that have pending offsets
	kindForget      entryKind = 8 // producers without an open transaction
	// The kind of mirrors.
	kindFollow entryKind = 9 // offsets of one consumer group in the source of a mirror
	// The kinds of next-generation groups.
	kindChange        entryKind = 10 // a change of a next-generation group
	kindMemberCommit  entryKind = 11 // offsets of a member of a next-generation group
	kindShareState    entryKind = 12 // share-partition state of share groups
	kindStreamsChange entryKind = 13 // as kindChange, for a Streams group
	kindFailedRecords entryKind = 14 // kindShareState with failed records, which older releases do not know
	// The kind of bindings.
	kindBound entryKind = 15 // bindings of one consumer group, and perhaps an entry with its offsets
	lastKind            = kindBound
)

// Offset is a committed offset.
type Offset struct {
	Offset      int64
	LeaderEpoch int32
	Metadata    string
	// CommitMs is the leader's time of the commit.
	CommitMs int64
	// ExpireMs is the expiry that the client asked for; 0: the retention time applies.
	ExpireMs int64
}

// offsetKey names a committed offset.
type offsetKey struct {
	group, topic string
	partition    int32
}

// committed is one offset of a kindCommit entry. Its CommitMs is the entry's time.
type committed struct {
	topic     string
	partition int32
	offset    Offset
}

// Group is the replicated metadata of a consumer group: its members and their assignments.
type Group struct {
	ID string
	// Version orders the proposals for a consumer group: apply ignores one that is not newer.
	Version      uint64
	Generation   int32
	ProtocolType string
	Protocol     string
	Leader       string
	Members      []Member
	// EmptySinceMs is the leader's time at which the consumer group became empty; 0 while it has members.
	EmptySinceMs int64
}

func (g *Group) has(member string) bool {
	return slices.ContainsFunc(g.Members, func(m Member) bool { return m.ID == member })
}

// Member is a member of a generation.
type Member struct {
	ID           string
	InstanceID   *string
	ClientID     string
	ClientHost   string
	SessionMs    int32
	RebalanceMs  int32
	Subscription []byte // its metadata for the chosen protocol
	Assignment   []byte
}

// deleted is one offset of a kindDeleteOffsets or kindDropOffsets entry.
type deleted struct {
	key offsetKey
	// ifCommitMs is the time that the commit must still have to be deleted; -1: any. For kindDropOffsets it is
	// the latest time.
	ifCommitMs int64
}

func encodeCommit(nowMs int64, group string, cs []committed) []byte {
	return appendCommits(shard.NewEntry(kindCommit, nowMs), group, cs)
}

func appendCommits(b []byte, group string, cs []committed) []byte {
	b = codec.AppendBytes(b, group)
	b = binary.AppendUvarint(b, uint64(len(cs)))
	for i := range cs {
		c := &cs[i]
		b = codec.AppendBytes(b, c.topic)
		b = binary.AppendVarint(b, int64(c.partition))
		b = binary.AppendVarint(b, c.offset.Offset)
		b = binary.AppendVarint(b, int64(c.offset.LeaderEpoch))
		b = codec.AppendBytes(b, c.offset.Metadata)
		b = binary.AppendVarint(b, c.offset.ExpireMs)
	}
	return b
}

func readCommits(r *reader, nowMs int64) (group string, cs []committed) {
	group = r.str("group")
	n := r.CountUvarint(6, "offsets")
	cs = make([]committed, 0, n)
	topic := ""
	for range n {
		if t := r.BytesUvarint(maxString, "topic"); string(t) != topic {
			topic = string(t) // neighbours mostly share their topic
		}
		c := committed{topic: topic, partition: r.int32("partition")}
		c.offset.Offset = r.Varint("offset")
		c.offset.LeaderEpoch = r.int32("leader epoch")
		c.offset.Metadata = r.str("metadata")
		c.offset.ExpireMs = r.Varint("expiry")
		c.offset.CommitMs = nowMs
		cs = append(cs, c)
	}
	return group, cs
}

func encodePutGroup(nowMs int64, g *Group) []byte {
	return appendGroup(shard.NewEntry(kindPutGroup, nowMs), g)
}

// appendGroup encodes a consumer group; checkpoints use the same form.
func appendGroup(b []byte, g *Group) []byte {
	b = codec.AppendBytes(b, g.ID)
	b = binary.AppendUvarint(b, g.Version)
	b = binary.AppendVarint(b, int64(g.Generation))
	b = codec.AppendBytes(b, g.ProtocolType)
	b = codec.AppendBytes(b, g.Protocol)
	b = codec.AppendBytes(b, g.Leader)
	b = binary.AppendVarint(b, g.EmptySinceMs)
	b = binary.AppendUvarint(b, uint64(len(g.Members)))
	for i := range g.Members {
		m := &g.Members[i]
		b = codec.AppendBytes(b, m.ID)
		b = appendOptional(b, m.InstanceID)
		b = codec.AppendBytes(b, m.ClientID)
		b = codec.AppendBytes(b, m.ClientHost)
		b = binary.AppendVarint(b, int64(m.SessionMs))
		b = binary.AppendVarint(b, int64(m.RebalanceMs))
		b = codec.AppendBytes(b, m.Subscription)
		b = codec.AppendBytes(b, m.Assignment)
	}
	return b
}

func readGroup(r *reader) *Group {
	g := &Group{
		ID: r.str("group"), Version: r.Uvarint("version of the group"), Generation: r.int32("generation"),
		ProtocolType: r.str("protocol type"), Protocol: r.str("protocol"), Leader: r.str("leader"),
		EmptySinceMs: r.Varint("time without members"),
	}
	n := r.CountUvarint(8, "members")
	if n > 0 {
		g.Members = make([]Member, 0, n)
	}
	for range n {
		g.Members = append(g.Members, Member{
			ID:           r.str("member"),
			InstanceID:   r.optional("instance"),
			ClientID:     r.str("client"),
			ClientHost:   r.str("host"),
			SessionMs:    r.int32("session timeout"),
			RebalanceMs:  r.int32("rebalance timeout"),
			Subscription: r.bytes("subscription"),
			Assignment:   r.bytes("assignment"),
		})
		if r.Failed() {
			break
		}
	}
	return g
}

// encodeDeleteGroup deletes a consumer group without members, and its offsets. With
// ifBare it is deleted only if it has no offsets.
func encodeDeleteGroup(nowMs int64, group string, ifBare bool) []byte {
	b := codec.AppendBytes(shard.NewEntry(kindDeleteGroup, nowMs), group)
	return codec.AppendFlag(b, ifBare)
}

// maxDeleted bounds the bytes of a deleted in an entry beside its names: their lengths and two numbers.
const maxDeleted = 2*binary.MaxVarintLen16 + binary.MaxVarintLen32 + binary.MaxVarintLen64

// encodeDeleteOffsets encodes an entry of kindDeleteOffsets or kindDropOffsets.
func encodeDeleteOffsets(kind entryKind, nowMs int64, ds []deleted) []byte {
	b := binary.AppendUvarint(shard.NewEntry(kind, nowMs), uint64(len(ds)))
	for i := range ds {
		d := &ds[i]
		b = codec.AppendBytes(b, d.key.group)
		b = codec.AppendBytes(b, d.key.topic)
		b = binary.AppendVarint(b, int64(d.key.partition))
		b = binary.AppendVarint(b, d.ifCommitMs)
	}
	return b
}

func decodeDeleteOffsets(r *reader) []deleted {
	n := r.CountUvarint(4, "offsets")
	ds := make([]deleted, 0, n)
	for range n {
		d := deleted{key: offsetKey{group: r.str("group"), topic: r.str("topic"), partition: r.int32("partition")}}
		d.ifCommitMs = r.Varint("commit time")
		ds = append(ds, d)
	}
	return ds
}

// CommitEntry returns the data of an entry that commits an offset for each of n
// partitions of a topic. Benchmarks of the StateMachine use it.
func CommitEntry(nowMs int64, group, topic string, n int32, offset int64) []byte {
	cs := make([]committed, n)
	for i := range cs {
		cs[i] = committed{topic: topic, partition: int32(i), offset: Offset{Offset: offset, LeaderEpoch: 1}}
	}
	return encodeCommit(nowMs, group, cs)
}
