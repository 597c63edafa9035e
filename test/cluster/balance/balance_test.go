package balance

import (
	"fmt"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/test/harness"
)

// TestLongGrowAndShrink adds two nodes to three, gives them their share, and removes two of the first three.
func TestLongGrowAndShrink(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Set: []string{"log.level=debug"}})
	partitions, perSecond := size(300, 30), 600
	if full {
		perSecond = half(t, c, partitions)
	}
	l := startLoad(t, c, partitions, perSecond)
	even(t, c, time.Minute, 1, 2, 3)
	before := l.rest()
	t.Logf("three nodes, %d records a second: %v", perSecond, before)

	c.Join()
	c.Join()
	run(t, c, "cluster", "rebalance")
	even(t, c, time.Minute, 1, 2, 3, 4, 5)
	grown := l.look()
	t.Logf("while it grew: %v", grown)
	explain(t, c, grown)

	run(t, c, "cluster", "drain", "1")
	run(t, c, "cluster", "remove-node", "1")
	run(t, c, "cluster", "remove-node", "2") // this drains it, too
	even(t, c, time.Minute, 3, 4, 5)
	shrunk := l.look()
	t.Logf("while it shrank: %v", shrunk)
	explain(t, c, shrunk)
	for id := 1; id <= 2; id++ {
		c.Eventually(20*time.Second, "a removed node ends", func() error {
			if c.Node(id).Alive() {
				return fmt.Errorf("node %d runs", id)
			}
			return nil
		})
	}
	after := l.rest()
	t.Logf("three nodes again: %v", after)
	l.finish()
	harness.AtMost(t, "a partition without a leader", max(grown.max(), shrunk.max()), 2*time.Second)
	// The load takes most of the machine, so its p99 differs from minute to minute, also at rest.
	harness.AtMost(t, "p99 during the changes", max(grown.p99, shrunk.p99), 2*max(before.p99, after.p99))
}

// TestLongRollingRestart restarts each node once the cluster is healthy, by the steps of docs/operating.md.
func TestLongRollingRestart(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{})
	l := startLoad(t, c, size(300, 30), size(1500, 600))
	even(t, c, time.Minute, 1, 2, 3)
	l.look()
	for id := 1; id <= 3; id++ {
		run(t, c, "health", "--wait", "2m")
		c.Stop(id)
		c.Restart(id)
	}
	run(t, c, "health", "--wait", "2m")
	took := even(t, c, 2*time.Minute, 1, 2, 3)
	f := l.look()
	t.Logf("during the restarts: %v", f)
	l.finish()
	harness.AtMost(t, "the longest pause", f.max(), 2*time.Second)
	harness.AtMost(t, "the leaderships are even", took, time.Minute)
}

// TestLongDrain drains one of four nodes. Its leaderships go first, and the partitions hardly notice.
func TestLongDrain(t *testing.T) {
	harness.Long(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 4})
	partitions := 4 * size(100, 20)
	c.CreateTopic(topic, partitions)
	even(t, c, time.Minute, 1, 2, 3, 4)
	var led []int
	for _, p := range view(t, c).Topic(topic).Partitions {
		if p.Leader == 4 {
			led = append(led, int(p.Partition))
		}
	}
	l := loadTopic(t, c, partitions, 10*len(led), led)
	<-time.After(time.Second)
	t.Logf("before: %v", l.look())
	drained := make(chan error, 1)
	began := time.Now()
	go func() {
		_, err := c.CLI("cluster", "drain", "4")
		drained <- err
	}()
	handed := c.Eventually(30*time.Second, "node 4 leads nothing", func() error { return leadsNothing(c, 4) })
	f := l.look()
	t.Logf("%d leaderships handed over after %v: %v", len(led), handed.Round(time.Millisecond), f)
	if err := <-drained; err != nil {
		t.Fatal(err)
	}
	t.Logf("drained after %v: %v", time.Since(began).Round(time.Millisecond), l.look())
	c.Eventually(20*time.Second, "node 4 has no replicas of the topic", func() error {
		if replicas, _ := held(view(t, c)); replicas[4] > 0 {
			return fmt.Errorf("it has %d", replicas[4])
		}
		return nil
	})
	l.finish()
	harness.AtMost(t, "the leaderships are handed over", handed, 5*time.Second)
	harness.AtMost(t, "95 % of the partitions without a leader", f.p95(), 500*time.Millisecond)
}

// leadsNothing returns an error while a node leads a partition of the topic.
func leadsNothing(c *harness.Cluster, id int) error {
	var rs api.Replicas
	if err := c.Get(id, "/v1/replicas", &rs); err != nil {
		return err
	}
	n := 0
	for _, r := range rs.Replicas {
		if r.Topic == topic && r.Role == "leader" {
			n++
		}
	}
	if n > 0 {
		return fmt.Errorf("it leads %d partitions", n)
	}
	return nil
}
