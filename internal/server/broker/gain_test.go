//go:build integration

package broker

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/test/lib/harness/inproc"
)

// gainRate is the rate of the producer in these tests, in bytes a second.
const gainRate = 128 << 10

// besideProducer starts three nodes that send at most limit bytes a second, and a steady producer of topic t.
func (c *trio) besideProducer(limit config.Size, replicas int16, settings map[string]*string) (stop func()) {
	for node := 1; node <= 3; node++ {
		c.config(node).Snapshot.MaxBytesPerSecond = limit
	}
	c.Start(1, 2, 3)
	c.serving(1, 2, 3)
	testkit.Must(kadm.NewClient(c.client(1)).CreateTopic(c.t.Context(), 1, replicas, settings, "t"))

	ctx, cancel := context.WithCancel(c.t.Context())
	cl, value := c.client(1, kgo.DefaultProduceTopic("t")), testkit.Noise(1, gainRate/2)
	var producer sync.WaitGroup
	producer.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(time.Second / 2) {
			cl.Produce(ctx, kgo.SliceRecord(value), nil)
		}
	})
	return func() {
		cancel()
		producer.Wait()
	}
}

// notGaining returns the finding in the verdict of node 1, or nil.
func (c *trio) notGaining() *api.Problem {
	all := c.broker(1).Source().Health(c.t.Context()).Problems
	if i := slices.IndexFunc(all, func(p api.Problem) bool { return p.Kind == finding.NotGaining.Name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// wantThrottle checks that the finding appears after its window, stays, and names only one setting.
func (c *trio) wantThrottle(node int32, setting string) {
	c.t.Helper()
	time.Sleep(55 * time.Second)
	if p := c.notGaining(); p != nil {
		c.t.Errorf("too early: %+v", p)
	}
	time.Sleep(40 * time.Second)
	for range 4 {
		p := c.notGaining()
		if p == nil || !slices.Equal(p.Nodes, []int32{node}) || !strings.Contains(p.Text, setting) ||
			strings.Count(p.Text, "/s)") != 1 {
			c.t.Fatalf("want node %d and %s: %+v", node, setting, p)
		}
		time.Sleep(10 * time.Second)
	}
}

func TestThrottledMoveDoesNotGain(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		// Retention keeps the size of the partition constant. The limit of the senders is not reached.
		defer c.besideProducer(100*gainRate, 1, map[string]*string{
			"follower.replication.throttled.replicas": new("*"), "retention.bytes": new("10000000"),
			"segment.bytes": new("1048576"),
		})()
		time.Sleep(100 * time.Second)

		s := c.parts(1)
		p := s.meta.Image().TopicPartition("t", 0)
		from := p.Replicas[0].Node
		to := from%3 + 1
		throttle := func(change kadm.AlterConfig) {
			change.Name = topicconfig.ReceiveRate
			testkit.Must(kadm.NewClient(c.client(1)).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{change}, int32(to)))
		}
		throttle(kadm.AlterConfig{Value: new("65536")})
		testkit.Must(s.controller.Submit(t.Context(), &metadata.AssignReplicas{RaftGroups: []metadata.NewAssignment{
			{RaftGroup: p.RaftGroup, Generation: p.Generation, Nodes: []ident.NodeID{from, to}},
		}}))
		c.wantThrottle(int32(to), topicconfig.ReceiveRate)

		// The finding ends with the move, and not only with the next sample.
		throttle(kadm.AlterConfig{Op: kadm.DeleteConfig})
		for range 300 {
			if unsettled(c.parts(int(to))) > 0 {
				time.Sleep(100 * time.Millisecond)
			}
		}
		if p := c.notGaining(); p != nil {
			t.Errorf("after the move: %+v", p)
		}
	})
}

func TestThrottledFollowerDoesNotGain(t *testing.T) {
	inVirtualTime(t, 3, func(_ *testing.T, c *trio) {
		for node := 1; node <= 3; node++ {
			inproc.SetClusterValue(c.config(node), "snapshot.backfill", false)
		}
		defer c.besideProducer(gainRate/2, 3, nil)()
		time.Sleep(5 * time.Second)
		c.Crash(3)
		time.Sleep(100 * time.Second)
		c.Start(3)
		c.wantThrottle(3, "snapshot.max_bytes_per_second")
	})
}

// Each of these takes longer than the window. A backfill gains even if it is slower than the producer.
func TestSlowCatchUpThatGainsIsNoFinding(t *testing.T) {
	for name, backfills := range map[string]bool{"snapshot": false, "backfill": true} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, func(t *testing.T, c *trio) {
				limit := config.Size(gainRate * 5 / 4)
				if backfills {
					limit = gainRate / 2
				}
				for node := 1; node <= 3; node++ {
					inproc.SetClusterValue(c.config(node), "snapshot.backfill", backfills)
				}
				defer c.besideProducer(limit, 3, nil)()
				time.Sleep(130 * time.Second)
				c.Crash(3)
				c.Node(3).Disk = vfs.NewCrashableMem()
				c.Start(3)

				for range 20 {
					time.Sleep(5 * time.Second)
					if p := c.notGaining(); p != nil {
						t.Fatalf("%+v", p)
					}
				}
				if c.broker(1).Source().Health(t.Context()).Healthy {
					t.Error("the node has caught up already: this proved nothing")
				}
			})
		})
	}
}
