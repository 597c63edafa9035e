package traffic

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// connected is a transport.Sender that is connected with all nodes.
type connected struct {
	transport.Sender
	answer func(node ident.NodeID, method string, req []byte) ([]byte, error)
}

func (connected) Connected(ident.NodeID) bool { return true }

func (c connected) Call(_ context.Context, node ident.NodeID, method string, req []byte) ([]byte, error) {
	return c.answer(node, method, req)
}

// TestHistoryOfAllNodes: any node shows the traffic of the others, and which of them do not answer.
func TestHistoryOfAllNodes(t *testing.T) {
	var own Traffic
	now := time.Now()
	earlier := now.Add(-api.HistoryStep)
	own.past.add(own.totals(earlier.Add(-api.HistoryStep)), earlier, 0)
	own.recordsIn.Add(5)
	own.past.add(own.totals(earlier), earlier, 1000)
	away := errors.New("it is away")
	methods := peers.NewMethods()
	h := History{Traffic: &own, Self: peers.Self{
		Node: 1, Metadata: clusterOf(1, 2, 3), Methods: methods, Wall: func() time.Time { return now },
	}}
	h.AddMethods(methods)
	h.Sender = connected{answer: func(node ident.NodeID, method string, req []byte) ([]byte, error) {
		if node == 3 {
			return nil, away
		}
		return methods.Call(t.Context(), transport.PeerInfo{}, method, req)
	}}
	got := h.Since(t.Context(), earlier.Add(-time.Minute).Unix())
	if len(got.Nodes) != 3 || got.Nodes[2].Error != away.Error() {
		t.Fatalf("%+v", got)
	}
	for _, n := range got.Nodes[:2] {
		if len(n.Series) != len(seriesNames) ||
			slices.Max(n.Series["records_in"]) != 0.5 || slices.Max(n.Series["disk_used_bytes"]) != 1000 {
			t.Errorf("%+v", n)
		}
	}
	if len(got.Times) < 5 || len(got.Times) > 7 {
		t.Errorf("times %v", got.Times)
	}
}

// TestPast: a value belongs to its step. After a step without a value, and before the start, values are missing.
func TestPast(t *testing.T) {
	var tr Traffic
	var p past
	at := time.Unix(1_000_005, 0)
	step := at.Unix() / stepSeconds
	p.add(tr.totals(at), at, 7)
	tr.bytesIn.Add(1000)
	for ms := range 100 {
		tr.produce.add(time.Duration(ms+1) * time.Millisecond)
	}
	at = at.Add(api.HistoryStep)
	p.add(tr.totals(at), at, 7)
	got := p.since(step-1, step+2)
	if got.First != step || !slices.Equal(got.Series[0], []float64{-1, 100, -1}) {
		t.Errorf("%+v", got)
	}
	p50, p99, none := got.Series[4][1], got.Series[5][1], got.Series[6][1]
	within := func(v, least, most float64) bool { return v >= least && v <= most }
	if !within(p50, 40, 62) || !within(p99, 80, 125) || none != -1 {
		t.Errorf("p50 %v, p99 %v, fetch %v", p50, p99, none)
	}
}

// TestLatencyBuckets: the buckets follow each other without a gap.
func TestLatencyBuckets(t *testing.T) {
	for i := range latencyBuckets - 1 {
		if next := int64(startOf(i + 1)); bucketOf(next) != i+1 || bucketOf(next-1) != i {
			t.Fatalf("bucket %d ends before %d", i, next)
		}
	}
}

// clusterOf returns the metadata of a cluster with these nodes.
func clusterOf(nodes ...ident.NodeID) *metadata.Cache {
	cache, _ := changingCluster(nodes...)
	return cache
}

// changingCluster also returns a function that changes it. Odd nodes are in rack r1, and the others in r0.
func changingCluster(nodes ...ident.NodeID) (*metadata.Cache, func(metadata.Command)) {
	cache := metadata.NewCache()
	sm := testkit.Must(metadata.Open(cache)(nil, "", nil, nil))
	apply := func(cmd metadata.Command) {
		entry := raftgroup.Entry{Index: cache.Image().Index + 1, Term: 1, Data: testkit.Must(metadata.Encode(cmd))}
		testkit.Must(sm.Apply([]raftgroup.Entry{entry}))
	}
	first := metadata.GenesisMember{Node: nodes[0], DirectoryID: ident.DirectoryID{byte(nodes[0])}, Replica: 1}
	apply(&metadata.Genesis{ClusterID: "c", Members: []metadata.GenesisMember{first}, Coordinators: 1, Level: 1})
	for _, node := range nodes {
		apply(&metadata.RegisterBroker{
			Node: node, DirectoryID: ident.DirectoryID{byte(node)}, KafkaHost: "h", KafkaPort: 1, RaftAddr: "r",
			Rack: "r" + (node % 2).String(),
		})
	}
	return cache, apply
}
