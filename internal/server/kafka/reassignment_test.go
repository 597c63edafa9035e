package kafka

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
)

// reassign is a request for one partition. Without nodes it cancels the partition's reassignment.
func reassign(topic string, partition int32, nodes []int32) *kmsg.AlterPartitionAssignmentsRequest {
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	rp := kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	rp.Partition, rp.Replicas = partition, nodes
	rt := kmsg.NewAlterPartitionAssignmentsRequestTopic()
	rt.Topic, rt.Partitions = topic, append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

// placed creates a topic with one partition on nodes 1, 2 and 3. Nodes 4 and 5 are free.
func placed(f *fakeCluster, name string) ident.RaftGroupID {
	for n := ident.NodeID(4); n <= 5; n++ {
		f.apply(&metadata.RegisterBroker{
			Node:        n,
			DirectoryID: fakeStore(n),
			Previous:    f.Image().DirectoryIDOf(n),
			KafkaHost:   "h",
			KafkaPort:   9,
			RaftAddr:    "r",
			AdminAddr:   "a",
		})
	}
	f.apply(&metadata.CreateTopics{
		Topics: []metadata.NewTopic{{Name: name, ID: metadata.NewTopicID(), Assignments: [][]ident.NodeID{{1, 2, 3}}}},
	})
	return f.Image().TopicPartition(name, 0).RaftGroup
}

// finishMove reports the configuration that the group's move leads to.
func finishMove(f *fakeCluster, group ident.RaftGroupID) {
	f.apply(&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{group}})
	p := f.Image().Partition(group)
	report := &metadata.ReportMembership{RaftGroup: group, Generation: p.Generation}
	for _, r := range p.Replicas {
		if slices.Contains(p.Move.Nodes, r.Node) {
			report.Voters = append(report.Voters, r.ID)
		}
	}
	f.apply(report)
}

// shown is a partition in the responses to ListPartitionReassignments and Metadata.
type shown struct{ replicas, adding, removing, metadata, inSync, offline []int32 }

func show(t *testing.T, h *Handler) shown {
	t.Helper()
	var s shown
	listed := roundTrip[*kmsg.ListPartitionReassignmentsResponse](t, h, kmsg.NewPtrListPartitionReassignmentsRequest())
	if len(listed.Topics) > 0 {
		p := listed.Topics[0].Partitions[0]
		s.replicas, s.adding, s.removing = p.Replicas, p.AddingReplicas, p.RemovingReplicas
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	p := roundTrip[*kmsg.MetadataResponse](t, h, req).Topics[0].Partitions[0]
	s.metadata, s.inSync, s.offline = p.Replicas, p.ISR, p.OfflineReplicas
	return s
}

// TestReassignment: a reassignment is shown from the request to its end, with the old and the new replicas together.
// Kafka's tools and Cruise Control compare these lists with the wanted ones.
func TestReassignment(t *testing.T) {
	t.Parallel()
	h, f := newHandler(t)
	group := placed(f, "orders")
	f.down[5] = true
	for _, step := range []struct {
		name string
		to   []int32 // nil: cancel
		then func()
		want shown
	}{
		{"one node for another", []int32{4, 2, 3}, nil, shown{
			replicas: []int32{4, 2, 3, 1},
			adding:   []int32{4},
			removing: []int32{1},
			metadata: []int32{4, 2, 3, 1},
			inSync:   []int32{1, 2, 3},
		}},
		{"changed while it waits", []int32{3, 5}, nil, shown{
			replicas: []int32{3, 5, 1, 2},
			adding:   []int32{5},
			removing: []int32{1, 2},
			metadata: []int32{3, 5, 1, 2},
			inSync:   []int32{1, 2, 3},
			offline:  []int32{5},
		}},
		{"cancelled", nil, nil, shown{metadata: []int32{1, 2, 3}, inSync: []int32{1, 2, 3}}},
		{"another order", []int32{2, 3, 1}, nil, shown{metadata: []int32{2, 3, 1}, inSync: []int32{2, 3, 1}}},
		{
			"more replicas",
			[]int32{2, 3, 1, 4},
			func() { f.apply(&metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{group}}) },
			shown{
				replicas: []int32{2, 3, 1, 4},
				adding:   []int32{4},
				metadata: []int32{2, 3, 1, 4},
				inSync:   []int32{2, 3, 1},
			},
		},
		{"cancelled when begun", nil, nil, shown{metadata: []int32{2, 3, 1}, inSync: []int32{2, 3, 1}}},
		{"changed after that", []int32{4, 2}, nil, shown{
			replicas: []int32{4, 2, 1, 3},
			adding:   []int32{4},
			removing: []int32{1, 3},
			metadata: []int32{4, 2, 1, 3},
			inSync:   []int32{2, 3, 1},
		}},
	} {
		got := roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h,
			reassign("orders", 0, step.to)).Topics[0].Partitions[0]
		wantCode(t, step.name, got.ErrorCode, nil)
		if step.then != nil {
			step.then()
		}
		s := show(t, h)
		for list, pair := range map[string][2][]int32{
			"replicas": {s.replicas, step.want.replicas}, "adding": {s.adding, step.want.adding},
			"removing": {s.removing, step.want.removing},
			"metadata": {s.metadata, step.want.metadata}, "in sync": {s.inSync, step.want.inSync},
			"offline": {s.offline, step.want.offline},
		} {
			if !slices.Equal(pair[0], pair[1]) {
				t.Errorf("%s: %s %v, want %v", step.name, list, pair[0], pair[1])
			}
		}
	}
}

func TestReassignmentEnds(t *testing.T) {
	t.Parallel()
	h, f := newHandler(t)
	group := placed(f, "orders")
	wantCode(t, "move", roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h,
		reassign("orders", 0, []int32{5, 4})).Topics[0].Partitions[0].ErrorCode, nil)
	finishMove(f, group)
	if s := show(t, h); s.replicas != nil || !slices.Equal(s.metadata, []int32{5, 4}) ||
		!slices.Equal(s.inSync, []int32{5, 4}) {
		t.Errorf("%+v", s)
	}
}

// TestMinInsyncWhileTheFactorChanges: kafka-topics compares the described min.insync.replicas with each partition. So
// it is possible for the partition with the fewest replicas.
func TestMinInsyncWhileTheFactorChanges(t *testing.T) {
	t.Parallel()
	h, f := newHandler(t)
	f.topic("orders", 2, nil)
	if v := describedValue(t, h, "orders", "min.insync.replicas"); v != "2" {
		t.Errorf("before: %s", v)
	}
	wantCode(t, "move", roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h,
		reassign("orders", 1, []int32{2})).Topics[0].Partitions[0].ErrorCode, nil)
	finishMove(f, f.Image().TopicPartition("orders", 1).RaftGroup)
	if v := describedValue(t, h, "orders", "min.insync.replicas"); v != "1" {
		t.Errorf("one partition has one replica: %s", v)
	}
}

func TestReassignmentIsRefusedWithTheReason(t *testing.T) {
	t.Parallel()
	h, f := newHandler(t)
	placed(f, "orders")
	f.apply(&metadata.DrainBroker{Node: 5, Draining: true})
	for _, tc := range []struct {
		name, topic string
		partition   int32
		to          []int32
		want        *kerr.Error
	}{
		{"unknown topic", "none", 0, []int32{1}, kerr.UnknownTopicOrPartition},
		{"unknown partition", "orders", 1, []int32{1}, kerr.UnknownTopicOrPartition},
		{"negative partition", "orders", -1, []int32{1}, kerr.UnknownTopicOrPartition},
		{"nothing to cancel", "orders", 0, nil, kerr.NoReassignmentInProgress},
		{"no replicas", "orders", 0, []int32{}, kerr.InvalidReplicaAssignment},
		{"unknown node", "orders", 0, []int32{1, 2, 9}, kerr.InvalidReplicaAssignment},
		{"a node twice", "orders", 0, []int32{1, 2, 2}, kerr.InvalidReplicaAssignment},
		{"a draining node", "orders", 0, []int32{1, 2, 5}, kerr.InvalidReplicaAssignment},
	} {
		got := roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h,
			reassign(tc.topic, tc.partition, tc.to)).Topics[0].Partitions[0]
		wantCode(t, tc.name, got.ErrorCode, tc.want)
		if got.ErrorCode == kerr.InvalidReplicaAssignment.Code {
			testkit.Golden(t, tc.name, answerOf(got.ErrorCode, got.ErrorMessage))
		}
	}
	twice := reassign("orders", 0, []int32{1, 2, 4})
	twice.Topics = append(twice.Topics, twice.Topics[0])
	wantCode(t, "named twice",
		roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h, twice).Topics[1].Partitions[0].ErrorCode,
		kerr.InvalidRequest)
	f.submitErr = context.DeadlineExceeded
	wantCode(t, "no metadata leader",
		roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h,
			reassign("orders", 0, []int32{1})).Topics[0].Partitions[0].ErrorCode, kerr.RequestTimedOut)
}

// TestReassignmentKeepsTheFactor: a client can demand that the number of replicas stays. During a reassignment the
// wanted number counts.
func TestReassignmentKeepsTheFactor(t *testing.T) {
	t.Parallel()
	h, f := newHandler(t)
	placed(f, "orders")
	for _, step := range []struct {
		to   []int32
		free bool
		want *kerr.Error
	}{
		{[]int32{1, 2}, false, kerr.InvalidReplicationFactor},
		{[]int32{1, 9}, false, kerr.InvalidReplicaAssignment}, // the nodes are checked first
		{[]int32{1, 1}, false, kerr.InvalidReplicaAssignment},
		{[]int32{1, 2, 4}, false, nil},
		{[]int32{5, 4}, true, nil},
		{[]int32{1, 2, 4}, false, kerr.InvalidReplicationFactor},
		{[]int32{1, 2}, false, nil},
		{nil, false, nil},
	} {
		req := reassign("orders", 0, step.to)
		req.Version, req.AllowReplicationFactorChange = 1, step.free
		resp := roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h, req)
		wantCode(t, "move", resp.Topics[0].Partitions[0].ErrorCode, step.want)
		if resp.AllowReplicationFactorChange != step.free {
			t.Errorf("%v: the response allows a change: %v", step.to, resp.AllowReplicationFactorChange)
		}
	}
}

// TestReassignmentsOfOtherNodes: a reassignment that another node has stored a moment ago is listed, and can be
// cancelled.
func TestReassignmentsOfOtherNodes(t *testing.T) {
	t.Parallel()
	for _, cancel := range []bool{false, true} {
		h, f := newHandler(t)
		group := placed(f, "orders")
		f.onRead = func() {
			f.onRead = nil
			f.apply(&metadata.AssignReplicas{
				RaftGroups: []metadata.NewAssignment{{RaftGroup: group, Nodes: []ident.NodeID{4}}},
			})
		}
		if cancel {
			wantCode(t, "cancel",
				roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h,
					reassign("orders", 0, nil)).Topics[0].Partitions[0].ErrorCode, nil)
		} else if s := show(t, h); !slices.Equal(s.adding, []int32{4}) {
			t.Errorf("%+v", s)
		}
	}
	h, f := newHandler(t)
	placed(f, "orders")
	roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h, reassign("orders", 0, []int32{4}))
	f.readErr = errors.New("no majority")
	if s := show(t, h); !slices.Equal(s.adding, []int32{4}) {
		t.Errorf("without a majority: %+v", s)
	}
}

func TestListPartitionReassignmentsChooses(t *testing.T) {
	t.Parallel()
	h, f := newHandler(t)
	for _, name := range []string{"a", "b"} {
		placed(f, name)
		roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h, reassign(name, 0, []int32{4}))
	}
	placed(f, "still")
	topic := func(name string, partitions ...int32) kmsg.ListPartitionReassignmentsRequestTopic {
		return kmsg.ListPartitionReassignmentsRequestTopic{Topic: name, Partitions: partitions}
	}
	for name, tc := range map[string]struct {
		asked []kmsg.ListPartitionReassignmentsRequestTopic
		want  []string
	}{
		"all":  {nil, []string{"a", "b"}},
		"none": {[]kmsg.ListPartitionReassignmentsRequestTopic{}, nil},
		"some": {
			[]kmsg.ListPartitionReassignmentsRequestTopic{topic("b", 0, 1, -1), topic("none", 0), topic("still", 0)},
			[]string{"b"},
		},
		"no part": {[]kmsg.ListPartitionReassignmentsRequestTopic{topic("a")}, nil},
	} {
		req := kmsg.NewPtrListPartitionReassignmentsRequest()
		req.Topics = tc.asked
		var got []string
		for _, wt := range roundTrip[*kmsg.ListPartitionReassignmentsResponse](t, h, req).Topics {
			got = append(got, wt.Topic)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
}

func TestUnregisterBroker(t *testing.T) {
	t.Parallel()
	h, f := newHandler(t)
	placed(f, "orders")
	remove := func(node int32) *kmsg.UnregisterBrokerResponse {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = node
		return roundTrip[*kmsg.UnregisterBrokerResponse](t, h, req)
	}
	got := remove(3)
	wantCode(t, "with a replica", got.ErrorCode, kerr.InvalidRequest)
	if got.ErrorMessage == nil || !strings.Contains(*got.ErrorMessage, "orders-0") {
		t.Errorf("message %v", got.ErrorMessage)
	}
	wantCode(t, "without replicas", remove(5).ErrorCode, nil)
	wantCode(t, "again", remove(5).ErrorCode, kerr.BrokerIDNotRegistered)
	if f.Image().Broker(5) != nil || f.Image().Broker(3) == nil {
		t.Error("the wrong node was removed")
	}
}

// TestReassignWithKadm is franz-go's administration client.
func TestReassignWithKadm(t *testing.T) {
	t.Parallel()
	h, f := newHandler(t)
	group := placed(f, "orders")
	adm := kadm.NewClient(newClient(t, listen(t, h, f)))
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var move, stop kadm.AlterPartitionAssignmentsReq
	move.Assign("orders", 0, []int32{4, 5})
	stop.CancelAssign("orders", 0)
	alter := func(req kadm.AlterPartitionAssignmentsReq, want error) {
		t.Helper()
		got, err := adm.AlterPartitionAssignments(ctx, req)
		if err != nil || !errors.Is(got.Error(), want) {
			t.Fatal(got, err)
		}
	}
	listed := func() []kadm.ListPartitionReassignmentsResponse {
		t.Helper()
		asked := kadm.TopicsSet{}
		asked.Add("orders", 0)
		got, err := adm.ListPartitionReassignments(ctx, asked)
		if err != nil {
			t.Fatal(err)
		}
		return got.Sorted()
	}
	alter(stop, kerr.NoReassignmentInProgress)
	alter(move, nil)
	if l := listed(); len(l) != 1 || !slices.Equal(l[0].AddingReplicas, []int32{4, 5}) ||
		!slices.Equal(l[0].RemovingReplicas, []int32{1, 2, 3}) {
		t.Errorf("%+v", l)
	}
	alter(stop, nil)
	if l := listed(); len(l) != 0 {
		t.Errorf("after the cancellation: %+v", l)
	}
	alter(move, nil)
	finishMove(f, group)
	topics, err := adm.ListTopics(ctx, "orders")
	if err != nil || !slices.Equal(topics["orders"].Partitions[0].Replicas, []int32{4, 5}) || len(listed()) != 0 {
		t.Errorf("after the move: %+v, %v", topics, err)
	}
}

// TestLargeReassignment: a request for many partitions becomes several commands. The result of a single one would not
// fit into the answer of the metadata leader.
func TestLargeReassignment(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", assignAtOnce+1, nil)
	req := reassign("orders", 0, []int32{1, 2, 3})
	asked := req.Topics[0].Partitions[0]
	for n := int32(1); n <= assignAtOnce; n++ {
		asked.Partition = n
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, asked)
	}
	f.submitted = nil
	resp := roundTrip[*kmsg.AlterPartitionAssignmentsResponse](t, h, req)
	if len(f.submitted) != 2 {
		t.Errorf("%d commands", len(f.submitted))
	}
	for _, p := range resp.Topics[0].Partitions {
		wantCode(t, "reassign", p.ErrorCode, nil)
	}
}
