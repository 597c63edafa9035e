//go:build bench

package bench

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/loadgen"
)

const (
	zoneEvents, zoneEventSize  = 240_000, 200
	zonePartitions             = 12
	producerNode, consumerNode = 1, 2 // these clients are in the zones of these nodes
)

func zoneOf(node int) string { return fmt.Sprint("zone-", node) }

// zoneSetup has the settings that save bytes between zones.
type zoneSetup struct {
	codec                  kgo.CompressionCodec
	clientRack, leaderRack string
}

// TestZones counts the bytes between three zones, for each byte of events. Each row adds one setting.
func TestZones(t *testing.T) {
	c := harness.Start(t, harness.Options{
		Exe: *exe, SetFor: func(id int) []string { return []string{"node.rack=" + zoneOf(id)} },
	})
	fmt.Println("| setting | producer | replication | consumer | sum |\n|---|---:|---:|---:|---:|")
	s := zoneSetup{codec: kgo.NoCompression()}
	fmt.Println("| none |", s.measure(c, "plain"))
	s.codec = kgo.ZstdCompression()
	fmt.Println("| `compression.type=zstd` at the producer |", s.measure(c, "compressed"))
	s.clientRack = zoneOf(consumerNode)
	fmt.Println("| and `client.rack` at the consumer |", s.measure(c, "near-replica"))
	s.leaderRack = zoneOf(producerNode)
	fmt.Println("| and `leader.racks` at the topic |", s.measure(c, "near-leader"))
}

// measure sends the events through a new topic, and returns the cells of a row.
func (s zoneSetup) measure(c *harness.Cluster, topic string) string {
	ctx, cancel := context.WithTimeout(c.TB.Context(), time.Minute)
	defer cancel()
	c.CreateTopic(topic, zonePartitions, "leader.racks="+s.leaderRack)
	wrote, read := &farBytes{near: producerNode}, &farBytes{near: consumerNode}
	producer := c.Client(kgo.WithHooks(wrote), kgo.ProducerBatchCompression(s.codec),
		kgo.ProducerBatchMaxBytes(16<<10), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	records := make([]*kgo.Record, zoneEvents)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Value: loadgen.Event(zoneEventSize)}
	}
	before := replicatedBytes(c)
	testkit.NoErr(c.TB, producer.ProduceSync(ctx, records...).FirstErr())
	consumer := c.Client(kgo.WithHooks(read), kgo.ConsumeTopics(topic), kgo.Rack(s.clientRack))
	for got := 0; got < zoneEvents; {
		fetches := consumer.PollFetches(ctx)
		testkit.NoErr(c.TB, fetches.Err())
		got += fetches.NumRecords()
	}
	const all = zoneEvents * zoneEventSize
	in, out := float64(wrote.bytes.Load())/all, float64(read.bytes.Load())/all
	between := (replicatedBytes(c) - before) / all
	return fmt.Sprintf("%.2f | %.2f | %.2f | %.2f |", in, between, out, in+between+out)
}

// farBytes counts the requests and responses of a client at the nodes in other zones.
type farBytes struct {
	near  int32
	bytes atomic.Int64
}

func (f *farBytes) OnBrokerE2E(node kgo.BrokerMetadata, _ int16, e kgo.BrokerE2E) {
	if node.NodeID != f.near {
		f.bytes.Add(int64(e.BytesWritten + e.BytesRead))
	}
}

var replicationSeries = regexp.MustCompile(`chronik_rack_sent_bytes_total{.*kind="replication".*} (.*)`)

func replicatedBytes(c *harness.Cluster) (sum float64) {
	for _, n := range c.Nodes() {
		for _, match := range replicationSeries.FindAllSubmatch(testkit.Must(c.GetText(n.ID, "/metrics")), -1) {
			sum += testkit.Must(strconv.ParseFloat(string(match[1]), 64))
		}
	}
	return sum
}
