//go:build integration

package broker

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/metadata"
)

// produceSteadily writes to the first partitions of topic t until the returned function is called.
func (c *trio) produceSteadily() (stop func()) {
	cl := c.client(1, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := int32(0); task.Sleep(ctx, 10*time.Millisecond); i++ {
			cl.Produce(ctx, &kgo.Record{Topic: "t", Partition: i % 6}, nil)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}

// rejoin replaces the disk of node 3 by an empty one, beside a running producer.
func (c *trio) rejoin() {
	time.Sleep(2 * time.Second)
	c.Crash(3)
	time.Sleep(3 * time.Second)
	c.Node(3).Disk = vfs.NewCrashableMem()
	c.Start(3)
	c.serving(3)
}

func (c *trio) advisesSpeedUp() bool {
	return slices.ContainsFunc(c.broker(1).Source().Health(c.t.Context()).Problems,
		func(p api.Problem) bool { return strings.Contains(p.Advice, "cluster speed-up") })
}

// startWithLowFloors starts three nodes that leave little to a throttled rejoin, and creates topic t.
func (c *trio) startWithLowFloors(partitions int32) {
	for node := 1; node <= 3; node++ {
		c.config(node).Snapshot.YieldBytesPerSecond = 128 << 10
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	c.submit(&metadata.CreateTopics{Topics: []metadata.NewTopic{
		{Name: "t", ID: metadata.NewTopicID(), Partitions: partitions, ReplicationFactor: 3},
	}})
}

// TestRejoinBesideAProducerOnTime: a producer that is not delayed throttles nothing.
func TestRejoinBesideAProducerOnTime(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.startWithLowFloors(400)
		defer c.produceSteadily()()
		c.rejoin()

		for range 4 {
			if c.advisesSpeedUp() {
				t.Fatal("health says that the rejoin is throttled")
			}
			time.Sleep(time.Second)
		}
		if n := unsettled(c.parts(1)); n > 0 {
			t.Errorf("%d partitions are left", n)
		}
	})
}

// TestSpeedUp: a rejoin that delays a producer is slow, health names the command against that, and the command helps.
func TestSpeedUp(t *testing.T) {
	t.Run("backfill", func(t *testing.T) { speedUp(t, true) })
	t.Run("whole snapshots", func(t *testing.T) { speedUp(t, false) })
}

// lackingRecords counts the partitions in which a replica is yet to join, or to backfill.
func (c *trio) lackingRecords() int {
	n := unsettled(c.parts(1))
	for p := range c.parts(1).meta.Image().RaftGroups() {
		n += len(p.Incomplete())
	}
	return n
}

func speedUp(t *testing.T, backfill bool) {
	// Two nodes can send the records in about 5 s. But their syncs are slow while they read more than a trickle.
	const megabytes, linkRate, harmlessRate = 48, 6 << 20, 1 << 20
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.SetClusterValue("snapshot.backfill", backfill)
		harm := &diskQueue{rate: harmlessRate, longest: 300 * time.Millisecond}
		for node := 1; node <= 2; node++ {
			c.config(node).Snapshot.MaxBytesPerSecond = linkRate
			c.watchDisk(node, func(op testkit.Op) {
				if op.Kind == testkit.OpReadAt && strings.HasSuffix(op.Path, ".seg") {
					harm.add(op.Size)
				}
				if op.Kind == testkit.OpSyncData && harm.add(0) > 150*time.Millisecond {
					time.Sleep(40 * time.Millisecond)
				}
			})
		}
		c.startWithLowFloors(6)
		filler := c.client(1, kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()))
		for i := range int32(2 * megabytes) {
			r := &kgo.Record{Topic: "t", Partition: i % 6, Value: testkit.Noise(uint64(i), 512<<10)}
			testkit.NoErr(t, filler.ProduceSync(t.Context(), r).FirstErr())
		}

		defer c.produceSteadily()()
		c.rejoin()
		time.Sleep(7 * time.Second)
		if n, advised := c.lackingRecords(), c.advisesSpeedUp(); n == 0 || !advised {
			t.Fatalf("%d partitions are left; health names the command: %v", n, advised)
		}

		if n := unsettled(c.parts(1)); backfill && n > 0 {
			t.Errorf("%d replicas do not vote yet", n)
		}

		var result adminapi.SpeedUpResult
		c.must(3, http.MethodPost, "/v1/cluster/speed-up", &result)
		if want := []adminapi.SpeedUpNode{{Node: 1}, {Node: 2}, {Node: 3}}; !slices.Equal(result.Nodes, want) {
			t.Errorf("the answer is %+v", result)
		}
		time.Sleep(10 * time.Second)
		if n := c.lackingRecords(); n > 0 {
			t.Errorf("%d partitions are left after the command", n)
		}
	})
}
