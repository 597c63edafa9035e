package chaos

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/test/harness"
)

// TestLongIdleGroups kills or freezes a node while every group is idle. The others lead
// each of its groups as soon as if the groups were active, every partition takes records, and all groups become idle
// again.
func TestLongIdleGroups(t *testing.T) {
	long(t)
	const topic, partitions = "idle", 48
	e := &env{t: t, rng: seed(t)}
	e.c = harness.Start(t, harness.Options{})
	e.c.CreateTopic(topic, partitions)
	records := int64(0)
	produce := func(without int) time.Duration {
		records++
		return e.freshClient(without, topic, partitions)
	}
	produce(0)
	for range rounds(t, 1) {
		for _, nemesis := range []struct {
			name       string
			begin, end syscall.Signal
			// the election timeout with its random part, after the time to notice the failure
			leadersAfter time.Duration
		}{
			{name: "killed", begin: syscall.SIGKILL, leadersAfter: 1500 * time.Millisecond},
			{name: "frozen", begin: syscall.SIGSTOP, end: syscall.SIGCONT, leadersAfter: 3500 * time.Millisecond},
		} {
			rested := e.c.Eventually(30*time.Second, "all rest", func() error { return resting(e.c) })
			// Choose a node that leads. Until the others notice its death, they name it to clients, and
			// a new client that asks it for a producer id waits for its own timeout.
			id, _, err := e.c.Leader(fmt.Sprintf("%s-%d", topic, e.rng.IntN(partitions)))
			if err != nil {
				t.Fatal(err)
			}
			e.signal(id, nemesis.begin)
			elected := e.c.Eventually(10*time.Second, "others lead every group",
				func() error { return ledByOthers(e.c, id) })
			fresh := produce(id)
			t.Logf("at rest after %v; node %d %s: all groups led by others after %v, each served %v later", rested, id,
				nemesis.name, elected, fresh)
			harness.AtMost(t, "time until others led every group", elected, nemesis.leadersAfter)
			harness.AtMost(t, "time until each partition accepted a record", fresh, 2*time.Second)
			if nemesis.end != 0 {
				e.signal(id, nemesis.end)
			} else {
				e.gone(id)
				e.c.Restart(id)
			}
			e.c.Eventually(30*time.Second, "whole", func() error { return whole(e.c) })
		}
	}
	e.c.Eventually(30*time.Second, "all rest at the end", func() error { return resting(e.c) })
	for p := range partitions {
		if err := e.c.DigestsEqual(topic, p, records); err != nil {
			t.Error(err)
		}
	}
}

// resting reports whether every group is idle, except the metadata group, which is never idle.
func resting(c *harness.Cluster) error {
	for _, n := range c.Nodes() {
		var rs api.Replicas
		if err := c.Get(n.ID, "/v1/replicas", &rs); err != nil {
			return err
		}
		for _, r := range rs.Replicas {
			if r.RaftGroup != metadata.MetaTopic && !r.Idle {
				return fmt.Errorf("node %d: %s is awake", n.ID, r.RaftGroup)
			}
		}
	}
	return nil
}
