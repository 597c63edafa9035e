package kafka

import (
	"bytes"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
)

// TestRestoredClusterNamesOnlyItsOwnNodes: release 0.6.0 has left the addresses of the old cluster in the Image. No
// response has them, also if this node hears of a leader before its Image has the leader's registration.
func TestRestoredClusterNamesOnlyItsOwnNodes(t *testing.T) {
	f := newFakeCluster(t)
	f.topic("orders", 1, nil)
	f.apply(&metadata.CreateCoordinators{ReplicationFactor: 3})
	f.index++
	var image bytes.Buffer
	if _, err := f.Image().Recovered(metadata.Recovery{
		ClusterID: "new", Index: f.index, Node: fakeSelf, DirectoryID: fakeStore(11),
	}).WriteTo(&image); err != nil {
		t.Fatal(err)
	}
	old := strings.ReplaceAll(image.String(), `"kafka_host":"","kafka_port":0`,
		`"kafka_host":"node-old","kafka_port":1`)
	if err := f.sm.Install("g2", []byte(old)); err != nil || f.Image().Broker(2).KafkaHost == "" {
		t.Fatalf("%v: %+v", err, f.Image().Broker(2))
	}
	f.apply(&metadata.RegisterBroker{Node: fakeSelf, DirectoryID: fakeStore(11), KafkaHost: "drill-1", KafkaPort: 1})
	f.moveLeader("orders", 0, 2, 99)
	f.ledBy(2, f.Image().Coordinators...)
	f.down[3] = true
	h := handlerOver(f, Options{})
	fetch := fetchOf("orders", 0, 0)
	fetch.Version, fetch.Topics[0].TopicID = 16, f.Image().Topic("orders").ID
	naming := func(host string) (keys []int16) {
		for _, req := range []kmsg.Request{
			&kmsg.MetadataRequest{Version: 8}, &kmsg.DescribeClusterRequest{Version: 2, EndpointType: brokerEndpoints},
			&kmsg.DescribeClusterRequest{Version: 2, EndpointType: brokerEndpoints, IncludeFencedBrokers: true},
			&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorKey: "g"}, fetch,
		} {
			if bytes.Contains(serve(t, h, req).AppendTo(nil), []byte(host)) {
				keys = append(keys, req.Key())
			}
		}
		return keys
	}
	if keys := naming("node-"); len(keys) > 0 {
		t.Errorf("the responses of the keys %v name a node of the old cluster", keys)
	}
	f.apply(&metadata.RegisterBroker{
		Node: 2, DirectoryID: fakeStore(12), Previous: fakeStore(2), KafkaHost: "drill-2", KafkaPort: 1,
	})
	if keys := naming("drill-2"); len(keys) != 5 {
		t.Errorf("only the responses of the keys %v name the node that has joined", keys)
	}
}
