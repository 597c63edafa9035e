//go:build linux

package main

import (
	"maps"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

const someTraces = `Type: cpu
Duration: 1s, Total samples = 310000000ns (31.00%)
-----------+-------------------------------------------------------
160000000ns   syscall.Syscall
             chronik/internal/raft/raftlog.(*fileWrite).write
             chronik/internal/raft/raftlog.(*dataLoop).run
-----------+-------------------------------------------------------
80000000ns   chronik/internal/raft/raftlog.(*dataLoop).choose (inline)
             chronik/internal/raft/raftlog.(*dataLoop).run
-----------+-------------------------------------------------------
40000000ns   chronik/internal/raft/raftlog.(*Log).collect
             chronik/internal/raft/raftlog.(*Log).syncLoop
-----------+-------------------------------------------------------
20000000ns   internal/sync.(*Mutex).lockSlow
             chronik/internal/raft/raftlog.(*Log).collect
             chronik/internal/raft/raftlog.(*Log).syncLoop
-----------+-------------------------------------------------------
10000000ns   runtime.schedule
-----------+-------------------------------------------------------
`

func TestEachSampleHasOneGoroutine(t *testing.T) {
	samples, err := parseTraces(someTraces)
	testkit.NoErr(t, err)

	got := map[string]int64{}
	for st, used := range attribute(samples) {
		got[st.name] = int64(used / time.Millisecond)
	}
	want := map[string]int64{
		fileWriters.name: 160, dataLoop.name: 80, syncLoop.name: 60, otherWork.name: 10, allWork.name: 310,
		"lock of the Raft log's queue": 40,
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// profiledResults gives each stage 4 µs for a batch. A KB adds 0.084 µs to a large one, and 0.25 µs to the others.
func profiledResults(without *nodeStage) *results {
	r := &results{Part: stagesPart, now: &session{}}
	for _, st := range allStages {
		for kb, cost := range map[int]float64{largeKB: 25, smallKB: 8, tinyKB: 4.25} {
			if st == without {
				cost = 0
			}
			for round, factor := range []float64{0, 0, 3} {
				r.add(stageLoadName(kb), st.name, "µs a batch", "chronik", round+1, cost*factor)
			}
		}
	}
	return r
}

func TestCeilingsFollowFromTheCosts(t *testing.T) {
	got := stagesTables(profiledResults(nil))
	for _, want := range []string{
		"| sync loop of the Raft log | 1 | 4.0 | 84 | 250 | 10 | 2.0 | **10** | **2.0** |\n",
		"| sender of a peer stream | 1 for each peer | 4.0 | 84 | 250 | 6.7 | 1.3 | **20** | **4.0** |\n",
		"| the data loop and its file writers, 250 KB | **2.3** |\n",
		"| the sync loop and its copiers, 16 KB | **1.1** |\n",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("the tables lack %q:\n%s", want, got)
		}
	}
}

func TestStageWithoutSamplesIsAnError(t *testing.T) {
	testkit.NoErr(t, checkStages(profiledResults(nil)))

	if err := checkStages(profiledResults(syncLoop)); err == nil || !strings.Contains(err.Error(), syncLoop.name) {
		t.Errorf("the error is %v", err)
	}
}
