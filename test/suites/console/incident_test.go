//go:build long

package console

import (
	"errors"
	"fmt"
	"os"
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

const (
	headline   = "main > .verdict h1"
	firstCause = "main > .verdict + section .problems > li:first-child"
)

// checkDeadNode checks the overview after the death of node 3.
func (p *page) checkDeadNode(killed time.Time) {
	p.tb.Helper()
	p.textOf(headline, "Node 3", "since", "not affected")
	p.await(`await fetch('../v1/overview').then(r => r.json()).then(o => Math.abs(Date.parse(o.incident.since.time) - ` +
		fmt.Sprint(killed.UnixMilli()) + `) < 5000)`)
	p.textOf(firstCause+":has(> .badge.warning) > div > p", "Node 3")
	p.textOf(firstCause+" ol > li", "node 3")
	p.textOf(firstCause+" .related", "4 partitions and", "internal")
	p.awaitRows("Nodes", `^Node 3 unreachable since .* Node 1 up \d+ 4 \+ \d+ internal`)
	p.incidentLooks("dead-node")

	p.size(390, 844)
	p.textOf(".well-nodes", "1, 2")
	p.await(`[...document.querySelectorAll('table[aria-label=Nodes] tbody tr')].filter(r => r.offsetHeight).length === 1`)
	p.await(`document.querySelector('table[aria-label=Nodes] tr.bad').getBoundingClientRect().bottom < innerHeight`)
	p.size(1280, 900)
}

// checkLostMajority checks that the error leads, and that its causes are in the same banner.
func (p *page) checkLostMajority() {
	p.tb.Helper()
	p.textOf(headline, "Nodes 2 and 3", "since", "are affected")
	p.textOf(firstCause+":has(> .badge.bad) > div > p", "4 partitions and", "majority")
	p.textOf(firstCause + " > div > .advice li:nth-child(3)")
	p.textOf(firstCause+" .related", "Node 2", "Node 3")
	p.await(`document.querySelectorAll('.problems .badge:is(.bad, .warning)').length === 1`)
	p.incidentLooks("lost-majority")
}

// checkRunbook follows the link of the first cause to its heading, and returns to the console.
func (p *page) checkRunbook(anchor string) {
	p.tb.Helper()
	p.textOf(firstCause + " .runbook a")
	p.visit(p.value(`document.querySelector('.runbook a').href`))
	p.await(`document.querySelector('h2:target')?.id === '` + anchor + `' && ` +
		`getComputedStyle(document.body).maxWidth !== 'none'`)
	for _, width := range []int{390, 1280} {
		p.size(width, 900)
		p.await(`document.documentElement.scrollWidth <= innerWidth`)
		if dir := os.Getenv("CHRONIK_TEST_PICTURES"); dir != "" {
			p.run(`document.querySelector(':target').scrollIntoView()`)
			p.screenshot(fmt.Sprintf("%s/runbook-%d.png", dir, width), false)
		}
	}
	p.visit(p.value(`document.querySelector('.manual > nav a').href`))
	p.textOf(headline)
}

// incidentLooks checks the page on a phone and on a notebook, in both colors.
func (p *page) incidentLooks(name string) {
	p.tb.Helper()
	for _, colors := range []string{"dark", "light"} {
		p.colors(colors)
		p.size(390, 844)
		p.checkPage(name, "phone-"+colors)
		p.size(1280, 900)
		p.checkPage(name, "notebook-"+colors)
	}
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

	killed := time.Now()
	c.Kill(3)
	awaitSameImpact(c, p, adminapi.AffectedNo)
	if err := write(); err != nil {
		t.Errorf("a client is affected: %v", err)
	}
	p.checkDeadNode(killed)
	p.goTo("transfers")
	p.waitFor("Rebalance")
	p.awaitRows("Nodes", "^Node 3 unreachable .*unknown unknown")
	p.goTo("topics")
	p.awaitRows("Topics", "^empty 1 under-replicated .* orders 3 under-replicated")
	p.goTo("groups")
	// After a minute without members, the group has a mark.
	p.awaitRows("Consumer groups", "billing (stopped for [0-9 mins]+)?Empty 5 .* 0 orders lag 4 empty lag 1 ")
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
	p.checkLostMajority()
	p.goTo("topics/orders")
	p.textOf("main p.failure", "0, 1, 2")
	p.await("document.querySelectorAll('main .failure').length === 1")
	p.picture("unreadable")
	p.goTo("")
	p.checkRunbook("a-majority-of-the-nodes-is-down")
	noProblems(t, b)
	p.goTo("groups")
	p.textOf(onPage("groups")+"> p.failure", "Coordinators")
	p.await("!document.querySelector('.empty')")

	// The only node that has seen the others fail forgets when that was.
	c.Kill(1)
	c.Restart(1)
	p.goTo("")
	p.textOf(headline, "or earlier")
}
