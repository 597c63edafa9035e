//go:build long

package nodes

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

// TestGrowAndShrink adds two nodes to three, gives them their share, and removes two of the first three.
func TestGrowAndShrink(t *testing.T) {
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
	run(t, c, "cluster", "decommission", "1")
	run(t, c, "cluster", "decommission", "2") // this drains it, too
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

// TestRollingRestart restarts each node once the cluster is healthy, by the steps of docs/operate/maintenance.md.
func TestRollingRestart(t *testing.T) {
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

// TestDrain drains one of four nodes. Its leaderships go first, and the partitions hardly notice.
func TestDrain(t *testing.T) {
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

// TestKillsDuringADrain kills the nodes that take part in a drain, one after the other: the one that leads the
// metadata and carries out the moves, the one that is drained, and one that receives replicas. The drain goes on
// without another command.
func TestKillsDuringADrain(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 4})
	partitions := size(400, 60)
	l := startLoad(t, c, partitions, 10*partitions)
	even(t, c, time.Minute, 1, 2, 3, 4)
	l.look()
	drained := make(chan error, 1)
	go func() {
		_, err := c.CLI("cluster", "drain", "4")
		drained <- err
	}()
	left := 3 * partitions / 4
	for _, who := range []string{"the node that leads the metadata", "the drained node", "another node"} {
		c.Eventually(time.Minute, "replicas leave the node", func() error {
			if n := replicasOf(t, c, 4); n >= left {
				return fmt.Errorf("it has %d", n)
			}
			return nil
		})
		id := 1 + rand.IntN(3)
		switch who {
		case "the node that leads the metadata":
			c.Eventually(20*time.Second, "a metadata leader", func() (err error) {
				id, _, err = c.Leader("__meta")
				return err
			})
		case "the drained node":
			id = 4
		}
		left = replicasOf(t, c, 4)
		c.Kill(id)
		t.Logf("killed %s, node %d; %d replicas are still to move", who, id, left)
		<-time.After(time.Second)
		c.Restart(id)
		c.Eventually(time.Minute, "the node is back", func() error { return c.Ready(id) })
		if left == 0 {
			t.Log("nothing was left to move")
			break
		}
	}
	select {
	case err := <-drained:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(3 * time.Minute):
		t.Fatal("the drain does not end")
	}
	if n := replicasOf(t, c, 4); n > 0 {
		t.Errorf("the drained node has %d replicas", n)
	}
	adm := kadm.NewClient(c.Client())
	c.Eventually(time.Minute, "the nodes have exactly the replicas of the metadata", func() error {
		return errors.Join(still(c), exact(t, c))
	})
	if moving := reassigned(t, adm, partitions); len(moving) > 0 {
		t.Errorf("%v still move", moving)
	}
	t.Logf("during the drain and the kills: %v", l.look())
	l.finish()
}

// replicasOf returns how many replicas of partitions the metadata gives a node.
func replicasOf(t *testing.T, c *harness.Cluster, node int32) int {
	t.Helper()
	replicas, _ := held(view(t, c))
	return replicas[node]
}

// full selects the sizes of 'make stress WHAT=balance'.
var full = os.Getenv("CHRONIK_FULL") != ""

// size returns the number for 'make stress WHAT=balance', or the one for 'make verify'.
func size(whole, short int) int {
	if full {
		return whole
	}
	return short
}

// run runs an operator's command and logs its output.
func run(t *testing.T, c *harness.Cluster, args ...string) string {
	t.Helper()
	began := time.Now()
	out, err := c.CLI(args...)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("chronik %v: %v\n%s", args, time.Since(began).Round(time.Millisecond), out[max(0, len(out)-2000):])
	return out
}

// view returns the metadata of the first node that answers.
func view(t *testing.T, c *harness.Cluster) *api.Cluster {
	t.Helper()
	var v api.Cluster
	c.Eventually(20*time.Second, "a node knows the metadata", func() (err error) {
		for _, n := range c.Nodes() {
			v = api.Cluster{}
			if err = c.Get(n.ID, "/v1/cluster", &v); err == nil && v.Topic(topic) != nil {
				return nil
			}
		}
		return fmt.Errorf("no node has the topic: %w", err)
	})
	return &v
}

// held returns how many replicas and how many leaderships of partitions each registered node has.
func held(v *api.Cluster) (replicas, leaders map[int32]int) {
	replicas, leaders = map[int32]int{}, map[int32]int{}
	for _, n := range v.Nodes {
		replicas[n.ID], leaders[n.ID] = 0, 0
	}
	for _, t := range v.Topics {
		for _, p := range t.Partitions {
			leaders[p.Leader]++
			for _, r := range p.Replicas {
				replicas[r.Node]++
			}
		}
	}
	return replicas, leaders
}

// within10 returns an error if a number differs from the mean by more than 10 %, or by more than one if that is more.
func within10(what string, numbers map[int32]int) error {
	sum := 0
	for _, n := range numbers {
		sum += n
	}
	mean := float64(sum) / float64(len(numbers))
	for id, n := range numbers {
		if off := math.Abs(float64(n) - mean); off > max(mean/10, 1) {
			return fmt.Errorf("node %d has %d %s, the mean is %.1f: %v", id, n, what, mean, numbers)
		}
	}
	return nil
}

// even waits until replicas and leaderships are even among these nodes, and nothing moves. It returns how long that
// took.
func even(t *testing.T, c *harness.Cluster, limit time.Duration, nodes ...int32) time.Duration {
	t.Helper()
	var replicas, leaders map[int32]int
	took := c.Eventually(limit, "replicas and leaderships are even", func() error {
		v := view(t, c)
		replicas, leaders = held(v)
		if ids := slices.Sorted(maps.Keys(replicas)); !slices.Equal(ids, nodes) {
			return fmt.Errorf("nodes %v, want %v", ids, nodes)
		}
		for _, p := range v.Topic(topic).Partitions {
			if p.Move != nil {
				return fmt.Errorf("%s moves to %v", p.RaftGroup, p.Move.Nodes)
			}
		}
		if err := within10("replicas", replicas); err != nil {
			return err
		}
		return within10("leaderships", leaders)
	})
	t.Logf("even after %v: replicas %v, leaderships %v", took.Round(time.Millisecond), replicas, leaders)
	return took
}
