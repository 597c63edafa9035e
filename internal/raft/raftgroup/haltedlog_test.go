package raftgroup

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"time"

	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
)

// haltFollower makes a group of three, and halts one follower. A log of holdBytes counts as large there.
func (c *cluster) haltFollower(priority bool, holdBytes int64) (lead, hurt, third *node) {
	ms := members(3)
	for _, m := range ms {
		spec := specFor(m, ms)
		spec.Priority = priority
		must(c.t, c.nodes[m.Node].host.Create([]Spec{spec}))
		c.nodes[m.Node].release(testGroup)
	}
	c.fill("k", 0, 10)
	c.converge(10)
	lead = c.leader()
	hurt, third = c.nodes[lead.id%3+1], c.nodes[(lead.id+1)%3+1]
	hurt.replica().onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) { r.h.opt.Policy.HoldBytes = holdBytes })
	hurt.replica().failApply(syscall.EIO)
	c.eventually("it is halted", func() bool { return hurt.replica().Status().State == StateHalted })
	c.fill("k", 10, 20)
	return lead, hurt, third
}

// press asks the node's replica for room in the raftlog.
func (nd *node) press() { nd.host.onLogPressure([]raftlog.Holder{{Replica: nd.replica().ID()}}, false) }

// writeFor proposes entries for a time, and returns how many were refused as ErrBusy.
func (nd *node) writeFor(t *testing.T, d time.Duration) (refused int) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		err := nd.propose("k0=v", ProposeOptions{Deadline: time.Now().Add(time.Second)}).err
		if errors.Is(err, ErrBusy) {
			refused++
		} else {
			must(t, err)
		}
	}
	return refused
}

// If the others are a majority, a halted replica with a large log is quarantined, and no write is refused.
func TestRule36HaltedReplicaThatIsNotNeeded(t *testing.T) {
	for holdBytes, want := range map[int64]State{1 << 20: StateHalted, 100: StateQuarantined} {
		inCluster(t, 3, nil, func(c *cluster) {
			lead, hurt, _ := c.haltFollower(false, holdBytes)
			hurt.press()
			if n := lead.writeFor(t, 5*time.Second); n > 0 {
				t.Errorf("%d writes were refused", n)
			}
			if got := hurt.replica().Status().State; got != want {
				t.Errorf("with room for %d bytes it is %v, want %v", holdBytes, got, want)
			}
			hurt.ev.mu.Lock()
			defer hurt.ev.mu.Unlock()
			if hurt.ev.told != 1 {
				t.Errorf("%d calls of Quarantined", hurt.ev.told)
			}
		})
	}
}

// If the majority needs it, a halted replica with a large log stays. Writes wait until the lost voter is replaced.
func TestRule36HaltedReplicaThatIsNeeded(t *testing.T) {
	inCluster(t, 4, nil, func(c *cluster) {
		lead, hurt, third := c.haltFollower(false, 100)
		lost := third.replica().ID()
		time.Sleep(time.Second)
		third.kill(0) // it has the whole log, which must not count as a sign of life
		hurt.press()
		time.Sleep(4 * time.Second)
		if lead.writeFor(t, 4*time.Second) == 0 {
			t.Fatal("no write was refused")
		}
		last := lead.replica().Status().LastIndex
		lead.writeFor(t, 20*time.Second)
		if st := lead.replica().Status(); st.LastIndex != last || !st.Serving || !st.RefusesWrites {
			t.Fatalf("the log ended at %d, and now: %+v", last, st)
		}
		if n := strings.Count(c.logText.String(), "refusing writes"); n != 1 {
			t.Errorf("the leader has said it %d times", n)
		}

		fresh := Member{Replica: 99, Node: 4, DirectoryID: dirIDOf(4, 0)}
		must(t, c.nodes[4].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[4].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 5, ProposeOptions{}, w) })
		time.Sleep(5 * time.Second)
		if got := hurt.replica().Status().State; got != StateHalted {
			t.Fatalf("beside a learner it is %v", got)
		}
		c.change(func(l *Replica, w Waiter) { l.ReplaceVoter(fresh, lost, 6, ProposeOptions{}, w) })
		c.put("k20", "v")
		if n := lead.writeFor(t, 5*time.Second); n > 0 {
			t.Errorf("%d writes were refused after the replacement", n)
		}
		if got := hurt.replica().Status().State; got != StateQuarantined {
			t.Errorf("after the replacement it is %v", got)
		}
	})
}

// A restart heals the halted replica. Then writes go on, although the third voter is still away.
func TestRule36WritesGoOnAfterARestart(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		lead, hurt, third := c.haltFollower(false, 100)
		third.kill(0)
		hurt.press()
		if lead.writeFor(t, 4*time.Second) == 0 {
			t.Fatal("no write was refused")
		}
		c.boot(hurt.id, hurt.dirID, hurt.kill(0))
		c.put("k20", "v")
		if lead.replica().Status().RefusesWrites {
			t.Error("the status still says that writes are refused")
		}
	})
}

// No replica can be replaced without writes to the metadata, so its group refuses none.
func TestRule36MetadataTakesWrites(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		lead, hurt, third := c.haltFollower(true, 100)
		third.kill(0)
		hurt.press()
		if n := lead.writeFor(t, 10*time.Second); n > 0 {
			t.Errorf("%d writes were refused", n)
		}
		if lead.replica().Status().RefusesWrites {
			t.Error("the status says that writes are refused")
		}
	})
}

// When the raftlog's need is urgent, a log is full long before snapshot.hold_bytes.
func TestRule36UrgentNeed(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		lead, hurt, _ := c.haltFollower(false, 1<<30)
		for range 20 {
			c.put("large", strings.Repeat("v", haltedLogMax/16))
		}
		for _, want := range []State{StateHalted, StateQuarantined} {
			hurt.host.onLogPressure([]raftlog.Holder{{Replica: hurt.replica().ID()}}, want == StateQuarantined)
			lead.writeFor(t, 5*time.Second)
			if got := hurt.replica().Status().State; got != want {
				t.Errorf("it is %v, want %v", got, want)
			}
		}
	})
}
