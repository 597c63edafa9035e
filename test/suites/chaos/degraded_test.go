//go:build long

package chaos

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/hosts"
)

// smallRaftlog suits the small disks of tests.
var smallRaftlog = []string{"raftlog.file_bytes=2MiB", "raftlog.max_bytes=32MiB"}

// TestDegradedHosts gives one host after the other a fault. Without CHRONIK_ROUNDS it takes one that stalls a node,
// because the cure of those does not depend on the machine's speed.
func TestDegradedHosts(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Threshold: 300, Hosts: true, Set: smallRaftlog})
	e := &env{t: t, c: c, rng: seed(t)}
	faults := slices.Clone(hosts.Faults)
	if os.Getenv("CHRONIK_ROUNDS") == "" {
		faults = slices.DeleteFunc(faults, func(f hosts.Fault) bool { return f.Effect != hosts.Stalled })
	}
	all := e.chosen(degradedNemeses(faults))
	e.l = startLoad(t, c, loadOptions{size: 2000, rate: 50 * time.Millisecond})
	e.healed("whole at the beginning")
	var d deck
	for i := range rounds(t, 1) {
		n := d.next(e, all)
		what := n.run(e)
		t.Logf("round %d: %s: %s: whole after %v", i, n.name, what, e.healed(n.name))
	}
	e.l.finish()
	e.quiet()
}

// chosen returns the nemeses whose name contains CHRONIK_TEST_NEMESIS. It skips the test if there is none.
func (e *env) chosen(all []nemesis) []nemesis {
	only := os.Getenv("CHRONIK_TEST_NEMESIS")
	all = slices.DeleteFunc(all, func(n nemesis) bool { return !strings.Contains(n.name, only) })
	if len(all) == 0 {
		e.t.Skipf("no nemesis here has %q in its name", only)
	}
	return all
}

func degradedNemeses(faults []hosts.Fault) (all []nemesis) {
	for _, f := range faults {
		all = append(all, nemesis{"degraded host, " + f.Name, func(e *env) string { return e.degrade(f) }})
	}
	return all
}

// degrade gives a leader's host a fault, and ends it only when clients have made progress.
func (e *env) degrade(f hosts.Fault) string {
	e.allowed = append(e.allowed, noMajority) // as the degraded node sees it
	if f.Effect == hosts.Unreachable {
		stop, err := harness.StartProbe(e.t.Context(), e.c.Exe, e.c.Bootstrap())
		testkit.NoErr(e.t, err)
		defer stop()
	}
	group := e.l.name(e.rng.IntN(e.l.o.partitions))
	if e.rng.IntN(2) == 0 && f.Effect != hosts.Unreachable { // that needs a node with clients
		group = "__meta"
	}
	id := e.leaderOf(group)
	if f.Effect == hosts.Unreachable {
		<-time.After(6 * time.Second) // it may lead only since now, and a client counts when it has stayed for 5 s
	}
	e.t.Logf("node %d, which leads %s: %s", id, group, f.Text)
	began := time.Now()
	testkit.NoErr(e.t, e.c.Hosts.Begin(f, id))
	var leads error
	moved := e.c.Eventually(20*time.Second, "the others lead everything", func() error {
		leads = e.ledWithout(id)
		if f.Effect == hosts.Slow && time.Since(began) > 15*time.Second {
			return nil // on a busy machine, the others may be as slow
		}
		return leads
	})
	e.progress()
	what := fmt.Sprintf("node %d led nothing after %v", id, moved)
	if leads != nil {
		what = fmt.Sprintf("after %v, %v", moved, leads)
	}
	what += fmt.Sprint(", and clients went on within ", time.Since(began))
	testkit.NoErr(e.t, e.c.Hosts.Heal())
	e.healed("the degraded node catches up")
	e.kill(id) // a new process may lead at once
	e.c.Restart(id)
	return what
}

// ledWithout returns nil if the other nodes lead the metadata, the coordinators and the partitions of the load.
func (e *env) ledWithout(id int) error {
	led := map[string]bool{}
	for _, other := range []int{1 + id%3, 1 + (id+1)%3} {
		var rs api.Replicas
		if err := e.c.Get(other, "/v1/replicas", &rs); err != nil {
			return err
		}
		for _, r := range rs.Replicas {
			led[r.RaftGroup] = led[r.RaftGroup] || r.Role == "leader"
		}
	}
	for group, is := range led {
		if !is && (strings.HasPrefix(group, "__") || strings.HasPrefix(group, e.l.o.topic+"-")) {
			return fmt.Errorf("no other node than %d leads %s", id, group)
		}
	}
	return nil
}

// progress waits until each partition has acknowledged a new record, and the reader has got it.
func (e *env) progress() {
	e.t.Helper()
	e.l.died(time.Now())
	e.c.Eventually(20*time.Second, "producers go on during the fault", func() error {
		_, err := e.l.servedAfter()
		return err
	})
	acked, _ := e.l.positions()
	// The reader has the default timeouts of 10 s, and may lose several of them at a silent node.
	e.c.Eventually(time.Minute, "the reader goes on during the fault", func() (err error) {
		_, read := e.l.positions()
		for p := range read {
			if read[p] < acked[p] {
				err = errors.Join(err, fmt.Errorf("it has %d of %d records of %s", read[p], acked[p], e.l.name(p)))
			}
		}
		return err
	})
}
