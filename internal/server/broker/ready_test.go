//go:build integration

package broker

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/test/lib/harness/inproc"
)

// TestReadyBesidePartitionsWithoutMajority: Kubernetes leads clients only to nodes that are ready. So a topic with two
// replicas must not make the other nodes unready when one node is away.
func TestReadyBesidePartitionsWithoutMajority(t *testing.T) {
	inproc.Run(t, startNode, func(env *inproc.Env) {
		c := env.Cluster("node", 3, nil)
		ready := func(ids ...int) (err error) {
			for _, id := range ids {
				err = errors.Join(err, c.Get(id, "/readyz", nil), c.Get(id, "/readyz?replicas=caught-up", nil))
			}
			return err
		}
		(&trio{c, env.T, env}).holdAt(feature.V09) // so there are no witnesses
		testkit.Must(kadm.NewClient(c.Client()).CreateTopic(env.T.Context(), 6, 2, nil, "logs"))
		time.Sleep(10 * time.Second)
		c.Crash(3)
		time.Sleep(30 * time.Second)
		testkit.NoErr(env.T, ready(1, 2))
		warnings := fmt.Sprint(c.Node(1).Process.(*Broker).Source().Warnings())
		if !strings.Contains(warnings, "without a majority: logs-") {
			env.T.Errorf("the warnings are %s", warnings)
		}

		c.Crash(2)
		time.Sleep(30 * time.Second)
		if ready(1) == nil {
			env.T.Error("a node is ready although the metadata has no majority")
		}
		c.Start(2)
		env.Eventually(time.Minute, "both nodes are ready again", func() error { return ready(1, 2) })
	})
}

// TestReadyDuringElections: a load balancer must not drop all nodes because the leaderships of one move.
func TestReadyDuringElections(t *testing.T) {
	inproc.Run(t, startNode, func(env *inproc.Env) {
		c := env.Cluster("node", 3, nil)
		testkit.Must(kadm.NewClient(c.Client()).CreateTopic(env.T.Context(), 12, 3, nil, "logs"))
		time.Sleep(10 * time.Second)
		c.AwaitReady()

		// In virtual time a planned handover takes no time at all, and so the node becomes silent.
		for _, other := range []int{2, 3} {
			env.Net.Hang(c.Host(1), c.RaftAddr(other))
			env.Net.Hang(c.Host(other), c.RaftAddr(1))
		}
		ready := func(id int) error { return c.Node(id).Process.(*Broker).Source().Ready() }
		for range 1000 {
			time.Sleep(20 * time.Millisecond)
			testkit.NoErr(env.T, errors.Join(ready(2), ready(3)))
		}
		if ready(1) == nil {
			env.T.Error("a node that reaches no other one is ready")
		}
	})
}
