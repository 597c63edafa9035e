//go:build long

package alerts

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

func restart(c *harness.Cluster, id int) {
	c.Stop(id)
	c.Restart(id)
	c.Eventually(time.Minute, "the node is ready", func() error { return c.Ready(id) })
}

// rollingRestart restarts each node when it may stop. Prometheus sees each one down, and its series on another node.
func rollingRestart(c *harness.Cluster, p *prometheus) {
	for _, n := range c.Nodes() {
		c.Must("cluster", "may-stop", fmt.Sprint(n.ID), "--wait", "2m")
		c.Stop(n.ID)
		p.eventually("a scrape fails", func() bool { return len(p.query("up == 0")) > 0 })

		c.Restart(n.ID)
		c.Eventually(time.Minute, "the node is ready", func() error { return c.Ready(n.ID) })
		time.Sleep(short(time.Minute))
	}
}

func ordinaryRestart(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{Set: []string{harness.NewStore(t).Setting()}})
	p := watch(t, c.Nodes())
	ordinaryClients(t, c, p)

	rollingRestart(c, p)
	outlast(10 * time.Minute)

	awaitOrdinaryGroups(p)
	p.eventually("no alert is pending", func() bool { return len(p.query(`ALERTS{alertstate="pending"}`)) == 0 })
	p.wantFired()
	return p
}

// lagDuringRestart restarts the nodes while the alerts of lag fire, and after those of lost records have ended.
func lagDuringRestart(t *testing.T) *prometheus {
	c := harness.Start(t, harness.Options{})
	p := watch(t, c.Nodes())
	cl := c.Client()

	c.CreateTopic("emptied", 1)
	produce(c, "emptied", 10)
	commit(t, cl, "slow", "emptied", 1, 0)
	ends := kadm.Offsets{"emptied": {0: {Topic: "emptied", At: 10}}} // 'topic empty' would move the group
	testkit.NoErr(t, testkit.Must(kadm.NewClient(c.Client()).DeleteRecords(t.Context(), ends)).Error())
	createQueue(c, "rejected")
	work(t, c, "rejected", kgo.AckReject)

	c.CreateTopic("orders", 1)
	produce(c, "orders", 11_000)
	commit(t, cl, "stopped", "orders", 1, 0)
	commit(t, cl, "beyond", "orders", 1, 50_000)
	createQueue(c, "unserved")

	p.awaitFired("RecordsRemovedUnread/slow", "JobsGivenUp/rejected")
	p.awaitOnly("ConsumersLag/stopped", "ConsumersAreLate/stopped", "OffsetBeyondEnd/beyond",
		"ConsumersAreLate/unserved", "JobsAreOld/unserved")
	p.wantSteady(func() {
		rollingRestart(c, p)
		outlast(time.Minute)
	})
	return p
}

func mirrorDuringRestart(t *testing.T) *prometheus {
	source := harness.Start(t, harness.Options{Nodes: 1, Set: []string{"topic.auto_create=false"}})
	dying := harness.Start(t, harness.Options{Nodes: 1})
	c := harness.Start(t, harness.Options{})
	p := watch(t, c.Nodes())

	// Each topic has its own mirror, because one that is behind delays the others.
	sources := map[string]*harness.Cluster{"promoted": source, "kept": dying, "paused": source, "deleted": source}
	for name, source := range sources {
		source.CreateTopic(name, 1)
		produce(source, name, 10)
		c.Must("mirror", "create", name, "--from", source.Bootstrap()[0], "--topics", name, "--groups", name)
		c.Eventually(time.Minute, "the records are copied", func() error { return c.DigestsEqual(name, 0, 10) })
	}

	c.Must("mirror", "promote", "promoted", "--all", "--close-source=false")
	produce(source, "promoted", 1)

	c.Must("mirror", "promote", "kept", "--all", "--keep-source", "7d")
	dying.Kill(1)
	produce(c, "kept", 1)

	c.Must("mirror", "pause", "paused", "--all")
	produce(source, "paused", 10)
	commit(t, source.Client(), "paused", "paused", 1, 20)

	source.Must("topic", "delete", "deleted")

	p.awaitFired("MirrorLateWrites/promoted")
	p.awaitOnly("MirrorBehind/paused", "MirrorOffsetsStalled/paused", "MirrorStopped/deleted", "WayBackBehind/kept")
	p.wantSteady(func() {
		rollingRestart(c, p)
		outlast(time.Minute)
	})
	return p
}
