package demotion

import (
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

// outage makes a node silent for the shortest time that must count, and waits until it is heard again.
func (c *cluster) outage(node ident.NodeID) {
	c.set(node, fault{dead: true})
	time.Sleep(2500 * time.Millisecond)
	c.set(node, fault{})
	time.Sleep(time.Second)
}

// expectFlapping checks that all nodes agree.
func (c *cluster) expectFlapping(want ident.NodeID) {
	c.t.Helper()
	for at, j := range c.judges {
		for node := range c.judges {
			if got := j.Flapping(node); got != (node == want) {
				c.t.Fatalf("at node %d, node %d is flapping: %t", at, node, got)
			}
		}
	}
}

// Rule U7.
func TestRepeatedOutagesDoubleTheWait(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		time.Sleep(time.Second)
		for range flappingFrom - 1 {
			c.outage(2)
			c.expectFlapping(0)
			time.Sleep(windowSeconds * time.Second)
		}
		for _, want := range []float64{30, 60, 120} {
			c.outage(2)
			time.Sleep(windowSeconds * time.Second) // many outages in one window are a slow network
			c.outage(2)                             // this one only restarts the wait
			c.expectFlapping(2)
			c.await("[2 flaps]", 0)
			if got := c.await("[]", want); got < want-2 {
				t.Errorf("it leads after %.0f s, want %.0f s", got, want)
			}
			time.Sleep(time.Second)
			c.expectFlapping(0)
		}
		c.expectDemotions(0)
	})
}

func TestWaitHasACapAndIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o outages
		fail := func() time.Duration {
			for o.staleRounds = 0; o.staleRounds < confirmOutage; {
				o.addStaleRound()
			}
			return o.left()
		}
		for range 20 {
			time.Sleep(fail() + forgetAfter - time.Second)
		}
		if got := fail(); got != longestWait {
			t.Errorf("the wait is %v", got)
		}
		time.Sleep(longestWait + forgetAfter)
		for i, want := range []time.Duration{0, 0, firstWait} {
			if got := fail(); got != want {
				t.Errorf("after a stable time, outage %d has the wait %v, want %v", i+1, got, want)
			}
		}
	})
}

func TestCrashesCountAndCleanRestartsDoNot(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		j := c.judges[2]
		down := 5 * time.Second
		restart := func(clean bool) {
			if clean {
				j.AnnounceStop()
			}
			c.set(2, fault{dead: true})
			time.Sleep(down)
			j.mu.Lock()
			j.started, j.stopping, j.own = j.started+1, false, &report{}
			j.mu.Unlock()
			c.set(2, fault{})
			time.Sleep(time.Second)
		}
		time.Sleep(time.Second)
		for _, down = range []time.Duration{down, 300 * time.Millisecond} { // a supervisor can be that fast
			for range 2 * flappingFrom {
				restart(true)
				c.expectFlapping(0)
			}
			for range flappingFrom {
				c.expectFlapping(0)
				restart(false)
			}
			c.expectFlapping(2)
			restart(true)
			c.expectFlapping(0)
		}
	})
}

func TestNoFlapping(t *testing.T) {
	for name, tc := range map[string]struct {
		faults []fault
		demote bool
	}{
		"one bad link":       {[]fault{{}, {deafTo: 3}, {deafTo: 2}}, true},
		"the network fails":  {[]fault{{dead: true}, {dead: true}, {dead: true}}, true},
		"the setting is off": {[]fault{{}, {dead: true}, {}}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, len(tc.faults), tc.demote, func(c *cluster) {
				for range 2 * flappingFrom {
					time.Sleep(time.Second)
					for i, f := range tc.faults {
						c.set(ident.NodeID(i+1), f)
					}
					time.Sleep(4 * time.Second)
					for node := range c.judges {
						c.set(node, fault{})
					}
				}
				time.Sleep(time.Second)
				c.expectFlapping(0)
			})
		})
	}
}

func TestPeerCannotExceedTheCap(t *testing.T) {
	r := testkit.Must(decodeReport([]byte(`{"flapping":{"2":{"outages":3,"left":9000000000000000000}}}`)))
	if got := agreedFlapping(map[ident.NodeID]*report{1: r}, 2); got.Left != longestWait {
		t.Errorf("%+v", got)
	}
}
