package kafka

import (
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/topology"
)

func withMinimum(t *testing.T, least metadata.MinReplication) (*Handler, *fakeCluster) {
	f := newFakeCluster(t)
	f.configure(map[string]string{
		"cluster.min_replication_factor": strconv.Itoa(max(1, int(least))), "cluster.replication_factor": "5",
	})
	return handlerOver(f, Options{}), f
}

func TestMinimumRaisesNewTopics(t *testing.T) {
	for _, tc := range []struct {
		least       metadata.MinReplication
		asked, want int16
		err         *kerr.Error
	}{
		{1, 1, 1, nil},
		{2, 1, 2, nil},
		{2, 3, 3, nil},
		{5, 1, 3, nil}, // there are three nodes
		{5, 4, -1, kerr.InvalidReplicationFactor},
		{2, 0, -1, kerr.InvalidReplicationFactor},
	} {
		h, f := withMinimum(t, tc.least)
		for _, dry := range []bool{true, false} {
			req := createOf(newTopicRequest("t", 1, tc.asked))
			req.ValidateOnly = dry
			got := roundTrip[*kmsg.CreateTopicsResponse](t, h, req).Topics[0]
			if wantCode(t, "create", got.ErrorCode, tc.err); got.ReplicationFactor != tc.want {
				t.Errorf("%+v: the answer is %d", tc, got.ReplicationFactor)
			}
		}
		if p := f.Image().TopicPartition("t", 0); tc.err == nil && len(p.ReplicaNodes()) != int(tc.want) {
			t.Errorf("%+v: the topic is on %v", tc, p.ReplicaNodes())
		}
	}

	h, _ := withMinimum(t, 2)
	changelog := internalTopic(topology.Internal{Name: "log", Partitions: 1, Replication: 1})
	if got := testkit.Must(h.topics.newTopic(changelog)); got.ReplicationFactor != 2 {
		t.Errorf("a topic of Kafka Streams: %+v", got)
	}
}

func TestMinimumRefusesFewerNamedReplicas(t *testing.T) {
	h, f := withMinimum(t, 3)
	for name, want := range map[string]*kerr.Error{"t": kerr.PolicyViolation, baseapi.ProbeTopic: nil} {
		rt := newTopicRequest(name, -1, -1)
		rt.ReplicaAssignment = []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1, 2}}}
		wantCode(t, name, roundTrip[*kmsg.CreateTopicsResponse](t, h, createOf(rt)).Topics[0].ErrorCode, want)
	}

	f.apply(&metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: "older", ID: metadata.NewTopicID(), Assignments: [][]ident.NodeID{{1}}},
	}})
	for _, step := range []struct {
		to   []int32
		want *kerr.Error
	}{{[]int32{2}, nil}, {[]int32{1, 2}, nil}, {[]int32{1}, kerr.PolicyViolation}, {nil, nil}} {
		resp := roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h, reassign("older", 0, step.to))
		wantCode(t, "reassign", resp.Topics[0].Partitions[0].ErrorCode, step.want)
	}

	roundTrip[*kmsg.CreatePartitionsResponse](t, h, &kmsg.CreatePartitionsRequest{
		TimeoutMillis: 2000, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "older", Count: 2}},
	})
	if p := f.Image().TopicPartition("older", 1); p == nil || len(p.Replicas) != 1 {
		t.Errorf("a new partition of an older topic: %+v", p)
	}
}
