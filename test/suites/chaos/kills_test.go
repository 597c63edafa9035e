//go:build long

package chaos

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

// underLoad starts a cluster with a load of 3,000 records a second, of which 15 are large.
func underLoad(t *testing.T, threshold int) *env {
	t.Helper()
	e := &env{t: t, rng: seed(t), c: harness.Start(t, harness.Options{Threshold: threshold})}
	e.l = startLoad(t, e.c, loadOptions{size: 20, rate: 2 * time.Millisecond, largeEvery: 200})
	return e
}

// TestKillRounds kills random nodes at random moments under load, one at a time. 'make chaos WHAT=kill' does it 50
// times.
func TestKillRounds(t *testing.T) {
	t.Parallel()
	e := underLoad(t, 500)
	for i := range rounds(t, 5) {
		id := e.anyNode()
		if i%2 == 0 { // in the other rounds, the node may have just started
			e.placing(id)
		}
		e.between(0, 400*time.Millisecond)
		e.kill(id)
		e.between(0, 600*time.Millisecond)
		e.c.Restart(id)
		began := time.Now()
		e.c.Eventually(20*time.Second, fmt.Sprintf("round %d: node %d is back and every partition accepts", i, id),
			func() error { return errors.Join(e.c.Ready(id), e.l.acceptedSince(began)) })
	}
	e.l.finish()
	e.quiet()
}

// TestKillAll kills all nodes at once under load and measures until every partition accepts a record again. 'make chaos
// WHAT=kill' does it 20 times.
func TestKillAll(t *testing.T) {
	t.Parallel()
	e := underLoad(t, 1000)
	var took []time.Duration
	for i := range rounds(t, 3) {
		if i%2 == 0 { // in the other rounds, the nodes have just started
			e.placing(1, 2, 3)
		}
		e.between(0, 500*time.Millisecond)
		killAll(e)
		began := time.Now()
		took = append(took, e.c.Eventually(20*time.Second, "every partition accepts again",
			func() error { return e.l.acceptedSince(began) }))
	}
	slices.Sort(took)
	median, worst := took[len(took)/2], took[len(took)-1]
	t.Logf("every partition accepts again after: median %v, at worst %v (%v)", median, worst, took)
	harness.AtMost(t, "median time until every partition accepts", median, 3*time.Second)
	harness.AtMost(t, "worst time until every partition accepts", worst, 6*time.Second)
	e.l.finish()
	e.quiet()
}

// TestStopAll stops all nodes gracefully at the same time. No node hands its leaderships to another node that is
// stopping too.
func TestStopAll(t *testing.T) {
	t.Parallel()
	e := &env{t: t, c: harness.Start(t, harness.Options{})}
	const partitions = 24
	e.c.CreateTopic("orders", partitions)
	median := func() uint64 { // split votes raise single terms
		terms := make([]uint64, partitions)
		for p := range partitions {
			e.c.Eventually(10*time.Second, "a leader", func() error {
				_, r, err := e.c.Leader(fmt.Sprintf("orders-%d", p))
				terms[p] = r.Term
				return err
			})
		}
		slices.Sort(terms)
		return terms[partitions/2]
	}
	before := median()
	for id := 1; id <= 3; id++ {
		e.signal(id, syscall.SIGTERM)
	}
	for id := 1; id <= 3; id++ {
		e.gone(id)
	}
	for id := 1; id <= 3; id++ { // only now, because a node that returns early takes over the leaderships of the others
		e.c.Restart(id)
	}
	if after := median(); after > before+5 {
		t.Errorf("terms went from %d to %d", before, after)
	}
}

// TestFoundingUnderKills kills nodes at random moments of their very first start, many
// times. In the end there is one cluster, and it works.
func TestFoundingUnderKills(t *testing.T) {
	t.Parallel()
	e := &env{t: t, rng: seed(t)}
	e.c = harness.Start(t, harness.Options{})
	for i := range rounds(t, 1) {
		for id := 1; id <= 3; id++ {
			e.kill(id)
			e.c.Wipe(id)
		}
		kills := 4 + e.rng.IntN(6)
		for range kills {
			for id := 1; id <= 3; id++ {
				if !e.c.Node(id).Alive() {
					e.c.Restart(id)
				}
			}
			e.between(0, 120*time.Millisecond)
			for id := 1; id <= 3; id++ {
				if e.rng.IntN(2) == 0 {
					e.signal(id, syscall.SIGKILL)
					e.gone(id)
				}
			}
		}
		for id := 1; id <= 3; id++ {
			if !e.c.Node(id).Alive() {
				e.c.Restart(id)
			}
		}
		ids := map[string]bool{}
		took := e.c.Eventually(30*time.Second, "one whole cluster", func() error {
			clear(ids)
			for _, n := range e.c.Nodes() {
				var v api.Cluster
				if err := e.c.Get(n.ID, "/v1/cluster", &v); err != nil {
					return err
				}
				ids[v.ClusterID] = true
			}
			if len(ids) != 1 || ids[""] {
				return fmt.Errorf("clusters %v", ids)
			}
			return whole(e.c)
		})
		t.Logf("round %d: killed %d times, whole after %v: %v", i, kills, took, ids)
		topic := fmt.Sprintf("after-%d", i)
		l := startLoad(t, e.c, loadOptions{topic: topic, partitions: 2, size: 20, rate: time.Millisecond})
		l.finish()
	}
	e.quiet(noMajority)
}
