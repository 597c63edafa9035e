package scheduler_test

import (
	"errors"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/test/lib/fakeleader"
)

// failing returns a fault that hits the calls of one kind whose names contain a text.
func failing(kind buckettest.Op, text string, err error) func(buckettest.Op, string) error {
	return func(op buckettest.Op, name string) error {
		if op == kind && strings.Contains(name, text) {
			return err
		}
		return nil
	}
}

// Rules H1 and H2: each of these faults is reported a minute after the next recovery point, until the store is mended.
func TestBackupAtRisk(t *testing.T) {
	for name, tc := range map[string]struct {
		fault   func(s *fakeleader.Site)
		records bool
		want    error
	}{
		"read-only":       {func(s *fakeleader.Site) { s.Bucket.ReadOnly(true) }, true, buckettest.ErrReadOnly},
		"read-only, idle": {func(s *fakeleader.Site) { s.Bucket.ReadOnly(true) }, false, buckettest.ErrReadOnly},
		"full": {
			func(s *fakeleader.Site) { s.Bucket.Fault(failing(buckettest.OpPut, layout.ObjectsDir, syscall.ENOSPC)) },
			true, syscall.ENOSPC,
		},
		"write-only": {
			func(s *fakeleader.Site) { s.Bucket.Fault(failing(buckettest.OpRead, "", syscall.EACCES)) },
			false, syscall.EACCES,
		},
		"too slow": {func(s *fakeleader.Site) { s.Slow(100 * time.Second) }, true, nil},
	} {
		t.Run(name, func(t *testing.T) {
			fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
				s.Lead(8, ident.KindPartition, 5)
				m := s.Schedule(scheduler.Options{})
				s.StaysSafe(m, 2*time.Minute+50*time.Second)
				last := minute()
				tc.fault(s)
				if tc.records {
					s.Write(testGroup, 100)
				}
				s.Pass(70 * time.Second)
				for range 20 {
					p := m.Stats().Progress
					if !p.AtRisk() || !errors.Is(p.Err, tc.want) || (tc.records && !p.UpTo.Equal(last)) {
						t.Fatalf("%+v\n%s", p, s.Log.String())
					}
					s.Pass(time.Second)
				}
				s.Bucket.Fault(nil)
				s.Bucket.ReadOnly(false)
				s.Pass(time.Minute)
				s.StaysSafe(m, time.Minute)
				if p := m.Stats().Progress; !p.UpTo.Equal(minute()) {
					t.Errorf("%+v", p)
				}
			})
		})
	}
}

// Rule H1 needs no error. Rule H2 holds although no leadership lasts for 30 s.
func TestBackupAtRiskWithShortIntervals(t *testing.T) {
	for _, hangs := range []bool{true, false} {
		fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
			m := s.ScheduleWith(scheduler.Policy{Interval: 4 * time.Second})
			s.StaysSafe(m, 10*time.Second)
			s.Bucket.ReadOnly(true)
			if hangs {
				s.Bucket.Fault(func(buckettest.Op, string) error { return buckettest.ErrHang })
			}
			for term := range ident.Term(6) {
				s.Write(testGroup, 100)
				if !hangs {
					s.Lead(testGroup, ident.KindPartition, 6+term)
				}
				s.Pass(9 * time.Second)
			}
			if p := m.Stats().Progress; len(p.Late) != 1 {
				t.Errorf("hangs: %v, %+v", hangs, p)
			}
		})
	}
}

// A start, new topics, new leaders and idle hours are no faults. Rule H4: a new leader knows the date of the backup.
func TestNoFalseAlarm(t *testing.T) {
	for _, interval := range []time.Duration{time.Minute, time.Hour} {
		fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
			s.Slow(2 * time.Second)
			m := s.ScheduleWith(scheduler.Policy{Interval: interval})
			if p := m.Stats().Progress; p.Unknown != 1 || !p.UpTo.IsZero() {
				t.Errorf("before the first upload: %+v", p)
			}
			s.StaysSafe(m, 2*interval+10*time.Second)
			s.Lead(testGroup, ident.KindPartition, 6)
			s.Lead(8, ident.KindPartition, 5)
			s.StaysSafe(m, 5*time.Second)
			if p := m.Stats().Progress; !p.UpTo.Equal(minute()) {
				t.Errorf("with new leaderships: %+v", p)
			}
			s.Write(8, 100)
			s.StaysSafe(m, interval)
			if p := m.Stats().Progress; !p.UpTo.Equal(minute()) || p.Loss != nil {
				t.Errorf("a moment later: %+v", p)
			}
		})
	}
}

// Rule H3: objects in an archive class are uploaded again, for all groups at once and without new records.
func TestArchivedObjectsAreUploadedAgain(t *testing.T) {
	for _, dir := range []string{layout.ObjectsDir, layout.ManifestsDir, ""} {
		fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
			groups := []ident.RaftGroupID{testGroup, 8, 9, 10}
			for _, g := range groups[1:] {
				s.Lead(g, ident.KindPartition, 5)
			}
			m := s.ScheduleWith(scheduler.Policy{Interval: time.Hour})
			s.Pass(5 * time.Minute)
			for _, g := range groups {
				s.Bucket.Archive(s.Cluster.GroupDir(g)+dir, true)
			}
			if s.Stored(testGroup) {
				t.Fatal("an archived snapshot counts as complete")
			}
			s.Slow(5 * time.Second)
			s.Pass(scheduler.AuditEvery)
			if p := m.Stats().Progress; len(p.Late) != len(groups) || !errors.Is(p.Err, bucket.ErrArchived) {
				t.Errorf("during the repair: %+v", p)
			}
			s.Pass(15 * time.Second)
			for _, g := range groups {
				s.WantStored(g)
			}
			if p := m.Stats().Progress; p.AtRisk() || p.UpTo.IsZero() || !errors.Is(p.Loss, bucket.ErrArchived) {
				t.Errorf("after the repair: %+v", p)
			}
			s.Bucket.Fault(nil)
			s.Pass(scheduler.CleanEvery)
			if st := m.Stats(); st.Failures != 0 {
				t.Errorf("archived objects stop the cleaning: %s", s.Log.String())
			}
		})
	}
}

// A store that fails for five seconds, from the recovery point or from the end of its uploads on, does not lose the
// recovery point.
func TestShortFailureKeepsTheRecoveryPoint(t *testing.T) {
	for _, text := range []string{"", "moments/"} {
		fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
			for g := range ident.RaftGroupID(19) {
				s.Lead(10+g, ident.KindPartition, 5)
			}
			m := s.Schedule(scheduler.Options{})
			s.Pass(2*time.Minute - time.Second)
			for _, l := range s.Led() {
				s.Write(l.RaftGroup, 100)
			}
			s.Bucket.Fault(failing(buckettest.OpPut, text, errors.New("SlowDown")))
			s.StaysSafe(m, 6*time.Second)
			s.Bucket.Fault(nil)
			s.StaysSafe(m, 50*time.Second)
			if got := s.Noted(minute()); len(got) != 20 || m.Stats().Missed != 0 {
				t.Errorf("the note has %d groups\n%s", len(got), s.Log.String())
			}
		})
	}
}

// The partitions of a topic do not write its description again and again, also not on request.
func TestTopicIsDescribedOnce(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		var writes atomic.Int32
		s.Bucket.Fault(func(op buckettest.Op, name string) error {
			if op == buckettest.OpPut && strings.Contains(name, layout.TopicsDir) {
				writes.Add(1)
			}
			return nil
		})
		m := s.Schedule(scheduler.Options{})
		for g := range ident.RaftGroupID(12) {
			s.Lead(10+g, ident.KindPartition, 5)
			testkit.Must(m.Upload(t.Context(), s.State(10+g).Led))
		}
		if writes.Load() != 1 {
			t.Errorf("%d writes", writes.Load())
		}
	})
}

// A key that cannot delete leaves the backup whole, and is reported.
func TestFailingCleaningIsReported(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Put() // a pass removes the claim of this leader
		s.Lead(testGroup, ident.KindPartition, 7)
		s.Bucket.Fault(failing(buckettest.OpDelete, "", syscall.EACCES))
		m := s.ScheduleWith(scheduler.Policy{Interval: time.Hour})
		s.Pass(scheduler.CleanEvery + 5*time.Minute)
		if p := m.Stats().Progress; p.AtRisk() || !errors.Is(p.Cleaning, syscall.EACCES) {
			t.Errorf("%+v", p)
		}
	})
}

// The date of the backup follows a clock that was ahead and is corrected.
func TestDateOfAWrongClockEnds(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Ahead.Store(int64(24 * time.Hour))
		m := s.Schedule(scheduler.Options{})
		s.Pass(2*time.Minute + time.Second)
		s.Ahead.Store(0)
		s.Pass(time.Minute)
		if p := m.Stats().Progress; !p.UpTo.Equal(minute()) {
			t.Errorf("%+v", p)
		}
	})
}
