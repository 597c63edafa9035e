package nextgen

import (
	"encoding/binary"
	"math"

	"chronik/internal/base/codec"
)

// The encoding of a Change is in docs/internals/formats/group.md.

// MaxString bounds each name and expression. The caller checks those of requests.
const MaxString = math.MaxInt16

// Append appends the encoding of a Change. Equal Changes have equal bytes.
func (c *Change) Append(b []byte) []byte {
	b = append(codec.AppendBytes(b, c.ID), byte(c.Kind))
	b = binary.AppendUvarint(binary.AppendUvarint(b, c.Base), c.Version)
	b = appendNumbers(b, c.Epoch, c.AssignmentEpoch)
	b = binary.BigEndian.AppendUint32(codec.AppendBytes(b, c.Assignor), c.Matches)
	b = codec.AppendFlag(binary.AppendVarint(b, c.EmptySinceMs), c.HasTopics)
	if c.Kind == Streams {
		b = c.appendStreams(b)
	}
	if c.HasTopics {
		b = binary.AppendUvarint(b, uint64(len(c.Topics)))
		for _, t := range c.Topics {
			b = appendNumbers(append(codec.AppendBytes(b, t.Name), t.ID[:]...), t.Partitions)
		}
	}
	b = binary.AppendUvarint(appendList(b, c.Removed), uint64(len(c.Put)))
	for _, m := range c.Put {
		b = m.append(b)
	}
	return b
}

func (m *Member) append(b []byte) []byte {
	for _, s := range m.names() {
		b = codec.AppendBytes(b, *s)
	}
	b = appendNumbers(appendList(b, m.Topics), m.RebalanceMs, m.Epoch, m.Previous)
	b = codec.AppendFlag(codec.AppendFlag(b, m.Away), m.Classic != nil)
	if m.Classic != nil {
		b = binary.AppendUvarint(appendNumbers(b, m.Classic.SessionMs), uint64(len(m.Classic.Protocols)))
		for _, p := range m.Classic.Protocols {
			b = codec.AppendBytes(codec.AppendBytes(b, p.Name), p.Metadata)
		}
	}
	b = appendPartitions(appendOwned(appendOwned(b, m.Assigned), m.Revoking), m.TargetAssignment)
	if m.Streams != nil {
		b = m.Streams.append(b)
	}
	return b
}

func appendPartitions(b []byte, list []Partition) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for i, p := range list {
		b = appendPartition(b, p, i == 0 || p.Topic != list[i-1].Topic)
	}
	return b
}

// names returns the strings of a member in the order of the encoding.
func (m *Member) names() [8]*string {
	return [...]*string{
		&m.ID, &m.Instance, &m.Rack, &m.Client.ID, &m.Client.Host, &m.Client.User, &m.Expression, &m.Assignor,
	}
}

// bytes returns an upper bound for the encoding of a member without its partitions.
func (m *Member) bytes() int {
	const fixed, length = 80, 4
	n := fixed
	for _, s := range m.names() {
		n += len(*s)
	}
	for _, t := range m.Topics {
		n += length + len(t)
	}
	if m.Classic != nil {
		for _, p := range m.Classic.Protocols {
			n += 2*length + len(p.Name) + len(p.Metadata)
		}
	}
	if m.Streams != nil {
		n += m.Streams.bytes()
	}
	return n
}

func appendOwned(b []byte, list []Owned) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for i, o := range list {
		b = appendNumbers(appendPartition(b, o.Partition, i == 0 || o.Topic != list[i-1].Topic), o.Since)
	}
	return b
}

// appendPartition leaves the topic out if it is that of the partition before.
func appendPartition(b []byte, p Partition, newTopic bool) []byte {
	b = codec.AppendFlag(b, newTopic)
	if newTopic {
		b = append(b, p.Topic[:]...)
	}
	return appendNumbers(b, p.Number)
}

func appendNumbers(b []byte, numbers ...int32) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, int64(n))
	}
	return b
}

func appendList(b []byte, list []string) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, s := range list {
		b = codec.AppendBytes(b, s)
	}
	return b
}

// reader reads the types of this package's encoding.
type reader struct{ *codec.Reader }

// DecodeChange reads the encoding of a Change. The reader has the error.
func DecodeChange(from *codec.Reader) *Change {
	r, c := reader{from}, &Change{}
	at := r.Offset()
	c.ID, c.Kind = r.str("group"), Kind(r.U8("kind of the group"))
	c.Base, c.Version = r.Uvarint("base version"), r.Uvarint("version")
	c.Epoch, c.AssignmentEpoch = r.number("epoch"), r.number("assignment epoch")
	c.Assignor, c.Matches = r.str("assignor"), r.U32("checksum of the matches")
	c.EmptySinceMs, c.HasTopics = r.Varint("time without members"), r.Flag("topics follow")
	if c.Kind < Consumer || c.Kind > Streams || c.AssignmentEpoch > c.Epoch {
		r.Fail(at, "a group of kind %d with the epochs %d and %d", c.Kind, c.Epoch, c.AssignmentEpoch)
	}
	if c.Kind == Streams {
		r.streams(c)
	}
	if c.HasTopics {
		for range r.CountUvarint(18, "topics") {
			t := Topic{Name: r.str("topic"), ID: r.topicID()}
			t.Partitions = r.number("partitions")
			c.Topics = append(c.Topics, t)
		}
	}
	c.Removed = r.list("removed member")
	for i := range r.CountUvarint(17, "members") {
		at = r.Offset()
		c.Put = append(c.Put, r.member())
		if c.Kind == Streams {
			c.Put[i].Streams = r.streamsMember()
		}
		if i > 0 && c.Put[i-1].ID >= c.Put[i].ID {
			r.Fail(at, "the member %q is out of order", c.Put[i].ID)
		}
		if r.Failed() {
			break
		}
	}
	return c
}

func (r reader) member() *Member {
	m := &Member{}
	for _, s := range m.names() {
		*s = r.str("name of a member")
	}
	m.Topics = r.list("topic")
	m.RebalanceMs, m.Epoch, m.Previous = r.number("rebalance timeout"), r.number("epoch"), r.number("previous epoch")
	m.Away = r.Flag("away")
	if r.Flag("classic") {
		at := r.Offset()
		m.Classic = &Classic{SessionMs: r.number("session timeout")}
		for range r.CountUvarint(2, "protocols") {
			p := Protocol{Name: r.str("protocol")}
			p.Metadata = append(p.Metadata, r.BytesUvarint(MaxBytes, "subscription")...)
			m.Classic.Protocols = append(m.Classic.Protocols, p)
		}
		if len(m.Classic.Protocols) == 0 {
			r.Fail(at, "a classic member without protocols")
		}
	}
	m.Assigned, m.Revoking, m.TargetAssignment = r.owned(), r.owned(), r.partitions()
	return m
}

func (r reader) partitions() []Partition {
	list := make([]Partition, r.CountUvarint(2, "partitions"))
	last := first
	for i := range list {
		last = r.partition(last)
		list[i] = last
	}
	return list
}

func (r reader) owned() []Owned {
	list := make([]Owned, r.CountUvarint(3, "partitions"))
	last := first
	for i := range list {
		last = r.partition(last)
		list[i] = Owned{last, r.number("epoch of a partition")}
	}
	return list
}

// first is before all partitions.
var first = Partition{Number: -1}

func (r reader) partition(before Partition) Partition {
	at, p := r.Offset(), before
	if r.Flag("a topic follows") {
		p.Topic = r.topicID()
	}
	p.Number = r.number("partition")
	if Compare(before, p) >= 0 {
		r.Fail(at, "partition %d is out of order", p.Number)
	}
	return p
}

func (r reader) topicID() (id TopicID) {
	copy(id[:], r.Bytes(uint64(len(id)), "topic id"))
	return id
}

func (r reader) str(field string) string { return string(r.BytesUvarint(MaxString, field)) }

// number reads a number that is not negative.
func (r reader) number(field string) int32 {
	at := r.Offset()
	n := r.Varint(field)
	if n < 0 || n > math.MaxInt32 {
		r.Fail(at, "%s %d is out of range", field, n)
		return 0
	}
	return int32(n)
}

// list reads strings in ascending order.
func (r reader) list(field string) (all []string) {
	for i := range r.CountUvarint(1, field) {
		at := r.Offset()
		all = append(all, r.str(field))
		if i > 0 && all[i-1] >= all[i] {
			r.Fail(at, "%s %q is out of order", field, all[i])
			break
		}
	}
	return all
}
