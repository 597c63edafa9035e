package observe

import (
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/server/health"
)

// troubled returns the report of a node whose replicas all have a problem.
func troubled(partitions int) *report {
	r := &report{figures: &health.Figures{}, NextReplica: 9}
	for i := range uint64(partitions) {
		name := fmt.Sprint("t-", i)
		r.figures.Add(&api.Replica{ReplicaID: 2 * i, Role: "follower", State: "halted", Reason: "bad disk"})
		r.figures.Add(&api.Replica{
			Topic: "t", RaftGroup: name, ReplicaID: 2*i + 1, Role: "leader", State: "running", Term: 2, LastIndex: 4,
			AppliedIndex: 3, LogStartOffset: 5, HighWatermark: 7, LastStableOffset: 6, SizeBytes: 8,
			Followers: []api.Follower{{ReplicaID: 9, Progress: api.Progress{LagEntries: 4, LagBytes: 1, Late: true}}},
		})
		r.State.Replicas.WithoutQuorum = append(r.State.Replicas.WithoutQuorum, api.MissingQuorum{
			RaftGroup: name, Voters: 2, Present: 1, Lost: true,
			Missing: []api.MissingVoter{{ReplicaID: 9, Node: 3, State: api.VoterReplaced, DirectoryID: "old"}},
		})
	}
	return r
}

// savedReport is troubled(1) in version 1. It never changes.
const savedReport = "\x01\x12" + `{"next_replica":9}` +
	"\x02\x00\x00\x08follower\x01\x06halted\x02\x08bad disk\x00\x00\x00" +
	"\x01\x03\x06leader\x04\x07running\x05\x00\x01\x03\x08" +
	"\x01\x03t-0\x00\x02\x04\x05\x07\x06\x08\x00\x01\x09\x00\x04\x01\x01" +
	"\x01\x03t-0\x01\x02\x01\x01\x09\x03\x06\x08replaced\x07\x03old\x05"

func TestReportFormat(t *testing.T) {
	large, err := troubled(1000).encode()
	if err != nil || len(large) > 50_000 {
		t.Fatalf("%d bytes for 2,000 replicas: %v", len(large), err)
	}
	content := func(r *report) []any { return []any{r.State, r.NextReplica, r.figures.Rows, r.figures.Leaders} }
	for n, b := range map[int][]byte{1: []byte(savedReport), 1000: large} {
		if got, err := decodeReport(b); err != nil || !reflect.DeepEqual(content(got), content(troubled(n))) {
			t.Errorf("the report of %d partitions differs: %v", n, err)
		}
	}
	for end := range len(savedReport) {
		if _, err := decodeReport([]byte(savedReport[:end])); err == nil {
			t.Errorf("the first %d bytes are accepted", end)
		}
	}
}

// The codes decide, also if the text suggests another cause.
func TestReportHasTheCodesOfReasons(t *testing.T) {
	sent := &report{figures: health.FiguresOf([]api.Replica{
		{ReplicaID: 1, State: "running"},
		{ReplicaID: 2, State: "running"},
		{ReplicaID: 3, State: "halted", Reason: "too many open files", ReasonCodes: []string{"no_space"}},
		{ReplicaID: 4, State: "running", ApplyWaits: true},
	})}
	rows := testkit.Must(decodeReport(testkit.Must(sent.encode()))).figures.Rows
	if rows[1].Causes != 0 || rows[2].Causes != replicastate.CauseNoSpace || rows[3].Causes != replicastate.CauseApplyWaits {
		t.Errorf("causes %b, %b and %b", rows[1].Causes, rows[2].Causes, rows[3].Causes)
	}
}

// FuzzReport decodes a peer's report, and judges it.
func FuzzReport(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(savedReport))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if r, err := decodeReport(b); err == nil {
			answers := []health.Answer{{State: &api.State{}, Figures: r.figures}}
			health.Look(&api.Cluster{Nodes: []api.Node{{ID: 1}}}, answers).Lagging()
		}
	})
}

// TestSharedIsNeverStale: many callers need few computations, and none gets one that began before its call.
func TestSharedIsNeverStale(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s shared[time.Time]
		var runs atomic.Int32
		var callers sync.WaitGroup
		for range 100 {
			time.Sleep(7 * time.Millisecond)
			callers.Go(func() {
				called := time.Now()
				began := s.paced(func() time.Time {
					runs.Add(1)
					defer time.Sleep(100 * time.Millisecond)
					return time.Now()
				})
				if began.Before(called) {
					t.Errorf("a result from %v before the call", called.Sub(began))
				}
			})
		}
		callers.Wait()
		if runs.Load() != 4 {
			t.Errorf("%d computations, want one in each 300 ms", runs.Load())
		}
	})
}

// TestSpeed: the estimate follows the speed. A transfer that fails at the same place each time is no progress.
func TestSpeed(t *testing.T) {
	var s speed
	for second := range int64(60) {
		s.add(sample{time.Unix(second-60, 0), 0, second, 1})
	}
	if left, stalled := s.estimate(600); left != 0 || stalled != 0 {
		t.Errorf("while replicas are only created: %v s left, stalled for %v s", left, stalled)
	}
	for second := range int64(100) {
		s.add(sample{time.Unix(second, 0), 10 * second, 60, 1})
	}
	if left, stalled := s.estimate(600); left != 60 || stalled != 0 {
		t.Errorf("%v s left, stalled for %v s", left, stalled)
	}
	for second := range int64(100) {
		s.add(sample{time.Unix(100+second, 0), 900 + second%10*10, 60, 1})
	}
	if left, stalled := s.estimate(600); left != 0 || stalled != 100 {
		t.Errorf("%v s left, stalled for %v s", left, stalled)
	}
}

// TestSpeedAfterSmallReplicas: 3,000 small replicas end within 10 s. Six large ones go on at 20 MB a second.
func TestSpeedAfterSmallReplicas(t *testing.T) {
	var s speed
	for second := range int64(15) {
		small := min(300*second, 3000)
		s.add(sample{time.Unix(second, 0), second*20e6 + small*replicaBytes, second, 3006 - int(small)})
	}
	if left, _ := s.estimate(900e6); left != 45 {
		t.Errorf("%v s left", left)
	}
}

func TestReportHasLeadersThatRefuseWrites(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		row := replicaRow(raftgroup.Status{Role: raftgroup.RoleLeader, RefusesWrites: refuses})
		if row.RefusesWrites != refuses || health.NeedsDetails(&row) != refuses {
			t.Errorf("a leader with RefusesWrites %v has the row %+v", refuses, row)
		}
	}
}
