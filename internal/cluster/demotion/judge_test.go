package demotion

import (
	"io"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

const (
	slow  = 100 * time.Millisecond
	hangs = time.Hour
)

func TestDegradedNodeIsDemotedAndRecovers(t *testing.T) {
	for name, tc := range map[string]struct {
		fault   fault
		cause   string
		seconds float64
	}{
		"data disk hangs":    {fault{data: hangs}, api.DiskStalled, 3},
		"log disk hangs":     {fault{log: hangs}, api.DiskStalled, 3},
		"one write hangs":    {fault{logHangs: true}, api.DiskStalled, 3},
		"busy disk hangs":    {fault{data: hangs, writes: 1 << 30}, api.DiskStalled, 5},
		"hangs in a rejoin":  {fault{data: hangs, rejoins: true}, api.DiskStalled, 5},
		"slow data disk":     {fault{data: slow}, api.DiskSlow, 8},
		"slow log disk":      {fault{log: slow}, api.DiskSlow, 8},
		"large packets lost": {fault{largeLostFrom: []ident.NodeID{1, 3}}, api.NetworkStalled, 3.5},
		"packet loss":        {fault{loss: 0.5}, api.NetworkSlow, 15},
		"clients cut off":    {fault{unreachable: true}, api.ClientsCutOff, 1},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, true, func(c *cluster) {
				time.Sleep(3 * time.Second)
				c.set(2, tc.fault)
				c.await("[2 "+tc.cause+" demoted]", tc.seconds)
				time.Sleep(firstWait + time.Second)
				c.await("[2 "+tc.cause+" demoted]", 0)
				c.set(2, fault{})
				c.await("[2 recovers]", 13)
				c.await("[]", 30)
				c.expectDemotions(1)
			})
		})
	}
}

func TestOnlyARecoveredNodeEndsItsWait(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		c.set(2, fault{data: slow})
		c.await("[2 "+api.DiskSlow+" demoted]", 15)
		c.judges[2].EndWait()
		c.set(2, fault{})
		c.await("[2 recovers]", 13)
		c.expectDemotions(1)

		c.judges[2].EndWait()
		c.await("[]", 1)
	})
}

// Rules U2 and U3.
func TestNoDemotion(t *testing.T) {
	for name, tc := range map[string]struct {
		faults []fault
		want   string
	}{
		"all disks are slow": {
			[]fault{{data: slow}, {data: 3 * slow}, {data: slow}},
			"[1 disk_slow like_others 2 disk_slow like_others 3 disk_slow like_others]",
		},
		"two disks hang": {
			[]fault{{}, {data: hangs}, {data: hangs}}, "[2 disk_stalled like_others 3 disk_stalled like_others]",
		},
		"busy":               {[]fault{{}, {data: slow, writes: 1 << 30}, {}}, "[2 disk_slow busy]"},
		"rejoins":            {[]fault{{}, {data: 9 * slow, rejoins: true}, {}}, "[2 disk_slow busy]"},
		"sends for a rejoin": {[]fault{{}, {data: slow}, {rejoins: true}}, "[2 disk_slow busy]"},
		"a little slower":    {[]fault{{}, {data: slow / 10}, {}}, "[]"},
		"far away":           {[]fault{{}, {distance: slow}, {}}, "[]"},
		"one bad link":       {[]fault{{}, {largeLostFrom: []ident.NodeID{3}}, {}}, "[]"},
		"two nodes":          {[]fault{{}, {data: slow}}, "[2 disk_slow no_comparison]"},
		"single node":        {[]fault{{data: hangs}}, "[1 disk_stalled no_comparison]"},
		"another is dead":    {[]fault{{}, {data: slow}, {dead: true}}, "[2 disk_slow no_comparison]"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, len(tc.faults), true, func(c *cluster) {
				for i, f := range tc.faults {
					c.set(ident.NodeID(i+1), f)
				}
				time.Sleep(20 * time.Second)
				c.await(tc.want, 0)
				for n := range c.judges {
					c.set(n, fault{})
				}
				c.await("[]", 15)
				c.expectDemotions(0)
			})
		})
	}
}

func TestRejoinOfAnotherNodeHidesNoFault(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		c.set(3, fault{rejoins: true})
		c.set(2, fault{data: hangs})
		c.await("[2 disk_stalled demoted]", 3)
	})
	inCluster(t, 3, true, func(c *cluster) {
		c.set(3, fault{rejoins: true})
		c.set(2, fault{data: 2 * rejoinSlowFrom})
		c.await("[2 disk_slow demoted]", 10)
	})
	inCluster(t, 3, true, func(c *cluster) {
		c.set(2, fault{data: slow})
		c.await("[2 disk_slow demoted]", 8)
		c.set(3, fault{rejoins: true})
		time.Sleep(2 * firstWait)
		c.await("[2 disk_slow demoted]", 0)
	})
	inCluster(t, 3, true, func(c *cluster) {
		c.set(2, fault{data: slow, rejoins: true})
		time.Sleep(time.Minute)
		c.set(2, fault{data: slow})
		c.await("[2 disk_slow demoted]", windowSeconds+3)
	})
}

func TestPausesAndAbsencesAreNoDegradation(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		for _, step := range []struct {
			fault fault
			lasts time.Duration
		}{
			{fault{data: hangs}, 1800 * time.Millisecond},
			{fault{dead: true}, (windowSeconds - 1) * time.Second}, // after this one, the old delays still count
			{fault{dead: true}, 20 * time.Second},
			{},
		} {
			time.Sleep(15 * time.Second)
			c.set(2, step.fault)
			time.Sleep(step.lasts)
			c.set(2, fault{})
		}
		c.expectDemotions(0)
	})
}

// The network is slow for all, and recovers while one node is cut off.
func TestDelaysBeforeAnAbsenceAreForgotten(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		time.Sleep(2 * time.Second)
		for n := range c.judges {
			c.set(n, fault{distance: slow})
		}
		time.Sleep(15 * time.Second)
		c.set(1, fault{})
		c.set(2, fault{dead: true})
		c.set(3, fault{})
		time.Sleep(time.Minute)
		c.set(2, fault{})
		time.Sleep(15 * time.Second)
		c.expectDemotions(0)
	})
}

func TestLossOfAnotherNodeCuresNothing(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		c.set(2, fault{data: slow})
		c.await("[2 disk_slow demoted]", 8)
		c.set(3, fault{dead: true})
		time.Sleep(2 * firstWait)
		c.await("[2 disk_slow demoted]", 0)
		c.set(2, fault{})
		c.await("[]", 45)
	})
}

func TestDiskThatCannotBeMeasuredIsReported(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		for _, step := range []struct {
			err     error
			failing int
		}{{io.ErrShortWrite, 2}, {nil, 0}, {io.ErrShortWrite, 2}} { // first the creation fails, and later a write
			c.set(1, fault{diskError: step.err})
			time.Sleep(time.Minute)
			if got := c.judges[1].opt.Jobs.Failing(); len(got) != step.failing {
				c.t.Errorf("with the error %v, these jobs fail: %+v", step.err, got)
			}
		}
	})
}

func TestSettingOnlyReports(t *testing.T) {
	inCluster(t, 3, false, func(c *cluster) {
		c.set(2, fault{data: hangs})
		c.await("[2 disk_stalled setting]", 3)
		c.set(2, fault{})
		c.await("[]", 4)
		c.expectDemotions(0)
	})
}

// Rule U4.
func TestOnlyTheMostDegradedMinorityIsDemoted(t *testing.T) {
	inCluster(t, 5, true, func(c *cluster) {
		c.set(2, fault{data: slow})
		c.set(3, fault{data: slow})
		c.await("[2 disk_slow demoted 3 disk_slow demoted]", 8)
		c.set(5, fault{log: hangs})
		c.await("[2 disk_slow demoted 3 disk_slow limit 5 disk_stalled demoted]", 3)
		time.Sleep(time.Second)
		for n, j := range c.judges {
			if j.Fitness(2) != raftgroup.Slow || j.Fitness(3) != raftgroup.Fit || j.Fitness(5) != raftgroup.Stalled {
				t.Errorf("node %d demotes %v", n, *j.demoted.Load())
			}
		}
		c.set(3, fault{})
		c.await("[2 disk_slow demoted 5 disk_stalled demoted]", 13)
		c.set(5, fault{})
		time.Sleep(10 * time.Second)
		c.await("[2 disk_slow demoted 5 recovers]", 0)
	})
}

// Rule U5.
func TestEachRelapseDoublesTheWait(t *testing.T) {
	inCluster(t, 3, true, func(c *cluster) {
		for i, want := range []float64{30, 60, 120, 30} {
			if i == 3 {
				j := c.judges[2]
				j.mu.Lock()
				j.history.recoveredAt = time.Now().Add(-forgetAfter)
				j.mu.Unlock()
			}
			c.set(2, fault{data: hangs})
			c.await("[2 disk_stalled demoted]", 3)
			c.set(2, fault{})
			if got := c.await("[]", want+1); got < want-1 {
				t.Errorf("time %d: it leads after %.0f s, want %.0f s", i+1, got, want)
			}
		}
	})
}

// A late process makes its disk look slow, too.
func TestLateProcess(t *testing.T) {
	late := delay{Low: slow, High: slow}
	for used, excuse := range map[time.Duration]string{slow: "", time.Second: api.KeptBusy} {
		c := comparison{self: 1, nodes: 3, reports: map[ident.NodeID]*report{
			1: {Process: late, Data: device{Slow: late}, Load: Work{CPU: used}}, 2: {}, 3: {},
		}}
		if f := c.diagnose(); f.text != "its process waits 100 ms for a CPU" || f.excuse != excuse {
			t.Errorf("with %v of processor time: %+v", used, f)
		}
	}
}

func TestMalformedReport(t *testing.T) {
	for _, frame := range []string{"H", "H{", `H{"claim":-1}`, `H{"links":{"x":{}}}`} {
		if err := New(Options{}).Frame(2, []byte(frame)); err == nil {
			t.Errorf("%s is accepted", frame)
		}
	}
}
