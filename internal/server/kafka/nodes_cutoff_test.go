package kafka

import (
	"encoding/binary"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/storage/record"
)

// getsAnswer sends a request on a connection and reports whether a whole response comes.
func getsAnswer(conn net.Conn, req kmsg.Request) bool {
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return false
	}
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return false
	}
	_, err := io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(size[:])))
	return err == nil
}

// TestCutOffNodeSendsClientsAway: a client that asks a node in vain each second gets its answers, and then loses the
// connection, so that it tries another node. Others keep theirs.
func TestCutOffNodeSendsClientsAway(t *testing.T) {
	const rounds = 40
	ask := func(topic string) kmsg.Request {
		return &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	}
	coordinator := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "g"}
	others := []ident.NodeID{2, 3}
	for _, tc := range []struct {
		name    string
		away    []ident.NodeID // node 2 leads "there" and the coordinators, node 3 the metadata
		req     kmsg.Request
		writes  bool // the client also writes to a partition that is led here
		pause   time.Duration
		answers int
	}{
		{"Metadata", others, ask("there"), false, time.Second, 3},
		{"a topic that may be new", others, ask("new"), false, time.Second, 3},
		{"FindCoordinator", others, coordinator, false, time.Second, 3},
		{"DescribeCluster", others, &kmsg.DescribeClusterRequest{}, false, time.Second, 3},
		{
			"InitProducerId", others, &kmsg.InitProducerIDRequest{Version: 3, ProducerID: -1, ProducerEpoch: -1}, false,
			time.Second, 3,
		},
		{"a client that writes here", others, ask("there"), true, time.Second, 31},
		{"a client that seldom asks", others, ask("here"), false, time.Minute, rounds},
		{"only the leader is away", others[:1], ask("there"), false, time.Second, 3},
		{"only the coordinator is away", others[:1], coordinator, false, time.Second, 3},
		{"the leader is away, and the client writes here", others[:1], ask("there"), true, time.Second, rounds},
		{"a node is away that the client does not need", others[:1], ask("here"), false, time.Second, rounds},
		{"all nodes answer", nil, ask("there"), false, time.Second, rounds},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t)
			f.topic("here", 1, nil)
			f.topic("there", 1, nil)
			f.moveLeader("there", 0, 2, 99)
			f.apply(&metadata.CreateCoordinators{ReplicationFactor: 3})
			f.ledBy(3, f.Image().Meta)
			f.ledBy(2, f.Image().Coordinators...)
			for _, node := range tc.away {
				f.down[node] = true
			}
			conn, answers := pipe(t, handlerOver(f, Options{})), 0
			write := produceOf("here", 1, batchOf(t, record.None, now()))
			for answers < rounds && (!tc.writes || getsAnswer(conn, write)) && getsAnswer(conn, tc.req) {
				answers++
				time.Sleep(tc.pause)
			}
			if answers != tc.answers {
				t.Errorf("%s: %d answers on one connection, want %d", tc.name, answers, tc.answers)
			}
		})
	}
}

// ledBy makes another node the leader of groups.
func (f *fakeCluster) ledBy(node ident.NodeID, groups ...*metadata.Partition) {
	f.t.Helper()
	for _, p := range groups {
		if err := f.leaders.Merge(node, claimOf(node, p.RaftGroup, 99)); err != nil {
			f.t.Fatal(err)
		}
	}
}

func TestFindCoordinatorWaitsForAnElection(t *testing.T) {
	for _, c := range []struct {
		election time.Duration
		want     int32
	}{{handOverWait / 2, 2}, {2 * handOverWait, -1}} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster(t)
			f.apply(&metadata.CreateCoordinators{ReplicationFactor: 3})
			shards := f.Image().Coordinators
			for _, shard := range shards {
				f.leaders.Set(shard.RaftGroup, 98, false)
			}
			time.Sleep(time.Minute) // so this is no hand-over
			defer time.AfterFunc(c.election, func() { f.ledBy(2, shards...) }).Stop()
			req := &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "g"}
			got := roundTrip[*kmsg.FindCoordinatorResponse](t, handlerOver(f, Options{}), req)
			if got.NodeID != c.want {
				t.Errorf("with an election after %v: %+v", c.election, got)
			}
		})
	}
}
