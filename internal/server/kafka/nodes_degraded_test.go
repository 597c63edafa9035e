package kafka

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

func TestHowDegradedNodesAreNamed(t *testing.T) {
	for _, tc := range []struct {
		node          ident.NodeID // node 1 answers
		standing      Standing
		leads, lately bool
		want          string
	}{
		{3, Spared, false, true, "brokers [1 2 3], controller 1, leader 1, avoided []"},
		{3, Unreachable, false, true, "brokers [1 2], controller 1, leader 1, avoided [3]"},
		{3, Stalled, false, true, "brokers [1 2 3], controller 1, leader 1, avoided [3]"},
		{3, Stalled, false, false, "brokers [1 2], controller 1, leader 1, avoided [3]"},
		{3, Stalled, true, false, "brokers [1 2 3], controller 1, leader 3, avoided [3]"},
		{1, Spared, false, true, "brokers [1 2 3], controller 2, leader 1, avoided []"},
	} {
		h, f := newHandler(t)
		f.topic("orders", 1, nil)
		if tc.leads {
			f.moveLeader("orders", 0, tc.node, 9)
		}
		f.standing = map[ident.NodeID]Standing{tc.node: tc.standing}
		f.lately = map[ident.NodeID]bool{tc.node: tc.lately}
		resp := roundTrip[*kmsg.MetadataResponse](t, h, metadataOf(12, "orders"))
		var brokers []int32
		for _, b := range resp.Brokers {
			brokers = append(brokers, b.NodeID)
		}
		got := fmt.Sprintf("brokers %v, controller %d, leader %d, avoided %v",
			brokers, resp.ControllerID, resp.Topics[0].Partitions[0].Leader, h.topics.dead(f.Image()))
		if got != tc.want {
			t.Errorf("%+v: %s", tc, got)
		}
		if isr := resp.Topics[0].Partitions[0].ISR; (len(isr) == 3) != (tc.standing != Stalled) {
			t.Errorf("%+v: in sync are %v", tc, isr)
		}
	}
}

func TestSparedNodeIsNoReadReplica(t *testing.T) {
	leader, follower := newRacked(t, "rack-2"), atFollower(t)
	leader.f.standing = map[ident.NodeID]Standing{1: Spared, 2: Spared}
	leader.want("at the leader", fetchOf("orders", 0, 0), "records")
	follower.f.standing = map[ident.NodeID]Standing{1: Spared}
	follower.want("at the follower", fetchOf("orders", 0, 0), "node 2")
}

func TestStalledNodeOnlyShowsTheWay(t *testing.T) {
	settings := func(of kmsg.ConfigResourceType, name string) kmsg.Request {
		resource := kmsg.DescribeConfigsRequestResource{ResourceType: of, ResourceName: name}
		return &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{resource}}
	}
	for name, tc := range map[string]struct {
		req      kmsg.Request
		answered bool
	}{
		"versions":              {&kmsg.ApiVersionsRequest{}, true},
		"the brokers":           {&kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{}}, true},
		"a known topic":         {metadataOf(8, "orders"), true},
		"records":               {fetchOf("orders", 0, 0), true},
		"a coordinator":         {&kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}, true},
		"its own settings":      {settings(kmsg.ConfigResourceTypeBroker, "1"), true},
		"a topic's settings":    {settings(kmsg.ConfigResourceTypeTopic, "orders"), false},
		"all topics":            {&kmsg.MetadataRequest{Version: 8}, false},
		"an unknown topic":      {metadataOf(8, "orders", "new"), false},
		"the first transaction": {&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorType: 1}, false},
		"a producer id":         {&kmsg.InitProducerIDRequest{}, false},
		"a change":              {&kmsg.CreateTopicsRequest{}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			h, f := newHandler(t)
			f.topic("orders", 1, nil)
			f.apply(&metadata.CreateCoordinators{ReplicationFactor: 3})
			for _, standing := range []Standing{Stalled, Unreachable} {
				f.standing = map[ident.NodeID]Standing{1: standing}
				if got := getsAnswer(pipe(t, h.Guard(h)), tc.req); got != (tc.answered || standing != Stalled) {
					t.Errorf("%s with standing %d: answered is %v", name, standing, got)
				}
				synctest.Wait()
			}
		})
	}
}
