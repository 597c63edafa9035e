package group

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/raft/raftgroup"
)

// testCluster is a Cluster of one node.
type testCluster struct {
	t             *testing.T
	cache         *metadata.Cache
	sm            raftgroup.StateMachine
	index         ident.Index
	stale, olders atomic.Bool
}

func (c *testCluster) Image() *metadata.Image { return c.cache.Image() }
func (c *testCluster) Current() bool          { return !c.stale.Load() }

func (c *testCluster) Supports(feature.Feature) bool { return !c.olders.Load() }

func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{t: t, cache: metadata.NewCache()}
	c.sm, _ = metadata.Open(c.cache)(nil, "", nil, nil)
	dirID := ident.DirectoryID{1}
	c.apply(&metadata.Genesis{
		ClusterID: "abcdefghijklmnopqrstuv", Coordinators: 1,
		Members: []metadata.GenesisMember{{Node: 1, DirectoryID: dirID, Replica: 1}},
	})
	c.apply(&metadata.RegisterBroker{
		Node: 1, DirectoryID: dirID, Previous: dirID, KafkaHost: "h", KafkaPort: 1, RaftAddr: "r", AdminAddr: "a",
	})
	return c
}

func (c *testCluster) apply(cmd metadata.Command) {
	c.t.Helper()
	data, err := metadata.Encode(cmd)
	if err != nil {
		c.t.Fatal(err)
	}
	c.index++
	results, err := c.sm.Apply([]raftgroup.Entry{{Index: c.index, Term: 1, Data: data}})
	if err != nil || results[0].(*metadata.Reply).Err != nil {
		c.t.Fatalf("%s: %+v, %v", cmd.Kind(), results[0], err)
	}
}

// create creates a topic. The first byte of its name is that of its id.
func (c *testCluster) create(name string, partitions int32) {
	c.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: name, ID: metadata.TopicID{name[0]}, Partitions: partitions, ReplicationFactor: 1},
	}})
}

// scene is a shard of two replicas in a cluster with the topic "t" of two partitions. Its group is "g".
type scene struct {
	*testShard
	cluster     *testCluster
	c           *Coordinator
	connections uint64
}

func runScene(t *testing.T, test func(s *scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := &scene{cluster: newTestCluster(t)}
		s.cluster.create("t", 2)
		s.testShard = newShard(t, 2, Options{Cluster: s.cluster, Settings: keepingOffsets("1h")})
		defer s.close()
		s.c = s.elect(0)
		test(s)
	})
}

// failOver elects the other replica, after it has loaded its state from a checkpoint.
func (s *scene) failOver() {
	s.t.Helper()
	next := 1 - s.lead
	if err := s.nodes[next].sm.Install("", stateBytes(s.t, s.nodes[next].sm.view())); err != nil {
		s.t.Fatal(err)
	}
	s.c = s.elect(next)
}

func (s *scene) entries() (n int) {
	synctest.Wait()
	s.set(func() { n = len(s.log) })
	return n
}

// expect compares the type and the state in ListGroups.
func (s *scene) expect(want string) {
	s.t.Helper()
	synctest.Wait()
	got := "none"
	if groups, _ := s.c.List(nil, nil); len(groups) > 0 {
		got = groups[0].GroupType + " " + groups[0].GroupState
	}
	if got != want {
		s.t.Fatalf("the group is %q, want %q", got, want)
	}
}

// consumer is a member with the new protocol, or one of a share group.
type consumer struct {
	s *scene
	NextGenHeartbeat
	connection context.Context
	disconnect func()
	interval   time.Duration
}

func (s *scene) consumer(id string) *consumer {
	m := &consumer{s: s, NextGenHeartbeat: NextGenHeartbeat{Group: "g", Kind: nextgen.Consumer}}
	m.Request = nextgen.Request{Op: nextgen.Join, Member: id, RebalanceMs: 10_000, Topics: []string{"t"}}
	m.connect()
	return m
}

func (m *consumer) connect() {
	m.s.connections++
	m.Connection = m.s.connections
	m.connection, m.disconnect = context.WithCancel(m.s.t.Context())
}

func (m *consumer) send() answer[HeartbeatAnswer] {
	a, b := newAnswer[HeartbeatAnswer](m.s.t), m.NextGenHeartbeat
	m.s.c.NextGenHeartbeat(m.connection, &b, a.reply)
	return a
}

// try sends a heartbeat, and follows the answer.
func (m *consumer) try() *kerr.Error {
	m.s.t.Helper()
	a := m.send().get()
	if a.Member != nil {
		m.Op, m.Topics = nextgen.Heartbeat, nil
		m.Epoch, m.interval = a.Member.Epoch, a.Interval
	}
	if a.Assign {
		m.Owned = nextgen.Partitions(a.Member.Assigned)
	}
	return a.Err
}

func (m *consumer) expectError(want *kerr.Error) {
	m.s.t.Helper()
	if got := m.try(); got != want {
		m.s.t.Fatalf("%s gets %v, want %v", m.Member, got, want)
	}
}

func (m *consumer) sendHeartbeat() *consumer {
	m.s.t.Helper()
	m.expectError(nil)
	return m
}

func (m *consumer) leave() {
	m.s.t.Helper()
	m.Op = nextgen.Leave
	m.sendHeartbeat()
}

func (m *consumer) expectOwned(want string) {
	m.s.t.Helper()
	var got []string
	for _, p := range m.Owned {
		got = append(got, fmt.Sprintf("%c%d", p.Topic[0], p.Number))
	}
	if strings.Join(got, " ") != want {
		m.s.t.Fatalf("%s has %v, want %q", m.Member, got, want)
	}
}

// commit commits an offset of a partition of "t".
func (s *scene) commit(member string, epoch, partition int32) answer[*kmsg.OffsetCommitResponse] {
	a := newAnswer[*kmsg.OffsetCommitResponse](s.t)
	s.c.Commit(context.Background(), &kmsg.OffsetCommitRequest{
		Version: 9, Group: "g", MemberID: member, Generation: epoch, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: 7}},
		}},
	}, a.reply)
	return a
}

// work lets members send two heartbeats a second for some time.
func work(d time.Duration, all ...interface{ step() }) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(500 * time.Millisecond) {
		for _, m := range all {
			m.step()
		}
	}
}

func (m *consumer) step() { m.sendHeartbeat() }

// aRebalance is long enough for any rebalance.
const aRebalance = 5 * time.Second

func (s *scene) wantCode(got int16, want *kerr.Error) {
	s.t.Helper()
	if kerr.TypedErrorForCode(got) != want {
		s.t.Fatalf("got %v, want %v", kerr.ErrorForCode(got), want)
	}
}
