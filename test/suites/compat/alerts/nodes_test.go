//go:build long

package alerts

import (
	"context"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// growingOutage isolates a node and kills it. Then the cluster loses a second node, both their disks, and all nodes.
func growingOutage(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{Faults: true, Set: []string{harness.NewStore(t).Setting()}})
	p := watch(t, c.Nodes())
	ordinaryClients(t, c, p)

	c.Must("dev", "cut-off", "2", "--data-dir", c.Dir)
	p.awaitFired("NodeDown/2")
	p.wantSteady(func() {
		outlast(15 * time.Minute)
		c.Kill(2)
		outlast(time.Minute)
	})
	p.wantFired("NodeDown/2")

	c.Kill(3)
	p.awaitOnly("NodeDown/2", "NodeDown/3", "NoMajority")

	// Nodes with empty disks know no partitions, so they miss no majority.
	for _, id := range []int{2, 3} {
		c.Wipe(id)
		c.Restart(id)
	}
	outlast(time.Minute)
	if firing := p.firing(); !has(firing, "NoMajority") {
		t.Errorf("with two empty disks, only %v fire", firing)
	}

	for _, n := range c.Nodes() {
		c.Kill(n.ID)
	}
	return p
}

// starve lets a node run only for a quarter of the time, like a CPU limit.
func starve(t *testing.T, n harness.Node) (stop func()) {
	return repeat(t, 100*time.Millisecond, func(context.Context) {
		_ = syscall.Kill(n.PID, syscall.SIGSTOP)
		time.Sleep(300 * time.Millisecond)
		_ = syscall.Kill(n.PID, syscall.SIGCONT)
	})
}

// starvedNode also has an operator who forgets a scrape target, a maintenance and an upgrade.
func starvedNode(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{})
	p := watch(t, c.Nodes()[1:])
	c.Must("cluster", "upgrade", "hold")
	c.Must("cluster", "maintenance", "2")

	stop := starve(t, c.Node(3))
	p.awaitFired("NodeDemoted")
	stop()

	c.Set(3, "cluster.demote_sick_nodes=false")
	restart(c, 3)
	starve(t, c.Node(3))
	return p
}

// brokenLink cuts the link between two nodes. Later, a transaction and a group lose the only replica of a partition.
func brokenLink(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{Proxied: true})
	p := watch(t, c.Nodes())
	c.CreateTopic("orders", 6)

	c.Proxy.Set(1, 2, harness.Fault{Hole: true})
	c.Proxy.Set(2, 1, harness.Fault{Hole: true})
	p.awaitFired("PeerUnreachable/1", "PeerUnreachable/2", "UnderReplicated", "NoLeader")
	if fired := p.fired(); has(fired, "NodeDown") || has(fired, "NoMajority") {
		t.Errorf("%v have fired for one broken link", fired)
	}
	c.Proxy.Heal()
	c.Must("health", "--wait", "2m")

	c.Must("topic", "create", "single", "--replication-factor", "1")
	cl := c.Client(kgo.TransactionalID("payments"), kgo.TransactionTimeout(10*time.Second))
	testkit.NoErr(t, cl.BeginTransaction())
	testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "single"}).FirstErr())
	leader, _, err := c.Leader("single-0")
	testkit.NoErr(t, err)
	c.Kill(leader)
	p.awaitFired("NoMajority")
	commit(t, c.Client(), "billing", "single", 1, 0)
	return p
}

// stalledBackfill replaces a disk. During the backfill, its connections for large transfers break, and a node dies.
func stalledBackfill(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{Proxied: true, Set: []string{"snapshot.max_bytes_per_second=128KiB"}})
	p := watch(t, c.Nodes())
	c.CreateTopic("orders", 1)
	c.ProduceEach(c.Client(), "orders", 60, 500_000)

	c.Kill(3)
	c.Wipe(3)
	c.Restart(3)
	p.eventually("all replicas vote, and one is incomplete", func() bool {
		return len(p.query("sum(chronik_raftgroup_only_incomplete) == sum(chronik_raftgroup_under_replicated) == 1")) > 0
	})

	broken := harness.Fault{Reset: 1, Classes: []harness.Class{harness.Bulk}}
	c.Proxy.Set(1, 3, broken)
	c.Proxy.Set(3, 1, broken)
	c.Kill(2)
	return p
}
