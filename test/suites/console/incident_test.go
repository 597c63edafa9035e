//go:build long

package console

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/client/adminapi"
	"chronik/test/lib/harness"
)

// awaitImpact waits until the overview begins with this answer to whether clients are affected.
func (p *page) awaitImpact(affected string) {
	p.tb.Helper()
	p.textOf("main > section:first-of-type[data-affected=" + affected + "] h1")
}

// awaitSameImpact waits for one answer from the console, the admin API and both commands.
func awaitSameImpact(c *harness.Cluster, p *page, affected string) {
	p.tb.Helper()
	p.goTo("")
	p.awaitImpact(affected)
	c.Eventually(time.Minute, "the impact is "+affected, func() error {
		var all [3]adminapi.Verdict
		c.CLIJSON(&all[0], "health", "--admin", c.Node(1).Admin)
		c.CLIJSON(&all[1], "status", "--admin", c.Node(1).Admin)
		err := c.Get(1, "/v1/health", &all[2])
		for _, v := range all {
			if v.Healthy || v.Clients.Affected != affected {
				return errors.Join(err, fmt.Errorf("%+v", v))
			}
		}
		return err
	})
}

// TestIncident kills one node, which affects only a topic that needs all its replicas. Then it kills the majority.
func TestIncident(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	c.Must("group", "reset", "billing", "--topic", "orders", "--to", "earliest", "--create")
	c.Must("group", "reset", "billing", "--topic", "empty", "--to", "earliest")
	p := b.open("http://" + c.Node(1).Admin + "/")
	p.awaitVerdict("good")
	write := func() error {
		cl := c.Client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
		defer cl.Close()
		return cl.ProduceSync(t.Context(), &kgo.Record{Topic: "empty"}).FirstErr()
	}

	c.Kill(3)
	awaitSameImpact(c, p, adminapi.AffectedNo)
	if err := write(); err != nil {
		t.Errorf("a client is affected: %v", err)
	}
	const effects = ".verdict + section:has(table[aria-label=Nodes]) + section .problems > li:has(.effects .badge.%s)"
	p.textOf(fmt.Sprintf(effects, "warning"), "Node 3")
	p.inAllLooks("dead-node")
	p.goTo("transfers")
	p.waitFor("Rebalance")
	p.awaitRows("Nodes", "Node 3 unreachable .*unknown unknown")
	p.goTo("topics")
	p.awaitRows("Topics", "^empty 1 under-replicated .* orders 3 under-replicated")
	p.goTo("groups")
	p.awaitRows("Consumer groups", "billing Empty 5 .* 0 orders lag 4 empty lag 1 ")
	p.goTo("groups/billing")
	p.awaitRows("Topics", "^empty 1 0 1 .* orders 3 0 4 ")

	c.Must("topic", "alter", "empty", "--config", "min.insync.replicas=3")
	awaitSameImpact(c, p, adminapi.AffectedYes)
	if err := write(); !errors.Is(err, kerr.NotEnoughReplicas) {
		t.Errorf("a write below min.insync.replicas: %v", err)
	}
	p.goTo("topics")
	p.awaitRows("Topics", "^empty clients affected .* orders 3 under-replicated")

	c.Kill(2)
	p.awaitRows("Topics", "orders clients affected 3 partitions offline .*unknown unknown")
	awaitSameImpact(c, p, adminapi.AffectedYes)
	p.textOf(fmt.Sprintf(effects, "bad")+":is(.continued + li)", "__meta")
	p.inAllLooks("lost-majority")
	noProblems(t, b)
	p.goTo("groups")
	p.textOf(onPage("groups")+"> p.failure", "Coordinators")
	p.await("!document.querySelector('.empty')")
}
