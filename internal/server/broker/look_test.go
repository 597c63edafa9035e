//go:build integration

package broker

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/transport"
	"chronik/test/lib/harness/inproc"
)

// verdict waits until the text is in the verdict of node 1.
func (c *trio) verdict(text string) (h api.Health) {
	c.t.Helper()
	c.env.Eventually(2*time.Minute, "the verdict has "+text, func() error {
		h = c.broker(1).Source().Health(c.t.Context())
		if !strings.Contains(fmt.Sprint(h.Summary, h.Problems), text) {
			return fmt.Errorf("%+v", h.Problems)
		}
		return nil
	})
	return h
}

// awaitProblem waits until node 1 reports a problem of a kind.
func (c *trio) awaitProblem(kind string) (p api.Problem) {
	c.t.Helper()
	c.env.Eventually(2*time.Minute, "the verdict has the problem "+kind, func() error {
		h := c.broker(1).Source().Health(c.t.Context())
		for _, p = range h.Problems {
			if p.Kind == kind {
				return nil
			}
		}
		return fmt.Errorf("%+v", h.Problems)
	})
	return p
}

const allWell = "all replicas are up to date"

// slowReports delays the answers about a node's state, and counts their bytes.
type slowReports struct {
	transport.Handler
	delay, bytes *atomic.Int64
}

func (h slowReports) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	answer, err := h.Handler.Call(ctx, from, method, req)
	if strings.HasPrefix(method, "admin.") {
		h.bytes.Add(int64(len(answer)))
		time.Sleep(time.Duration(h.delay.Load()))
	}
	return answer, err
}

// TestLookingIsCheap: concurrent verdicts share small reports. A slow node has more time with more partitions, and is
// not called down when that has passed.
func TestLookingIsCheap(t *testing.T) {
	inVirtualTime(t, 2, func(t *testing.T, c *trio) {
		var delay, bytes atomic.Int64
		c.Node(2).Net.Receive = func(h transport.Handler) transport.Handler { return slowReports{h, &delay, &bytes} }
		c.Start(1, 2)
		c.serving(1, 2)
		c.submit(&metadata.CreateTopics{
			Topics: []metadata.NewTopic{{Name: "t", ID: metadata.TopicID{9}, Partitions: 100, ReplicationFactor: 2}},
		})
		c.verdict("100 partitions, " + allWell)
		time.Sleep(20 * time.Second)
		bytes.Store(0)
		delay.Store(int64(2050 * time.Millisecond))
		var callers sync.WaitGroup
		for range 10 {
			callers.Go(func() {
				if h := c.broker(1).Source().Health(t.Context()); !h.Healthy {
					t.Errorf("%+v", h.Problems)
				}
			})
		}
		callers.Wait()
		if bytes.Load() > 5000 {
			t.Errorf("ten verdicts took %d bytes", bytes.Load())
		}
		delay.Store(int64(3 * time.Second))
		testkit.Golden(t, "slow node", c.awaitProblem(finding.NodeUnknown.Name).Text)
		time.Sleep(time.Second)
	})
}

// TestMetricsOfPartitions: the series of single partitions are valid, and can be left out.
func TestMetricsOfPartitions(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		c.Start(1)
		c.serving(1)
		c.produce(0, 3)
		var all, sums string
		testkit.NoErr(t, c.Get(1, "/metrics", &all))
		testkit.NoErr(t, c.Get(1, "/metrics?partitions=false", &sums))
		_, err := promlint.New(strings.NewReader(all)).Lint()
		testkit.NoErr(t, err)
		for _, want := range []string{
			`chronik_partition_high_watermark_offset{partition="0",topic="t"} 3`,
			`chronik_raftgroup_replica_info{partition="0",role="leader",state="running",topic="t"} 1`,
		} {
			if !strings.Contains(all, "\n"+want+"\n") {
				t.Errorf("no line %s", want)
			}
		}
		if strings.Contains(sums, `partition="`) || !strings.Contains(sums, "\nchronik_broker_segment_bytes ") {
			t.Error("partitions=false has series of partitions, or lacks their sums")
		}
		if c.Get(1, "/metrics?partitions=no", &sums) == nil {
			t.Error("partitions=no is accepted")
		}
	})
}

// produceMegabytes writes 24 MB to the topic t.
func (c *trio) produceMegabytes() {
	cl := c.client(1, kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 800 {
		r := &kgo.Record{Topic: "t", Value: make([]byte, 30_000)}
		testkit.NoErr(c.t, cl.ProduceSync(c.t.Context(), r).FirstErr())
	}
}

// TestReturnShowsProgress: a node that was wiped or long away tells how far it is, and its estimate is about right.
func TestReturnShowsProgress(t *testing.T) {
	const catchesUp, ofAll = "node 3 is catching up", " of 24 MB, about "
	const votes, ofOld = "node 3 votes in all its partitions, and backfills", " of old records in 1 partition, about "
	for _, way := range []struct {
		wiped, backfill  bool
		begins, estimate string
	}{
		{true, true, votes, ofOld},
		{true, false, catchesUp, ofAll},
		{false, true, votes, ofOld},
		{false, false, catchesUp, ofAll},
	} {
		inVirtualTime(t, 3, func(t *testing.T, c *trio) {
			c.Configure(func(cfg *config.Config) {
				cfg.Snapshot.MaxBytesPerSecond = 512 << 10
				inproc.SetClusterValue(cfg, "snapshot.backfill", way.backfill)
			})
			c.Start(1, 2, 3)
			c.serving(1, 2, 3)
			c.produce(0, 1)
			c.verdict(allWell)
			c.Stop(3)
			c.produceMegabytes()
			time.Sleep(time.Minute)
			if way.wiped {
				c.Node(3).Disk = vfs.NewCrashableMem()
			}
			c.Start(3)
			c.verdict(way.begins)
			time.Sleep(20 * time.Second)
			r := c.verdict(way.estimate).Nodes[2].Return
			if r.BytesTotal/1e6 != 24 || r.BytesDone == 0 {
				t.Errorf("%+v: %+v", way, r)
			}
			estimated := time.Now()
			c.verdict(allWell)
			if took := time.Since(estimated).Seconds(); took < r.SecondsLeft/2 || took > 2*r.SecondsLeft {
				t.Errorf("it took %.0f s after %+v", took, r)
			}
			time.Sleep(5 * time.Second)
			if c.logged("this node is catching up") == 0 || c.logged("this node has caught up") != 1 {
				t.Error("the log lacks the return")
			}
		})
	}
}

// TestReturnWaitsForADeadSender: the partition of a wiped node loses its majority in the middle of the transfer. The
// verdict still shows the return. When the sender is back, the wiped node does not count as caught up.
func TestReturnWaitsForADeadSender(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Configure(func(cfg *config.Config) {
			cfg.Snapshot.MaxBytesPerSecond = 512 << 10
			inproc.SetClusterValue(cfg, "snapshot.backfill", false)
		})
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 1)
		c.produceMegabytes()
		c.Stop(3)
		c.Node(3).Disk = vfs.NewCrashableMem()
		c.Start(3)
		c.verdict(" of 24 MB, about ")
		c.Crash(2)
		time.Sleep(10 * time.Second)
		if h := c.verdict("a majority of the replicas is missing"); h.Nodes[2].Return == nil {
			t.Errorf("the verdict lacks the return: %+v", h.Problems)
		}
		caughtUp := func() error { return c.Get(3, "/readyz?replicas=caught-up", nil) }
		testkit.NoErr(t, caughtUp()) // it serves the partitions that have a majority

		c.Start(2)
		c.verdict("still receives its data on node 3")
		time.Sleep(2 * time.Second)
		if caughtUp() == nil {
			t.Error("the node counts as caught up while it receives its records")
		}
		c.verdict(allWell)
		c.env.Eventually(time.Minute, "the node has caught up", caughtUp)
	})
}

// TestVerdictNamesARefusal: a wiped node has been started without its peers, and has founded a cluster of its own.
func TestVerdictNamesARefusal(t *testing.T) {
	inVirtualTime(t, 3, func(_ *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.Stop(3)
		c.verdict("start node 3")
		c.Node(3).Disk = vfs.NewCrashableMem()
		c.Node(3).Config.Cluster.Peers = c.Node(3).Config.Cluster.Peers[2:]
		c.Stop(1, 2) // else it would hear them, and rejoin
		c.Start(3)
		c.serving(3)
		c.Start(1, 2)
		c.verdict(`it refuses the connection: "another cluster`)
		c.verdict("#a-node-refuses-its-peers")
		c.awaitProblem(finding.OtherCluster.Name)
	})
}
