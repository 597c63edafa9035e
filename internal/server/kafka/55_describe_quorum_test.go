package kafka

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// MetaQuorum: node 1 leads, node 2 does not, and node 3 does not answer.
func (f *fakeCluster) MetaQuorum(_ context.Context, leader ident.NodeID) (leaders.Quorum, error) {
	switch leader {
	case 2:
		return leaders.Quorum{}, nil
	case 3:
		return leaders.Quorum{}, errors.New("it is silent")
	}
	return leaders.Quorum{Term: 4, Commit: 19, Replicas: []leaders.Replica{
		{Node: 1, ID: 1, Match: 20, Connected: true},
		{Node: 2, ID: 2, Match: 18, Connected: true},
		{Node: 2, ID: 8},
		{Node: 3, ID: 3, Match: 20, Connected: true, Learner: true},
	}}, nil
}

func quorumOf(version int16, topic string, partitions ...int32) *kmsg.DescribeQuorumRequest {
	t := kmsg.DescribeQuorumRequestTopic{Topic: topic}
	for _, p := range partitions {
		t.Partitions = append(t.Partitions, kmsg.DescribeQuorumRequestTopicPartition{Partition: p})
	}
	return &kmsg.DescribeQuorumRequest{Version: version, Topics: []kmsg.DescribeQuorumRequestTopic{t}}
}

func init() {
	on(func(v int16) kmsg.Request { return quorumOf(v, quorumTopic, 0) },
		func(t *testing.T, _ int16, resp *kmsg.DescribeQuorumResponse) {
			wantCode(t, "request", resp.ErrorCode, nil)
			wantCode(t, "without a leader", resp.Topics[0].Partitions[0].ErrorCode, kerr.NotLeaderForPartition)
		})
	requirements = append(requirements,
		tested{key: kmsg.DescribeQuorum, needs: []need{needOf(noCluster, acl.Describe, acl.Cluster)}})
}

func TestDescribeQuorum(t *testing.T) {
	h, f := newHandler(t)
	for _, b := range f.Image().Brokers() {
		f.apply(&metadata.RegisterBroker{
			Node: b.Node, DirectoryID: b.DirectoryID, Previous: b.DirectoryID, KafkaHost: "k", KafkaPort: 1,
			RaftAddr: "raft:7000",
		})
	}
	f.leadMeta(1, 4)
	resp := roundTrip[*kmsg.DescribeQuorumResponse](t, h, quorumOf(2, quorumTopic, 0))
	p := resp.Topics[0].Partitions[0]
	wantCode(t, "quorum", p.ErrorCode, nil)
	if p.LeaderID != 1 || p.LeaderEpoch != 4 || p.HighWatermark != 20 {
		t.Errorf("%+v", p)
	}
	if len(p.CurrentVoters) != 3 || len(p.Observers) != 1 {
		t.Fatalf("%+v", p)
	}
	type state struct {
		node              int32
		dirID             ident.DirectoryID
		end               int64
		fetched, caughtUp bool
	}
	want := []state{
		{1, fakeStore(1), 21, true, true},
		{2, fakeStore(2), 19, true, false},
		{node: 2, end: -1},
		{3, fakeStore(3), 21, true, true},
	}
	for i, r := range append(p.CurrentVoters, p.Observers...) {
		got := state{
			r.ReplicaID, r.ReplicaDirectoryID, r.LogEndOffset,
			r.LastFetchTimestamp != -1, r.LastCaughtUpTimestamp != -1,
		}
		if got != want[i] {
			t.Errorf("got %+v, want %+v", got, want[i])
		}
	}
	if len(resp.Nodes) != 2 || resp.Nodes[1].NodeID != 2 || resp.Nodes[1].Listeners[0].Port != 7000 {
		t.Errorf("want the address of each node with a voter once: %+v", resp.Nodes)
	}
	for _, req := range []*kmsg.DescribeQuorumRequest{
		quorumOf(2, "orders", 0), quorumOf(2, quorumTopic, 1), quorumOf(2, quorumTopic, 0, 0),
	} {
		p := roundTrip[*kmsg.DescribeQuorumResponse](t, h, req).Topics[0].Partitions[0]
		wantCode(t, "another partition", p.ErrorCode, kerr.UnknownTopicOrPartition)
	}
	for i, name := range []string{"former leader", "silent leader"} {
		f.leadMeta(ident.NodeID(2+i), ident.Term(5+i))
		p := roundTrip[*kmsg.DescribeQuorumResponse](t, h, quorumOf(2, quorumTopic, 0)).Topics[0].Partitions[0]
		wantCode(t, name, p.ErrorCode, kerr.NotLeaderForPartition)
		testkit.Golden(t, name, *textOrNone(p.ErrorMessage))
	}
}

func (f *fakeCluster) leadMeta(node ident.NodeID, term ident.Term) {
	f.t.Helper()
	if node == fakeSelf {
		f.leaders.Set(ident.MetaRaftGroup, term, true)
	} else if err := f.leaders.Merge(node, claimOf(node, ident.MetaRaftGroup, term)); err != nil {
		f.t.Fatal(err)
	}
}

// claimOf returns the frame with which a node says that it leads a group.
func claimOf(node ident.NodeID, group ident.RaftGroupID, term ident.Term) []byte {
	l := leaders.New(node)
	l.Set(group, term, true)
	return l.Changes()
}
