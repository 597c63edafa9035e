package layout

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
)

// staysSafe lets time pass, and checks each second that the backup is not at risk.
func (s *site) staysSafe(m *Manager, d time.Duration) {
	s.t.Helper()
	for range d / time.Second {
		s.pass(time.Second)
		if p := m.Stats().Progress; p.AtRisk() {
			s.t.Fatalf("a false alarm at %s: %+v\n%s", time.Now().UTC(), p, s.log.String())
		}
	}
}

// failing returns a fault that hits the calls of one kind whose names contain a text.
func failing(kind buckettest.Op, text string, err error) func(buckettest.Op, string) error {
	return func(op buckettest.Op, name string) error {
		if op == kind && strings.Contains(name, text) {
			return err
		}
		return nil
	}
}

// Rules H1 and H2: each of these faults is reported a minute after the next restore point, until the store is mended.
func TestBackupAtRisk(t *testing.T) {
	for name, tc := range map[string]struct {
		fault   func(s *site)
		records bool
		want    error
	}{
		"read-only":       {func(s *site) { s.b.ReadOnly(true) }, true, buckettest.ErrReadOnly},
		"read-only, idle": {func(s *site) { s.b.ReadOnly(true) }, false, buckettest.ErrReadOnly},
		"full": {
			func(s *site) { s.b.Fault(failing(buckettest.OpPut, objectsDir, syscall.ENOSPC)) }, true, syscall.ENOSPC,
		},
		"write-only": {
			func(s *site) { s.b.Fault(failing(buckettest.OpRead, "", syscall.EACCES)) }, false, syscall.EACCES,
		},
		"too slow": {func(s *site) { s.slow(100 * time.Second) }, true, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				s.lead(8, ident.KindPartition, 5)
				m := s.manage(ManagerOptions{})
				s.staysSafe(m, 2*time.Minute+50*time.Second)
				last := minute()
				tc.fault(s)
				if tc.records {
					s.write(testGroup, 100)
				}
				s.pass(70 * time.Second)
				for range 20 {
					p := m.Stats().Progress
					if !p.AtRisk() || !errors.Is(p.Err, tc.want) || tc.records && !p.UpTo.Equal(last) {
						t.Fatalf("%+v\n%s", p, s.log.String())
					}
					s.pass(time.Second)
				}
				s.b.Fault(nil)
				s.b.ReadOnly(false)
				s.pass(time.Minute)
				s.staysSafe(m, time.Minute)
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
		inSite(t, func(t *testing.T, s *site) {
			m := s.manage(ManagerOptions{Interval: 4 * time.Second})
			s.staysSafe(m, 10*time.Second)
			s.b.ReadOnly(true)
			if hangs {
				s.b.Fault(func(buckettest.Op, string) error { return buckettest.ErrHang })
			}
			for term := range ident.Term(6) {
				s.write(testGroup, 100)
				if !hangs {
					s.lead(testGroup, ident.KindPartition, 6+term)
				}
				s.pass(9 * time.Second)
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
		inSite(t, func(t *testing.T, s *site) {
			s.slow(2 * time.Second)
			m := s.manage(ManagerOptions{Interval: interval})
			if p := m.Stats().Progress; p.Unknown != 1 || !p.UpTo.IsZero() {
				t.Errorf("before the first upload: %+v", p)
			}
			s.staysSafe(m, 2*interval+10*time.Second)
			s.lead(testGroup, ident.KindPartition, 6)
			s.lead(8, ident.KindPartition, 5)
			s.staysSafe(m, 5*time.Second)
			if p := m.Stats().Progress; !p.UpTo.Equal(minute()) {
				t.Errorf("with new leaderships: %+v", p)
			}
			s.write(8, 100)
			s.staysSafe(m, interval)
			if p := m.Stats().Progress; !p.UpTo.Equal(minute()) || p.Loss != nil {
				t.Errorf("a moment later: %+v", p)
			}
		})
	}
}

// Rule H3: objects in an archive class are uploaded again, for all groups at once and without new records.
func TestArchivedObjectsAreUploadedAgain(t *testing.T) {
	for _, dir := range []string{objectsDir, manifestsDir, ""} {
		inSite(t, func(t *testing.T, s *site) {
			groups := []ident.RaftGroupID{testGroup, 8, 9, 10}
			for _, g := range groups[1:] {
				s.lead(g, ident.KindPartition, 5)
			}
			m := s.manage(ManagerOptions{Interval: time.Hour})
			s.pass(5 * time.Minute)
			for _, g := range groups {
				s.b.Archive(s.c.groupDir(g)+dir, true)
			}
			if s.stored(testGroup) {
				t.Fatal("an archived snapshot counts as complete")
			}
			s.slow(5 * time.Second)
			s.pass(auditEvery)
			if p := m.Stats().Progress; len(p.Late) != len(groups) || !errors.Is(p.Err, bucket.ErrArchived) {
				t.Errorf("during the repair: %+v", p)
			}
			s.pass(15 * time.Second)
			for _, g := range groups {
				s.wantStored(g)
			}
			if p := m.Stats().Progress; p.AtRisk() || p.UpTo.IsZero() || !errors.Is(p.Loss, bucket.ErrArchived) {
				t.Errorf("after the repair: %+v", p)
			}
			s.b.Fault(nil)
			s.pass(cleanEvery)
			if st := m.Stats(); st.Failures != 0 {
				t.Errorf("archived objects stop the cleaning: %s", s.log.String())
			}
		})
	}
}

// A store that fails for five seconds, from the restore point or from the end of its uploads on, does not lose the
// restore point.
func TestShortFailureKeepsTheRestorePoint(t *testing.T) {
	for _, text := range []string{"", restorePointsDir} {
		inSite(t, func(t *testing.T, s *site) {
			for g := range ident.RaftGroupID(19) {
				s.lead(10+g, ident.KindPartition, 5)
			}
			m := s.manage(ManagerOptions{})
			s.pass(2*time.Minute - time.Second)
			for _, l := range s.Led() {
				s.write(l.RaftGroup, 100)
			}
			s.b.Fault(failing(buckettest.OpPut, text, errors.New("SlowDown")))
			s.staysSafe(m, 6*time.Second)
			s.b.Fault(nil)
			s.staysSafe(m, 50*time.Second)
			if got := s.noted(minute()); len(got) != 20 || m.Stats().Missed != 0 {
				t.Errorf("the note has %d groups\n%s", len(got), s.log.String())
			}
		})
	}
}

// The partitions of a topic do not write its description again and again, also not on request.
func TestTopicIsDescribedOnce(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		var writes atomic.Int32
		s.b.Fault(func(op buckettest.Op, name string) error {
			if op == buckettest.OpPut && strings.Contains(name, topicsDir) {
				writes.Add(1)
			}
			return nil
		})
		m := s.manage(ManagerOptions{})
		for g := range ident.RaftGroupID(12) {
			s.lead(10+g, ident.KindPartition, 5)
			testkit.Must(m.Upload(t.Context(), s.state(10+g).Led))
		}
		if writes.Load() != 1 {
			t.Errorf("%d writes", writes.Load())
		}
	})
}

// A key that cannot delete leaves the backup whole, and is reported.
func TestFailingCleaningIsReported(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.put() // a pass removes the claim of this leader
		s.lead(testGroup, ident.KindPartition, 7)
		s.b.Fault(failing(buckettest.OpDelete, "", syscall.EACCES))
		m := s.manage(ManagerOptions{Interval: time.Hour})
		s.pass(cleanEvery + 5*time.Minute)
		if p := m.Stats().Progress; p.AtRisk() || !errors.Is(p.Cleaning, syscall.EACCES) {
			t.Errorf("%+v", p)
		}
	})
}
