//go:build long

package latency

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sr"

	"chronik/internal/base/testkit"
	"chronik/test/lib/check"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// Nodes 1 and 3 lead the partitions. Node 2 only follows, and is in the rack of the consumers.
const (
	follower     = 2
	consumerRack = "rack-2"
)

// cluster has three nodes of Chronik or Kafka, which clients reach only through a proxy with a delay.
type cluster struct {
	kill, restart func(id int)
	isKafka       bool
	registry      *sr.Client // nil for Kafka, which validates no schemas

	seeds   []string
	client  *kgo.Client
	admin   *kadm.Client
	streams *streams
}

func startChronik(t *testing.T) *cluster {
	t.Helper()
	routes, registries := map[int]harness.Route{}, map[int]string{}
	nodes := harness.Start(t, harness.Options{
		Exe: os.Getenv("CHRONIK_TEST_PROGRAM"),
		Set: []string{"cluster.balance_leaders=false"}, // the test chooses the leaders
		SetFor: func(id int) []string {
			route := harness.Route{Listen: testkit.Addr(t), Target: testkit.Addr(t)}
			routes[id], registries[id] = route, testkit.Addr(t)
			return []string{
				fmt.Sprint("node.rack=rack-", id), "registry.listen=" + registries[id],
				fmt.Sprintf("kafka.listeners=distant=plaintext://%s?advertised=%s", route.Target, route.Listen),
			}
		},
	})

	c := &cluster{kill: nodes.Kill, registry: testkit.Must(sr.NewClient(sr.URLs("http://" + registries[1])))}
	c.restart = func(id int) {
		nodes.Restart(id)
		nodes.Eventually(time.Minute, "the node is back", func() error { return nodes.Ready(id) })
	}
	c.connect(t, routes)
	return c
}

func startKafka(t *testing.T) *cluster {
	t.Helper()
	const host = "127.0.0.2"
	nodes := apache.Start(t, apache.Options{Racks: true, Advertised: host, Settings: map[string]string{
		// Kafka's defaults. With the shorter times of the harness, live brokers leave the ISR on a busy machine.
		"broker.session.timeout.ms": "9000", "replica.lag.time.max.ms": "30000",
	}})
	routes := map[int]harness.Route{}
	for id := 1; id <= 3; id++ {
		_, port, _ := strings.Cut(nodes.Addr(id), ":")
		routes[id] = harness.Route{Listen: net.JoinHostPort(host, port), Target: nodes.Addr(id)}
	}

	c := &cluster{isKafka: true, kill: nodes.Kill, restart: func(id int) { nodes.Start(id) }}
	c.connect(t, routes)
	return c
}

// connect starts the proxy, and the test's own client.
func (c *cluster) connect(t *testing.T, routes map[int]harness.Route) {
	t.Helper()
	c.streams = &streams{byTopic: map[string]*stream{}}
	proxy := harness.NewClientProxy(t, routes, func(node int) harness.Watcher {
		return (&tap{node: node, streams: c.streams, inFlight: map[int32]produceRequest{}}).watch
	})
	for id := range routes {
		proxy.Set(harness.Clients, id, harness.Fault{Delay: roundTrip / 2})
		proxy.Set(id, harness.Clients, harness.Fault{Delay: roundTrip / 2})
		c.seeds = append(c.seeds, proxy.Addr(id))
	}

	c.client = newClient(c.seeds)
	t.Cleanup(c.client.Close)
	c.admin = kadm.NewClient(c.client)
}

// poll repeats f until it returns nil. After twice the deliveryTimeout, it returns the last error.
func poll(f func() error) error {
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if err := f(); err == nil || time.Since(began) > 2*deliveryTimeout {
			return err
		}
	}
}

func await(t *testing.T, what string, f func() error) {
	t.Helper()
	if err := poll(f); err != nil {
		t.Fatalf("while waiting until %s: %v", what, err)
	}
}

// reserveProducerIDs makes each node reserve its block of producer ids. A partition that is created afterwards cannot
// know whether it has forgotten a producer with one of these ids, and so accepts any first sequence number.
func (c *cluster) reserveProducerIDs(t *testing.T) {
	t.Helper()
	for id := 1; id <= 3; id++ {
		await(t, "a node gives out a producer id", func() error {
			resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(t.Context(), c.client.Broker(id))
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		})
	}
}

// createTopics creates the topics of the streams, and waits until nodes 1 and 3 lead their partitions.
func (c *cluster) createTopics(t *testing.T, all []*stream) {
	t.Helper()
	req := kmsg.CreateTopicsRequest{TimeoutMillis: 60_000}
	for _, s := range all {
		topic := kmsg.CreateTopicsRequestTopic{Topic: s.topic, NumPartitions: -1, ReplicationFactor: -1}
		for p := range s.partitions {
			topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{
				Partition: int32(p), Replicas: [][]int32{{1, 3, follower}, {3, 1, follower}}[p%2],
			})
		}
		if s.rule != nil {
			topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: s.rule.setting, Value: &s.rule.value}}
		}
		req.Topics = append(req.Topics, topic)

		if s.rule == noSchema {
			await(t, "the schema is registered", func() error {
				_, err := c.registry.CreateSchema(t.Context(), s.topic+"-value", sr.Schema{Schema: `"bytes"`})
				return err
			})
		}
	}

	resp, err := req.RequestWith(t.Context(), c.client)
	testkit.NoErr(t, err)
	for _, topic := range resp.Topics {
		testkit.NoErr(t, kerr.ErrorForCode(topic.ErrorCode))
	}
	c.electPreferredLeaders(t, all)
}

// electPreferredLeaders waits until all replicas of the streams are in sync, and the first ones lead.
func (c *cluster) electPreferredLeaders(t *testing.T, all []*stream) {
	t.Helper()
	var names []string
	for _, s := range all {
		names = append(names, s.topic)
	}
	await(t, "the first replicas lead", func() error {
		topics, err := c.admin.ListTopics(t.Context(), names...)
		if err := errors.Join(err, topics.Error()); err != nil {
			return err
		}
		wrong := kadm.TopicsSet{}
		topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || p.Leader != p.Replicas[0] || len(p.ISR) < len(p.Replicas) {
				wrong.Add(p.Topic, p.Partition)
			}
		})
		if len(wrong) == 0 {
			return nil
		}
		_, err = c.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, wrong)
		return errors.Join(fmt.Errorf("not in %v", wrong), err)
	})
}

// readTopic returns all records of a stream's topic by partition. It reads from the leaders.
func (c *cluster) readTopic(t *testing.T, s *stream) map[int][]check.Read {
	t.Helper()
	var ends kadm.ListedOffsets
	await(t, "the end offsets are known", func() (err error) {
		ends, err = c.admin.ListEndOffsets(t.Context(), s.topic)
		return errors.Join(err, ends.Error())
	})

	reader := newClient(c.seeds, fromStart(s.topic, s.partitions))
	defer reader.Close()
	stored := map[int][]check.Read{}
	await(t, "the topic is read", func() (missing error) {
		for _, r := range reader.PollFetches(nil).Records() { //nolint:staticcheck // nil means not to wait
			p := int(r.Partition)
			stored[p] = append(stored[p], check.Read{Offset: r.Offset, Number: numberOf(r.Value)})
		}
		ends.Each(func(end kadm.ListedOffset) {
			if n := len(stored[int(end.Partition)]); int64(n) < end.Offset {
				missing = fmt.Errorf("%s/%d: %d of %d records", s.topic, end.Partition, n, end.Offset)
			}
		})
		return missing
	})
	return stored
}
