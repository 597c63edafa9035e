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

// TestSpeedUp: a return is slow beside a producer, the health names the command against that, and the command helps.
func TestSpeedUp(t *testing.T) {
	const partitions = 400
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		for node := 1; node <= 3; node++ {
			c.config(node).Snapshot.YieldPartitionsPerSecond = 1
		}
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.submit(&metadata.CreateTopics{Topics: []metadata.NewTopic{
			{Name: "t", ID: metadata.NewTopicID(), Partitions: partitions, ReplicationFactor: 3},
		}})
		defer c.produceSteadily()()
		time.Sleep(2 * time.Second)
		c.Crash(3)
		time.Sleep(3 * time.Second)
		c.Node(3).Disk = vfs.NewCrashableMem()
		c.Start(3)
		c.serving(3)
		time.Sleep(3 * time.Second)
		problems := c.broker(1).Source().Health(t.Context()).Problems
		advises := func(p api.Problem) bool { return strings.Contains(p.Advice, "cluster speed-up") }
		if n := unsettled(c.parts(1)); n < partitions/2 || !slices.ContainsFunc(problems, advises) {
			t.Fatalf("%d partitions are left: %+v", n, problems)
		}

		var result adminapi.SpeedUpResult
		c.must(3, http.MethodPost, "/v1/cluster/speed-up", &result)
		if want := []adminapi.SpeedUpNode{{Node: 1}, {Node: 2}, {Node: 3}}; !slices.Equal(result.Nodes, want) {
			t.Errorf("the answer is %+v", result)
		}
		time.Sleep(4 * time.Second)
		if n := unsettled(c.parts(1)); n > 0 {
			t.Errorf("%d partitions are left after the command", n)
		}
	})
}
