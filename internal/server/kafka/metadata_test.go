package kafka

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/server/wire"
)

func metadataOf(version int16, names ...string) *kmsg.MetadataRequest {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = version
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, name := range names {
		rt := kmsg.NewMetadataRequestTopic()
		rt.Topic = &name
		req.Topics = append(req.Topics, rt)
	}
	return req
}

func TestMetadataAllOrNone(t *testing.T) {
	h, f := newHandler(t)
	f.topic("a", 1, nil)
	f.topic("b", 1, nil)
	for _, tc := range []struct {
		version int16
		null    bool
		want    int
	}{{0, false, 2}, {1, false, 0}, {1, true, 2}, {12, false, 0}, {12, true, 2}} {
		req := metadataOf(tc.version)
		if tc.null {
			req.Topics = nil
		}
		if got := len(roundTrip[*kmsg.MetadataResponse](t, h, req).Topics); got != tc.want {
			t.Errorf("version %d, null %v: %d topics, want %d", tc.version, tc.null, got, tc.want)
		}
	}
}

// TestMetadataLeavesOutLaggingReplicas: they stay replicas, and are not offline.
func TestMetadataLeavesOutLaggingReplicas(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	f.lags = map[ident.NodeID]bool{2: true}
	p := roundTrip[*kmsg.MetadataResponse](t, h, metadataOf(12, "orders")).Topics[0].Partitions[0]
	slices.Sort(p.ISR)
	if !slices.Equal(p.ISR, []int32{1, 3}) || len(p.Replicas) != 3 || len(p.OfflineReplicas) != 0 {
		t.Errorf("%+v", p)
	}
}

// markIncomplete marks replicas of partition 0 in the present Image.
func (f *fakeCluster) markIncomplete(topic string, nodes ...ident.NodeID) {
	for _, node := range nodes {
		f.Image().TopicPartition(topic, 0).OnNode(node).Incomplete = true
	}
}

// The next wipe would cost the metadata its majority, although the topic has all its copies.
func TestISRWaitsForInternalGroups(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	f.Image().Meta.OnNode(2).Lost = true
	p := roundTrip[*kmsg.MetadataResponse](t, h, metadataOf(12, "orders")).Topics[0].Partitions[0]
	if len(p.ISR) != 2 || slices.Contains(p.ISR, 2) {
		t.Errorf("%+v", p)
	}
}

// They are not offline. Node 1 leads.
func TestISRLeavesOutIncompleteReplicas(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	f.markIncomplete("orders", 1, 2)
	p := roundTrip[*kmsg.MetadataResponse](t, h, metadataOf(12, "orders")).Topics[0].Partitions[0]
	slices.Sort(p.ISR)
	if !slices.Equal(p.ISR, []int32{3}) || len(p.Replicas) != 3 || len(p.OfflineReplicas) != 0 {
		t.Errorf("%+v", p)
	}
}

func TestMetadataNamesLiveBrokersOnly(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 2, nil)
	f.moveLeader("orders", 1, 3, 9)
	f.down[3] = true
	for _, version := range []int16{0, 12} {
		resp := roundTrip[*kmsg.MetadataResponse](t, h, metadataOf(version, "orders"))
		if len(resp.Brokers) != 2 || resp.Brokers[0].NodeID != 1 || resp.Brokers[1].NodeID != 2 {
			t.Errorf("brokers %+v", resp.Brokers)
		}
		led, lost := resp.Topics[0].Partitions[0], resp.Topics[0].Partitions[1]
		wantCode(t, "led", led.ErrorCode, nil)
		wantCode(t, "its leader is down", lost.ErrorCode, kerr.LeaderNotAvailable)
		if lost.Leader != -1 {
			t.Errorf("leader %d", lost.Leader)
		}
		slices.Sort(led.ISR)
		if !slices.Equal(led.ISR, []int32{1, 2}) {
			t.Errorf("in sync: %v", led.ISR)
		}
		replicas := 3
		if version == 0 {
			replicas = 2
		}
		if len(led.Replicas) != replicas || (version > 0 && !slices.Equal(led.OfflineReplicas, []int32{3})) {
			t.Errorf("version %d: %+v", version, led)
		}
	}
}

// TestRestartingNodeStaysListed: librdkafka waits for ever for a coordinator that Metadata did not have for a moment.
// The node leads nothing meanwhile.
func TestRestartingNodeStaysListed(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	f.moveLeader("orders", 0, 3, 9)
	f.down[3], f.lately = true, map[ident.NodeID]bool{3: true}
	resp := roundTrip[*kmsg.MetadataResponse](t, h, metadataOf(12, "orders"))
	led := resp.Topics[0].Partitions[0]
	if len(resp.Brokers) != 3 || led.Leader != -1 || !slices.Equal(led.OfflineReplicas, []int32{3}) {
		t.Errorf("brokers %+v, partition %+v", resp.Brokers, led)
	}
	wantCode(t, "the leader restarts", led.ErrorCode, kerr.LeaderNotAvailable)
	for _, fenced := range []bool{false, true} {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.Version, req.EndpointType, req.IncludeFencedBrokers = 2, brokerEndpoints, fenced
		if got := roundTrip[*kmsg.DescribeClusterResponse](t, h, req).Brokers; len(got) != 3 || got[2].IsFenced {
			t.Errorf("DescribeCluster has %+v", got)
		}
	}
}

// TestDeadNodeLeavesAtOnceForSomeClients: they would keep asking it. All other clients still see it.
func TestDeadNodeLeavesAtOnceForSomeClients(t *testing.T) {
	for _, tc := range []struct {
		software string // empty: the client is too old to name it
		dead     []ident.NodeID
		want     []int32
	}{
		{"apache-kafka-java", []ident.NodeID{3}, []int32{1, 2}},
		{"sarama", []ident.NodeID{3}, []int32{1, 2}},
		{"apache-kafka-java", nil, []int32{1, 2, 3}},
		{"apache-kafka-java", []ident.NodeID{2, 3}, []int32{1, 2, 3}}, // this node may be cut off
		{"librdkafka", []ident.NodeID{3}, []int32{1, 2, 3}},
		{"confluent-kafka-python", []ident.NodeID{3}, []int32{1, 2, 3}},
		{"", []ident.NodeID{3}, []int32{1, 2, 3}},
	} {
		h, f := newHandler(t)
		f.lately = map[ident.NodeID]bool{}
		for _, node := range tc.dead {
			f.down[node], f.lately[node] = true, true
		}
		conn := new(wire.ConnState)
		ask := func(req kmsg.Request) kmsg.Response {
			r, replies := request(t, req), make(chan kmsg.Response, 1)
			h.Serve(t.Context(), conn, r, func(resp kmsg.Response) { replies <- resp })
			return decoded(t, req, <-replies)
		}
		hello := &kmsg.ApiVersionsRequest{}
		if tc.software != "" {
			hello.Version, hello.ClientSoftwareName, hello.ClientSoftwareVersion = 3, tc.software, "1.0"
		}
		ask(hello)
		var got []int32
		for _, b := range ask(metadataOf(12)).(*kmsg.MetadataResponse).Brokers {
			got = append(got, b.NodeID)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%q sees the brokers %v after the death of %v, want %v", tc.software, got, tc.dead, tc.want)
		}
	}
}

// TestRemovedNodeIsGoneAtOnce: it does not come back, unlike one that restarts.
func TestRemovedNodeIsGoneAtOnce(t *testing.T) {
	h, f := newHandler(t)
	f.down[3], f.lately = true, map[ident.NodeID]bool{3: true}
	f.apply(&metadata.RetireBroker{Node: 3, Forever: true})
	if got := roundTrip[*kmsg.MetadataResponse](t, h, metadataOf(12)).Brokers; len(got) != 2 {
		t.Errorf("brokers %+v", got)
	}
}

func TestMetadataByID(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	req := metadataOf(12)
	for _, id := range []metadata.TopicID{ordersID(f), {1}} {
		rt := kmsg.NewMetadataRequestTopic()
		rt.TopicID = id
		req.Topics = append(req.Topics, rt)
	}
	req.Topics = append(req.Topics, kmsg.NewMetadataRequestTopic()) // neither
	resp := roundTrip[*kmsg.MetadataResponse](t, h, req)
	wantCode(t, "known", resp.Topics[0].ErrorCode, nil)
	if *resp.Topics[0].Topic != "orders" {
		t.Errorf("%+v", resp.Topics[0])
	}
	wantCode(t, "unknown id", resp.Topics[1].ErrorCode, kerr.UnknownTopicID)
	wantCode(t, "neither name nor id", resp.Topics[2].ErrorCode, kerr.InvalidTopicException)

	req.Version = 11
	req.Topics = req.Topics[:1]
	req.Topics[0].Topic = nil
	wantCode(t, "id before version 12", roundTrip[*kmsg.MetadataResponse](t, h, req).Topics[0].ErrorCode,
		kerr.InvalidRequest)
}

func TestMetadataCreatesTopics(t *testing.T) {
	for _, tc := range []struct {
		name    string
		topic   string
		version int16
		allow   bool
		enabled bool
		want    *kerr.Error
	}{
		{"as asked", "new", 4, true, true, nil},
		{"before the flag", "new", 3, false, true, nil},
		{"not asked", "new", 4, false, true, kerr.UnknownTopicOrPartition},
		{"switched off", "new", 4, true, false, kerr.UnknownTopicOrPartition},
		{"bad name", "a b", 4, true, true, kerr.InvalidTopicException},
		{"reserved", "__consumer_offsets", 4, true, true, kerr.UnknownTopicOrPartition},
	} {
		t.Run(tc.name, func(t *testing.T) {
			h, f := newHandler(t)
			f.configure(map[string]string{"topic.auto_create": strconv.FormatBool(tc.enabled)})
			req := metadataOf(tc.version, tc.topic)
			req.AllowAutoTopicCreation = tc.allow
			resp := roundTrip[*kmsg.MetadataResponse](t, h, req)
			wantCode(t, "create", resp.Topics[0].ErrorCode, tc.want)
			made := f.Image().Topic(tc.topic)
			if (made != nil) != (tc.want == nil) {
				t.Fatalf("topic %v", made)
			}
			if made != nil && (len(made.Partitions) != 2 || len(resp.Topics[0].Partitions) != 2 ||
				resp.Topics[0].Partitions[0].Leader != 1) {
				t.Errorf("%+v", resp.Topics[0])
			}
		})
	}
}

func TestMetadataCreationWaitsForLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		f.leaderless = true
		req := metadataOf(12, "late", "never")
		req.AllowAutoTopicCreation = true
		done := make(chan kmsg.Response, 1)
		began := time.Now()
		go h.Serve(t.Context(), nil, request(t, req), func(r kmsg.Response) { done <- r })
		synctest.Wait()
		for _, mp := range f.Image().Topic("late").Partitions {
			f.parts[mp.RaftGroup].leading = true
			f.leaders.Set(mp.RaftGroup, 3, true)
		}
		resp := decoded(t, req, <-done).(*kmsg.MetadataResponse)
		if took := time.Since(began); took != autoCreateWait {
			t.Errorf("took %v", took)
		}
		wantCode(t, "late", resp.Topics[0].Partitions[0].ErrorCode, nil)
		wantCode(t, "never", resp.Topics[1].Partitions[0].ErrorCode, kerr.LeaderNotAvailable)
	})
}

// TestMetadataWaitsForTheNextLeader: franz-go would ask again only after 5 s.
func TestMetadataWaitsForTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		f.topic("orders", 2, nil)
		f.gap = time.Second
		f.leaders.Set(f.Image().TopicPartition("orders", 1).RaftGroup, 5, false)
		time.AfterFunc(50*time.Millisecond, func() { f.moveLeader("orders", 1, 3, 6) })
		began := time.Now()
		byID := metadataOf(12)
		byID.Topics = []kmsg.MetadataRequestTopic{{TopicID: ordersID(f)}}
		for _, req := range []*kmsg.MetadataRequest{metadataOf(12, "orders"), byID} {
			if p := roundTrip[*kmsg.MetadataResponse](t, h, req).Topics[0].Partitions[1]; p.Leader != 3 {
				t.Errorf("%+v", p)
			}
		}
		if took := time.Since(began); took != 50*time.Millisecond {
			t.Errorf("answered after %v", took)
		}
		for i, p := range f.Image().Topic("orders").Partitions {
			if _, wanted := f.wanted.Load(p.RaftGroup); wanted != (i == 1) {
				t.Errorf("the election of partition %d comes first: %v", i, wanted)
			}
		}
	})
}

func TestFindCoordinatorWaitsForTheNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		withShards(t, f)
		f.gap = time.Second
		shard := shardOf(f.Image().Coordinators, "g").RaftGroup
		f.leaders.Set(shard, 1, false)
		time.AfterFunc(50*time.Millisecond, func() { f.leaders.Set(shard, 2, true) })
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.Version, req.CoordinatorKeys = 4, []string{"g"}
		began := time.Now()
		wantCode(t, "find", roundTrip[*kmsg.FindCoordinatorResponse](t, h, req).Coordinators[0].ErrorCode, nil)
		if took := time.Since(began); took != 50*time.Millisecond {
			t.Errorf("answered after %v", took)
		}
	})
}

func TestMetadataWhileTheControllerIsAway(t *testing.T) {
	h, f := newHandler(t)
	f.submitErr = kerr.RequestTimedOut
	req := metadataOf(12, "new")
	req.AllowAutoTopicCreation = true
	resp := roundTrip[*kmsg.MetadataResponse](t, h, req)
	wantCode(t, "not created", resp.Topics[0].ErrorCode, kerr.LeaderNotAvailable)
}

func TestMetadataBoundsCreation(t *testing.T) {
	h, f := newHandler(t)
	var names []string
	for i := range maxAutoCreate + 10 {
		names = append(names, "t"+string(rune('a'+i/26))+string(rune('a'+i%26)))
	}
	req := metadataOf(12, append(names, names[0])...)
	req.AllowAutoTopicCreation = true
	resp := roundTrip[*kmsg.MetadataResponse](t, h, req)
	if f.Image().TopicCount() != maxAutoCreate ||
		len(f.lastOfClient().(*metadata.CreateTopics).Topics) != maxAutoCreate {
		t.Errorf("%d topics created", f.Image().TopicCount())
	}
	wantCode(t, "one too many", resp.Topics[len(names)-1].ErrorCode, kerr.UnknownTopicOrPartition)
}

// A node that reaches no majority is cut off itself. Its response must have the other nodes, so
// that a client finds those that continue without it.
func TestCutOffNodeNamesEverybody(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 2, nil)
	f.moveLeader("orders", 1, 3, 9)
	f.down[2], f.down[3] = true, true
	resp := roundTrip[*kmsg.MetadataResponse](t, h, metadataOf(12, "orders"))
	if len(resp.Brokers) != 3 {
		t.Errorf("brokers %+v", resp.Brokers)
	}
	lost := resp.Topics[0].Partitions[1]
	wantCode(t, "its leader is not reached", lost.ErrorCode, kerr.LeaderNotAvailable)
	if lost.Leader != -1 {
		t.Errorf("leader %d", lost.Leader)
	}
	for _, fenced := range []bool{false, true} {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.Version, req.EndpointType, req.IncludeFencedBrokers = 2, brokerEndpoints, fenced
		described := roundTrip[*kmsg.DescribeClusterResponse](t, h, req)
		if len(described.Brokers) != 3 || described.Brokers[0].IsFenced || described.Brokers[2].IsFenced != fenced {
			t.Errorf("fenced ones asked for: %v; brokers %+v", fenced, described.Brokers)
		}
	}
}

func TestMetadataAvoidsDeadNodes(t *testing.T) {
	h, f := newHandler(t)
	f.down[2] = true
	req := metadataOf(12, "new")
	req.AllowAutoTopicCreation = true
	roundTrip[*kmsg.MetadataResponse](t, h, req)
	cmd := f.lastOfClient().(*metadata.CreateTopics)
	if !slices.Equal(cmd.Avoid, []ident.NodeID{2}) || !cmd.Topics[0].ClampReplication {
		t.Errorf("%+v", cmd)
	}
}

// TestDescribeControllers: a client that asks a broker for controllers learns which kind of address it has.
func TestDescribeControllers(t *testing.T) {
	h, _ := newHandler(t)
	for kind, want := range map[int8]*kerr.Error{
		1: nil, 2: kerr.MismatchedEndpointType, 3: kerr.UnsupportedEndpointType,
	} {
		resp := roundTrip[*kmsg.DescribeClusterResponse](t, h,
			&kmsg.DescribeClusterRequest{Version: 1, EndpointType: kind})
		wantCode(t, fmt.Sprint("endpoints ", kind), resp.ErrorCode, want)
	}
}
