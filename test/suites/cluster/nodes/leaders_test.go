//go:build long

package nodes

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// ledBy lists the partitions of topic t by leader.
func ledBy(c *harness.Cluster) (map[int32][]int32, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Bootstrap()...))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	m, err := kadm.NewClient(cl).Metadata(ctx, "t")
	if err != nil {
		return nil, err
	}
	out := map[int32][]int32{}
	for _, p := range m.Topics["t"].Partitions {
		out[p.Leader] = append(out[p.Leader], p.Partition)
	}
	return out, m.Topics["t"].Err
}

// TestElection: with automatic balancing off, the leaderships of a restarted node return when a client asks for it.
// They have returned when the answer is there. A second request finds nothing to do.
func TestElection(t *testing.T) {
	const each = 10
	// With the default timeout, a busy disk causes elections that no client has asked for.
	c := harness.Start(t, harness.Options{Set: []string{"cluster.balance_leaders=false", "raft.election_timeout=3s"}})
	c.CreateTopic("t", 3*each)
	awaitInSync(c, 1)
	c.Stop(1)
	c.Restart(1)
	awaitInSync(c, 1)
	if led, err := ledBy(c); err != nil || len(led[1]) != 0 {
		t.Fatalf("node 1 leads %v before the election (%v)", led[1], err)
	}

	// Node 2 dies. Some partitions of node 1 have no leader now, and get one that can hand over.
	c.Kill(2)
	_, refused := elect(c)
	if len(refused) != each {
		t.Errorf("partitions %v got no preferred leader, which are not the %d of node 2", refused, each)
	}
	awaitLed(c, "node 1 leads its partitions", func(led map[int32][]int32) bool {
		return len(without(led[1], refused)) == each && len(without(led[3], refused)) == each
	})

	c.Restart(2)
	awaitInSync(c, 2)
	if elected, refused := elect(c); len(elected) != each || len(refused) > 0 {
		t.Errorf("partitions %v got their preferred leaders and %v did not", elected, refused)
	}
	awaitLed(c, "each node leads as many", func(led map[int32][]int32) bool {
		return len(led[1]) == each && len(led[2]) == each && len(led[3]) == each
	})
	if elected, refused := elect(c); len(elected)+len(refused) > 0 {
		t.Errorf("the second request elected leaders of %v and not of %v", elected, refused)
	}
}

// elect has the preferred leaders of all partitions take over. It returns those whose leader changed, and those whose
// preferred leader could not lead.
func elect(c *harness.Cluster) (elected, refused []int32) {
	c.TB.Helper()
	began := time.Now()
	res, err := kadm.NewClient(c.Client()).ElectLeaders(c.TB.Context(), kadm.ElectPreferredReplica, nil)
	if err != nil {
		c.TB.Fatal(err)
	}
	for _, p := range res["t"] {
		if p.Err == nil {
			elected = append(elected, p.Partition)
			continue
		}
		refused = append(refused, p.Partition)
		c.TB.Logf("partition %d: %v: %s", p.Partition, p.Err, p.ErrMessage)
	}
	c.TB.Logf("elected %d leaders in %v", len(elected), time.Since(began))
	return elected, refused
}

func without(all, some []int32) []int32 {
	return slices.DeleteFunc(all, func(p int32) bool { return slices.Contains(some, p) })
}

// awaitLed waits for an answer of Metadata. The node that answered ElectLeaders knows the new leaders. The others learn
// of them at the same time or a moment later.
func awaitLed(c *harness.Cluster, what string, ok func(led map[int32][]int32) bool) {
	c.TB.Helper()
	c.Eventually(30*time.Second, what, func() error {
		led, err := ledBy(c)
		if err == nil && !ok(led) {
			err = fmt.Errorf("partitions by leader: %v", led)
		}
		return err
	})
}

func awaitInSync(c *harness.Cluster, node int) {
	c.TB.Helper()
	c.Eventually(30*time.Second, fmt.Sprintf("node %d is in sync", node), func() error {
		if isr, err := inSync(c, node); err != nil || len(isr) != 3 {
			return fmt.Errorf("%v in sync (%w)", isr, err)
		}
		return c.Ready(node)
	})
}

// TestInSyncMeansCaughtUp: from the moment that a node is back, no node counts its replica as in sync before it has
// received its snapshot. So a script that restarts the next node when no partition is under-replicated is safe.
func TestInSyncMeansCaughtUp(t *testing.T) {
	c := harness.Start(t, harness.Options{
		Threshold: 100, Set: []string{"snapshot.keep_entries=10", "snapshot.max_bytes_per_second=4MiB"},
	})
	c.CreateTopic("t", 1)
	var isr []int32
	c.Eventually(20*time.Second, "node 1 knows a leader", func() (err error) { isr, err = inSync(c, 1); return err })
	if len(isr) != 3 {
		t.Errorf("a new topic has %v in sync", isr)
	}
	c.Kill(3)
	write(t, c, 24<<20)
	c.Eventually(5*time.Second, "two are in sync", func() error {
		if isr, err := inSync(c, 1); err != nil || len(isr) != 2 {
			return fmt.Errorf("%v in sync (%w)", isr, err)
		}
		return nil
	})
	c.Restart(3)
	began := time.Now()
	short := map[int]int{} // answers with fewer than three, by node
	for full := 0; full < 3; time.Sleep(10 * time.Millisecond) {
		full = 0
		for node := 1; node <= 3; node++ {
			isr, err := inSync(c, node)
			if err == nil && len(isr) == 3 {
				full++
				if lag := lagOf(t, c, 3); lag > 10 {
					t.Fatalf("%v after its restart, node %d counts node 3 as in sync, which lacks %d entries",
						time.Since(began), node, lag)
				}
			} else if err == nil {
				short[node]++
			}
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("node 3 is not in sync after a minute; %d entries are missing", lagOf(t, c, 3))
		}
	}
	t.Logf("in sync after %v; answers before that by node: %v", time.Since(began), short)
	if took := time.Since(began); took < 3*time.Second || short[1] == 0 || short[2] == 0 {
		t.Errorf("the snapshot of 24 MiB should take six seconds, and each node answer in the meantime")
	}
}

// inSync returns the replicas in sync of t-0 as a node knows them.
func inSync(c *harness.Cluster, node int) ([]int32, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.Node(node).Kafka))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(c.TB.Context(), time.Second)
	defer cancel()
	m, err := kadm.NewClient(cl).Metadata(ctx, "t")
	if err != nil {
		return nil, err
	}
	p, ok := m.Topics["t"].Partitions[0]
	if !ok {
		return nil, fmt.Errorf("no partition: %w", m.Topics["t"].Err)
	}
	return p.ISR, p.Err
}

// write appends records of this size in total to topic t.
func write(t *testing.T, c *harness.Cluster, size int) {
	t.Helper()
	cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range size / (64 << 10) {
		if err := cl.ProduceSync(t.Context(),
			&kgo.Record{Topic: "t", Value: bytes.Repeat([]byte("x"), 64<<10)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// lagOf returns the entries that a node's replica of t-0 lacks, as its leader sees it.
func lagOf(t *testing.T, c *harness.Cluster, node int32) uint64 {
	t.Helper()
	_, leader, err := c.Leader("t-0")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range leader.Followers {
		if f.Node == node {
			return f.LagEntries
		}
	}
	return 0
}

// TestReadyWhenCaughtUp: Kubernetes restarts the next node when /readyz?replicas=caught-up answers 200. A node that
// returns and still receives its records is not ready in that sense. The replicas of other nodes do not matter.
func TestReadyWhenCaughtUp(t *testing.T) {
	c := harness.Start(t, harness.Options{
		Threshold: 50, Set: []string{"snapshot.keep_entries=10", "snapshot.max_bytes_per_second=4MiB"},
	})
	ready := func(node int) error {
		_, err := c.GetText(node, "/readyz?replicas=caught-up")
		return err
	}
	for node := 1; node <= 3; node++ {
		c.Eventually(10*time.Second, fmt.Sprintf("node %d of a new cluster is ready", node),
			func() error { return ready(node) })
	}
	c.CreateTopic("t", 1)
	c.Kill(3)
	write(t, c, 12<<20)
	c.Restart(3)
	c.Eventually(10*time.Second, "node 3 serves", func() error { return c.Ready(3) })
	reasons := map[string]int{}
	c.Eventually(30*time.Second, "node 3 has caught up", func() error {
		err := ready(3)
		if err != nil {
			reasons[err.Error()]++
		}
		return err
	})
	t.Logf("%v", reasons)
	if lag := lagOf(t, c, 3); lag > 10 || !strings.Contains(fmt.Sprint(reasons), "t-0") {
		t.Errorf("node 3 lacks %d entries; before that it said %v", lag, reasons)
	}
	c.Kill(2)
	c.Kill(3)
	c.Restart(3)
	c.Eventually(20*time.Second, "node 3 is ready without node 2", func() error { return ready(3) })
}
