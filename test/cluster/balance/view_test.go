package balance

import (
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/test/harness"
)

// full selects the sizes of 'make balance'.
var full = os.Getenv("CHRONIK_FULL") != ""

// size returns the number for 'make balance', or the one for 'make long'.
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
