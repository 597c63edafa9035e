package scheduler_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/test/lib/fakeleader"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	testGroup = fakeleader.Group
	mib       = 1 << 20
	// dueAfter is the time after which a garbage list is due, if Keep is an hour.
	dueAfter = 26*time.Hour + time.Second
)

// minute returns the last full minute.
func minute() time.Time { return time.Now().Truncate(time.Minute) }

// Rule P1: all changed groups are captured at the full minute, however long their uploads wait. The note also names
// the idle groups, which are not captured.
func TestRecoveryPoints(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		busy := []ident.RaftGroupID{testGroup, 8, 9, 10, 11}
		for _, g := range append(busy[1:], 12) {
			s.Lead(g, ident.KindPartition, 5)
		}
		s.Pass(17 * time.Second)
		m := s.Schedule(scheduler.Options{})
		s.Slow(3 * time.Second)
		s.Pass(93 * time.Second)
		want := map[ident.RaftGroupID]ident.Index{12: 1}
		for _, g := range busy {
			s.Write(g, 100)
			want[g] = s.State(g).Applied
		}
		before := s.Captures.Load()
		s.Pass(10*time.Second + time.Millisecond)
		for _, g := range busy {
			s.Write(g, 100)
		}
		s.Pass(30 * time.Second)
		if got := s.Noted(minute()); !maps.Equal(got, want) || s.Captures.Load()-before != 5 {
			t.Fatalf("the note has %v after %d captures, want %v", got, s.Captures.Load()-before, want)
		}
		for _, g := range busy {
			man := testkit.Must(s.Cluster.Newest(t.Context(), g, nil))
			if man.Index != want[g] || !man.CreatedAt.Equal(minute()) {
				t.Errorf("group %d: %+v", g, man.Info)
			}
		}
		if st := m.Stats(); st.LastRecoveryPoint != minute().Unix() || st.Missed+st.Failures != 0 || st.Behind != 0 {
			t.Errorf("%+v", st)
		}
	})
}

// A busy group costs two writes a minute, and only its new bytes and its last chunk are read from the disk.
func TestRequestsOfABusyMinute(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Write(testGroup, 5*mib)
		s.Schedule(scheduler.Options{})
		s.Pass(90 * time.Second)
		var mu sync.Mutex
		got := map[string]int{}
		s.Bucket.Fault(func(op buckettest.Op, name string) error {
			mu.Lock()
			defer mu.Unlock()
			parts := strings.Split(name, "/")
			got[fmt.Sprint(op, " ", parts[len(parts)-2])]++
			return nil
		})
		s.Write(testGroup, 1000)
		s.Read.Store(0)
		s.Pass(time.Minute)
		s.Bucket.Fault(nil)
		want := map[string]int{
			"put objects": 1, "put-if-absent manifests": 1, "put moments": 1, "list nodes": got["list nodes"],
			"list objects": 2, "read manifests": 2, // audits
		}
		if !maps.Equal(got, want) || got["list nodes"] > 3 || s.Read.Load() > mib {
			t.Errorf("requests %v, %d bytes read", got, s.Read.Load())
		}
		s.WantStored(testGroup)
	})
}

// Rule P9: more partitions get fewer recovery points, unless the interval is set.
func TestIntervalFollowsThePartitions(t *testing.T) {
	s := fakeleader.NewSite(t)
	s.NodeIDs = []ident.NodeID{1, 2, 3}
	auto := scheduler.New(scheduler.Options{Cluster: s.Cluster, RaftGroups: s.Node})
	policy := func() scheduler.Policy { return scheduler.Policy{Interval: 7 * time.Second} }
	set := scheduler.New(scheduler.Options{Cluster: s.Cluster, RaftGroups: s.Node, Policy: policy})
	for total, want := range map[int]time.Duration{
		900: time.Minute, 903: 5 * time.Minute, 4500: 5 * time.Minute, 10_000: 15 * time.Minute, 13_503: time.Hour,
	} {
		s.Total = total
		if auto.Stats().Interval != want || set.Stats().Interval != 7*time.Second {
			t.Errorf("%d groups: %v and %v", total, auto.Stats().Interval, set.Stats().Interval)
		}
	}
}

func TestPolicyChangesWhileTheSchedulerRuns(t *testing.T) {
	s := fakeleader.NewSite(t)
	var policy scheduler.Policy
	m := scheduler.New(scheduler.Options{
		Cluster: s.Cluster, RaftGroups: s.Node, Policy: func() scheduler.Policy { return policy },
	})
	for _, policy.Interval = range []time.Duration{time.Hour, time.Second} {
		if got := m.Stats().Interval; got != policy.Interval {
			t.Errorf("the interval is %v, want %v", got, policy.Interval)
		}
	}
}

// The metadata, a new leader and a partition's first record do not wait for a distant recovery point. Other changes do.
func TestUploadsBetweenRecoveryPoints(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Lead(ident.MetaRaftGroup, ident.KindMetadata, 5)
		s.Lead(8, ident.KindPartition, 5)
		s.ScheduleWith(scheduler.Policy{Interval: time.Hour})
		for range 3 {
			s.Apply(ident.MetaRaftGroup, func(*fakeleader.State) {})
			s.Pass(scheduler.PromptEvery)
			s.WantStored(ident.MetaRaftGroup)
		}
		s.Pass(scheduler.FirstWithin)
		s.WantStored(testGroup)
		s.Write(testGroup, 100)
		s.Write(8, 100)
		s.Pass(scheduler.FirstWithin)
		s.WantStored(8)
		if s.Stored(testGroup) {
			t.Error("a partition was uploaded between two moments")
		}
		s.Lead(testGroup, ident.KindPartition, 6)
		s.Apply(testGroup, func(st *fakeleader.State) { st.Checkpoint = st.Applied })
		s.Pass(scheduler.LookEvery)
		s.WantStored(testGroup)
	})
}

// Rule P11: a leader that is deposed without knowing it vouches neither for a changed group nor for an idle one.
func TestDeposedLeaderVouchesForNothing(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Lead(8, ident.KindPartition, 5)
		s.Schedule(scheduler.Options{})
		s.Pass(90 * time.Second)
		if got := s.Noted(minute()); len(got) != 2 {
			t.Fatalf("the note has %v", got)
		}
		s.Deposed.Store(true)
		s.Write(testGroup, 100)
		s.Pass(time.Minute)
		if got := s.Noted(minute()); len(got) != 0 || s.Stored(testGroup) {
			t.Fatalf("the note has %v", got)
		}
	})
}

// A capture that comes late is uploaded with its real time, and does not cover the recovery point.
func TestLateCapture(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		m := s.Schedule(scheduler.Options{})
		s.Pass(time.Minute - time.Millisecond)
		s.Ahead.Store(int64(20 * time.Second))
		s.Pass(time.Second)
		s.WantStored(testGroup)
		st, at := m.Stats(), s.Times()[0].Sub(minute())
		if len(s.Noted(minute())) != 0 || at != 20*time.Second || st.Missed != 1 || st.Spread != 20*time.Second {
			t.Errorf("the snapshot is %v late, %+v", at, st)
		}
		if st.ClockAhead != 20*time.Second {
			t.Errorf("the clock is %v ahead", st.ClockAhead)
		}
	})
}

// Rule P8: while the store hangs, no capture outlasts the next recovery point, or some seconds of a nearly full disk.
func TestCapturesEnd(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		for g := range ident.RaftGroupID(5) {
			s.Lead(10+g, ident.KindPartition, 5)
		}
		s.Schedule(scheduler.Options{})
		s.Pass(30 * time.Second)
		s.Bucket.Fault(func(buckettest.Op, string) error { return buckettest.ErrHang })
		s.Pass(3 * time.Minute)
		if n := s.Held.Load(); n != 6 {
			t.Errorf("%d captures of 6 groups", n)
		}
		s.Short.Store(true)
		s.Pass(scheduler.ShortHold)
		if n := s.Held.Load(); n != 0 {
			t.Errorf("%d captures on a full disk", n)
		}
	})
}

// Rule P8: captures do not wait for a store that fails again and again.
func TestCapturesEndWhileTheStoreFails(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		for g := range ident.RaftGroupID(30) {
			s.Lead(10+g, ident.KindPartition, 5)
		}
		s.Schedule(scheduler.Options{})
		s.Pass(30 * time.Second)
		s.Bucket.ReadOnly(true)
		s.Pass(time.Minute)
		if n := s.Held.Load(); n != 0 {
			t.Errorf("%d captures wait", n)
		}
	})
}

// An upload that takes several intervals ends, also if the leader changes more often. It sends each byte once, and
// smaller groups get their turns meanwhile.
func TestSlowUploadEnds(t *testing.T) {
	for _, newLeaders := range []bool{false, true} {
		fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
			s.Write(testGroup, 8*mib)
			s.Lead(8, ident.KindPartition, 5)
			s.Slow(25 * time.Second)
			policy := func() scheduler.Policy { return scheduler.Policy{Write: layout.WriteOptions{ObjectBytes: mib}} }
			m := s.Schedule(scheduler.Options{MaxConcurrent: 1, Policy: policy})
			s.Pass(time.Minute - time.Second)
			for i := range ident.Term(10) {
				if len(s.Names(layout.ManifestsDir)) == 0 {
					s.Write(testGroup, 10)
					s.Write(8, 10)
				}
				if newLeaders && i%3 == 2 {
					s.Lead(testGroup, ident.KindPartition, 6+i)
				}
				s.Pass(time.Minute)
			}
			s.Pass(2 * time.Minute)
			s.WantStored(testGroup)
			small := len(testkit.Must(s.Cluster.Backups(t.Context(), 8)))
			if st := m.Stats(); (st.BytesSent > 9*mib && !newLeaders) || st.BytesSent > 13*mib || small < 2 {
				t.Errorf("%d snapshots of the small group, %+v", small, st)
			}
		})
	}
}

// A leader that steps down stops its upload, and leaves a draft for the next one.
func TestFormerLeaderStopsUploading(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Write(testGroup, 20*mib)
		s.Slow(time.Second)
		m := s.ScheduleWith(scheduler.Policy{Interval: 24 * time.Hour, Write: layout.WriteOptions{ObjectBytes: mib}})
		s.Pass(time.Second)
		ended := make(chan error, 1)
		go func() {
			_, err := m.Upload(t.Context(), s.Led()[0])
			ended <- err
		}()
		for m.Stats().LeftBytes == 0 || m.Stats().LeftBytes > 16*mib {
			s.Pass(time.Second)
		}

		s.Lead(testGroup, ident.KindPartition, 6)
		if err := <-ended; !errors.Is(err, scheduler.ErrNotLed) || len(s.Names("drafts/")) == 0 {
			t.Errorf("%v, with the drafts %v", err, s.Names("drafts/"))
		}
		testkit.Must(m.Upload(t.Context(), s.Led()[0]))
		s.WantStored(testGroup)
		if sent := m.Stats().BytesSent; sent > 23*mib {
			t.Errorf("both leaders have sent %d bytes", sent)
		}
	})
}

// The store fails in several ways. Each try is one line in the log, the pauses grow, and no recovery point is noted.
// After the store works again, so does the Scheduler.
func TestSchedulerAndBadStores(t *testing.T) {
	for name, err := range map[string]error{
		"fails": errors.New("out of order"), "hangs": buckettest.ErrHang, "is read-only": nil,
	} {
		t.Run(name, func(t *testing.T) {
			fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
				grace := func() time.Duration { return 10 * time.Minute }
				m := s.ScheduleWith(scheduler.Policy{Interval: 15 * time.Minute, Write: layout.WriteOptions{Grace: grace}})
				s.Pass(time.Second)
				s.Bucket.Fault(func(buckettest.Op, string) error { return err })
				s.Bucket.ReadOnly(err == nil)
				s.Pass(time.Hour)
				st, lines := m.Stats(), strings.Count(s.Log.String(), "Failed to upload")
				if lines == 0 || lines > 30 || int64(lines) != st.Failures || st.Behind != 1 {
					t.Fatalf("%+v\n%s", st, s.Log.String())
				}
				if notes := s.Bucket.Names(fakeleader.ClusterID + "/moments/"); len(notes) > 0 {
					t.Fatalf("notes: %v", notes)
				}
				s.Bucket.Fault(nil)
				s.Bucket.ReadOnly(false)
				s.Pass(15 * time.Minute)
				s.WantStored(testGroup)
				if st := m.Stats(); st.Behind != 0 || len(s.Noted(minute())) != 1 {
					t.Fatalf("%+v\n%s", st, s.Log.String())
				}
			})
		})
	}
}

// A leader lists nothing for its uploads. It notices lost objects on request, in a cleaning pass, and when the store
// was exchanged. It sends only the lost bytes again.
func TestLostObjectsAreReplaced(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Write(testGroup, mib)
		m := s.ScheduleWith(scheduler.Policy{Interval: time.Hour})
		s.Pass(2 * time.Minute)
		first := s.Names(layout.ObjectsDir)
		lose := func(names, but []string) {
			for _, name := range names {
				if !slices.Contains(but, name) {
					s.Bucket.Lose(name)
				}
			}
			if s.Stored(testGroup) {
				t.Fatal("nothing was lost")
			}
		}
		s.Write(testGroup, 100)
		testkit.Must(m.Upload(t.Context(), s.State(testGroup).Led))
		sent := m.Stats().BytesSent
		lose(s.Names(layout.ObjectsDir), first)
		testkit.Must(m.Upload(t.Context(), s.State(testGroup).Led))
		s.WantStored(testGroup)
		if again := m.Stats().BytesSent - sent; again > 1000 {
			t.Errorf("%d bytes were sent again", again)
		}
		lose(s.Names(layout.ObjectsDir), nil)
		s.Pass(scheduler.CleanEvery)
		s.WantStored(testGroup)
		lose(s.Bucket.Names(""), nil)
		s.Pass(scheduler.MarksEvery + scheduler.LookEvery)
		s.WantStored(testGroup)
		if len(s.Bucket.Names(fakeleader.ClusterID+"/topics/tid")) != 1 {
			t.Error("the topic is not described again")
		}
	})
}

// Leaders that change each hour still clean, and the garbage of a quiet group goes. Rule P10: the past of the metadata
// and of the consumer groups stays longer.
func TestCleaningHappens(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		kinds := map[ident.RaftGroupID]ident.RaftGroupKind{
			testGroup: ident.KindPartition, ident.MetaRaftGroup: ident.KindMetadata, 2: ident.KindOffsets,
		}
		for g, kind := range kinds {
			s.Lead(g, kind, 5)
		}
		s.Elect()
		first := s.Put().Ref.Object
		objects := s.Names(layout.ObjectsDir)
		for _, g := range []ident.RaftGroupID{ident.MetaRaftGroup, 2} {
			cl := testkit.Must(s.Cluster.Claim(t.Context(), g, 5, 1, layout.WriteOptions{}))
			for range 2 {
				s.Expire(g)
				testkit.Must(s.CaptureNow(g).Upload(t.Context(), cl, time.Now()))
			}
		}
		s.Expire(testGroup)
		s.ScheduleWith(scheduler.Policy{Interval: time.Hour, Count: 1, Keep: time.Hour})
		for term := range ident.Term(7) {
			s.Lead(testGroup, ident.KindPartition, 7+term)
			s.Pass(time.Hour)
		}
		s.WantCount(layout.GarbageDir, 1)
		s.Pass(dueAfter + scheduler.CleanEvery)
		if s.Bucket.Bytes(first) != nil || s.Bucket.Bytes(objects[0]) != nil {
			t.Errorf("the first snapshot is still there: %v", s.Names(""))
		}
		for _, g := range []ident.RaftGroupID{ident.MetaRaftGroup, 2} {
			if refs := testkit.Must(s.Cluster.Backups(t.Context(), g)); len(refs) < 2 {
				t.Errorf("group %d has %d snapshots", g, len(refs))
			}
		}
		if notes := s.Bucket.Names(fakeleader.ClusterID + "/moments/"); len(notes) > 3 {
			t.Errorf("%d notes", len(notes))
		}
	})
}

// An upload on request has its real time, and does not displace the capture of a recovery point that still waits.
func TestUploadOnRequest(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Lead(6, ident.KindPartition, 5)
		s.States[0], s.States[1] = s.States[1], s.States[0] // testGroup waits for the other one
		s.Slow(10 * time.Second)
		m := s.Schedule(scheduler.Options{MaxConcurrent: 1})
		s.Pass(time.Minute + time.Second)
		atRecoveryPoint := s.State(testGroup).Applied
		s.Write(testGroup, 100)
		asked := time.Now()
		ref := testkit.Must(m.Upload(t.Context(), s.State(testGroup).Led))
		s.Pass(30 * time.Second)
		s.WantStored(testGroup)
		s.WantComplete(2)
		times := s.Times()
		if ref.Index != atRecoveryPoint+1 || !times[1].Equal(asked) || s.Noted(minute())[testGroup] != atRecoveryPoint {
			t.Fatalf("%+v, times %v, note %v", ref, times, s.Noted(minute()))
		}
		s.Bucket.Fault(func(buckettest.Op, string) error { return buckettest.ErrHang })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := m.Upload(ctx, s.State(testGroup).Led)
		testkit.WantErr(t, err, context.DeadlineExceeded)
	})
}

// TestRefusedStoreGetsNothing: a node that is alone in its store uploads nothing and logs one line. It uploads as soon
// as the others are there.
func TestRefusedStoreGetsNothing(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.NodeIDs = []ident.NodeID{1, 2, 3}
		s.Apply(testGroup, func(st *fakeleader.State) { st.Checkpoint = st.Applied })
		m := s.Schedule(scheduler.Options{})
		s.Pass(10*time.Minute + 20*time.Second)
		_, err := m.Upload(t.Context(), s.State(testGroup).Led)
		testkit.WantErr(t, err, layout.ErrNotShared)
		if names := s.Bucket.Names(""); len(names) != 1 {
			t.Fatalf("it has written more than its mark: %v", names)
		}
		if st := m.Stats(); !st.StoreCheck.Refused() || st.Behind != 1 || st.Failures != 0 {
			t.Fatalf("%+v", st)
		}
		if log := s.Log.String(); strings.Count(log, "\n") != 1 || !strings.Contains(log, "nodes 2, 3") {
			t.Fatalf("%s", log)
		}
		testkit.NoErr(t, s.Cluster.WriteMark(t.Context(), 2))
		s.Pass(10 * time.Second)
		s.WantStored(testGroup)
	})
}
