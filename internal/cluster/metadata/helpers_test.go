package metadata

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/availability"
	"chronik/internal/raft/raftgroup"
)

func dirID(n int) ident.DirectoryID {
	var s ident.DirectoryID
	s[0], s[1], s[15] = byte(n>>8), byte(n), 1
	return s
}

func topicID(n int) TopicID {
	var t TopicID
	t[0], t[1], t[2] = byte(n>>8), byte(n), 7
	return t
}

// meta is a state machine with a log of its own.
type meta struct {
	t     testing.TB
	sm    *StateMachine
	cache *Cache
	index ident.Index
}

func newMeta(t testing.TB) *meta {
	t.Helper()
	cache := NewCache()
	sm, err := Open(cache)(nil, "g1", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return &meta{t: t, sm: sm.(*StateMachine), cache: cache}
}

// founders returns the first members of the metadata group on the given nodes. Replica ids start at 1 in order of node
// id, and the lowest nodes vote.
func founders(dirIDs map[ident.NodeID]ident.DirectoryID) []GenesisMember {
	ms := make([]GenesisMember, 0, len(dirIDs))
	for node, dirID := range dirIDs {
		ms = append(ms, GenesisMember{Node: node, DirectoryID: dirID})
	}
	slices.SortFunc(ms, func(a, b GenesisMember) int { return cmp.Compare(a.Node, b.Node) })
	for i := range ms {
		ms[i].Replica = ident.ReplicaID(i + 1)
		ms[i].Learner = i >= availability.MetaVoters(len(ms))
	}
	return ms
}

// cluster returns a metadata group with nodes 1 to n registered on data directories 1 to n.
func cluster(t testing.TB, n int) *meta {
	t.Helper()
	m := newMeta(t)
	dirIDs := map[ident.NodeID]ident.DirectoryID{}
	for i := 1; i <= n; i++ {
		dirIDs[ident.NodeID(i)] = dirID(i)
	}
	m.must(&Genesis{ClusterID: "c", Members: founders(dirIDs), Coordinators: 2, Level: 1})
	for i := 1; i <= n; i++ {
		m.must(registration(i, i, 0))
	}
	return m
}

// registration is of node on the data directory of that number, where prev is known.
func registration(node, dir, prev int) *RegisterBroker {
	c := &RegisterBroker{
		Node: ident.NodeID(node), DirectoryID: dirID(dir), KafkaHost: "h", KafkaPort: int32(9091 + node), RaftAddr: "r",
	}
	if prev != 0 {
		c.Previous = dirID(prev)
	}
	return c
}

// do applies one command as an entry.
func (m *meta) do(c Command) *Reply {
	m.t.Helper()
	b, err := Encode(c)
	if err != nil {
		m.t.Fatal(err)
	}
	m.index++
	res, err := m.sm.Apply([]raftgroup.Entry{{Index: m.index, Term: 1, Data: b}})
	if err != nil || len(res) != 1 {
		m.t.Fatalf("apply: %v %v", res, err)
	}
	return res[0].(*Reply)
}

func (m *meta) must(c Command) any {
	m.t.Helper()
	r := m.do(c)
	if r.Err != nil {
		m.t.Fatalf("%s: %v", c.Kind(), r.Err)
	}
	return r.Result
}

// topic creates a topic and returns it.
func (m *meta) topic(name string, partitions int32, replication int16) *Topic {
	m.t.Helper()
	res := m.must(&CreateTopics{Topics: []NewTopic{{
		Name: name, ID: topicID(int(m.index) + 1), Partitions: partitions, ReplicationFactor: replication,
	}}}).(*CreateTopicsResult)
	if res.Topics[0].Err != nil {
		m.t.Fatal(res.Topics[0].Err)
	}
	return m.img().Topic(name)
}

// codeOf is the Kafka code of a refused command, -1 if err is no such refusal.
func codeOf(err error) int16 {
	var e *Error
	if !errors.As(err, &e) {
		return -1
	}
	return e.Code
}

func (m *meta) img() *Image { return m.cache.Image() }

func encoded(t testing.TB, i *Image) []byte {
	t.Helper()
	var b bytes.Buffer
	n, err := i.WriteTo(&b)
	if err != nil || n != int64(b.Len()) {
		t.Fatalf("write: %d of %d bytes, %v", n, b.Len(), err)
	}
	return b.Bytes()
}
