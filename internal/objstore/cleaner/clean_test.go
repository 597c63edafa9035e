package cleaner_test

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/codec"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/cleaner"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/test/lib/fakeleader"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	testGroup  = fakeleader.Group
	day        = 24 * time.Hour
	cleanEvery = 6 * time.Hour
)

// dueAfter is the time after which a garbage list is worked off, if keep is an hour.
const dueAfter = time.Hour + day + time.Hour + time.Second

// Rules P2 and W3: a backup stays if it has the state of a recovery point that was offered a day ago. Few others stay.
func TestThinning(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		const keep, step = 30 * time.Hour, 5 * time.Minute
		begin := time.Now()
		for i := range 60 * time.Hour / step {
			if i%7 != 3 { // at some moments, the group has not changed
				s.Expire(testGroup)
				s.Put()
			}
			time.Sleep(step)
			if i%(cleanEvery/step) == 0 {
				s.Clean(keep, 3)
			}
		}
		s.Clean(keep, 3)
		stay, needed := s.Times(), 0
		for at := begin; at.Before(time.Now()); at = at.Add(step) {
			if !layout.IsRetained(at, time.Now().Add(-day), keep) {
				continue
			}
			state := at
			if at.Sub(begin)/step%7 == 3 {
				state = at.Add(-step)
			}
			if !slices.ContainsFunc(stay, state.Equal) {
				t.Errorf("the state of %s is gone", at.UTC())
			}
			needed++
		}
		// 25 hours of recovery points, 23 of quarters, 6 full hours; the ends of each range count a little longer.
		if needed != 300+92+6 || len(stay) > needed-300/7+8 {
			t.Errorf("%d snapshots stay for %d moments", len(stay), needed)
		}
		s.WantComplete(len(stay))
	})
}

// Rule P6: the age of a backup is that of the next one.
func TestOnlyBackupOfAQuietTimeStays(t *testing.T) {
	fakeleader.Run(t, func(_ *testing.T, s *fakeleader.Site) {
		s.Put()
		time.Sleep(10 * day)
		s.Expire(testGroup)
		s.Put()
		time.Sleep(2 * day)
		s.Clean(day, 1)
		s.WantComplete(2)
		time.Sleep(time.Second)
		s.Clean(day, 1)
		s.WantComplete(1)
	})
}

// The newest backups stay at any age. Garbage goes after keep, a day and the grace time (rule W3).
func TestRetention(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		for range 5 {
			s.Expire(testGroup)
			s.Put()
			time.Sleep(time.Minute)
		}
		s.Clean(time.Hour, 2)
		time.Sleep(dueAfter - time.Second)
		if got := s.Clean(time.Hour, 2); got.Backups != 3 || got.Objects != 0 {
			t.Fatalf("%+v", got)
		}
		s.WantCount(layout.GarbageDir, 1)
		time.Sleep(time.Second)
		if got := s.Clean(time.Hour, 2); got.Objects != 3 || got.Bytes < 300 {
			t.Fatalf("%+v", got)
		}
		s.WantComplete(2)
		s.WantCount("", 1+2+2) // the claim, the manifests and their objects
	})
}

// Rule W1: a clock that is a month ahead removes nothing.
func TestClockJumpsAhead(t *testing.T) {
	fakeleader.Run(t, func(_ *testing.T, s *fakeleader.Site) {
		s.ScheduleWith(scheduler.Policy{Interval: time.Hour, Count: 1, Keep: time.Hour})
		for i := range 4 {
			if i == 2 {
				s.Ahead.Store(int64(30 * day))
			}
			s.Pass(time.Hour - time.Second)
			s.Expire(testGroup)
			s.Pass(time.Second)
		}
		s.Pass(3 * time.Hour)
		s.WantCount(layout.GarbageDir, 1)
		s.WantComplete(5)
	})
}

// A backup stays although its successor is from a clock that was behind. Its recovery points are not known.
func TestSuccessorOfAWrongClock(t *testing.T) {
	fakeleader.Run(t, func(_ *testing.T, s *fakeleader.Site) {
		time.Sleep(time.Minute)
		s.Put()
		time.Sleep(5 * time.Hour)
		s.Ahead.Store(int64(-day))
		s.Expire(testGroup)
		s.Put()
		time.Sleep(2 * day)
		s.Clean(7*day, 1)
		s.WantComplete(2)
	})
}

// Rule W1: a store whose clock is a month behind the node's keeps everything, too.
func TestStoreHasItsOwnTime(t *testing.T) {
	fakeleader.Run(t, func(_ *testing.T, s *fakeleader.Site) {
		s.Cluster = testkit.Must(layout.New(earlierDates{s.Bucket, 30 * day}).Cluster(fakeleader.ClusterID))
		for range 3 {
			s.Expire(testGroup)
			s.Put()
			s.Clean(time.Hour, 1)
			time.Sleep(time.Hour)
		}
		s.WantComplete(3)
	})
}

// Rule W2: only the state of a confirmed leader decides about remote segments.
func TestRemoteSegmentsOfTheState(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Put()
		s.PutFolder("0-6.1")
		s.PutFolder("9-6.2")
		s.Apply(testGroup, func(st *fakeleader.State) { st.Remote = []string{"0-6.1"} }) // no backup names it
		time.Sleep(3 * time.Hour)
		s.Deposed.Store(true)
		_, err := cleaner.Clean(t.Context(), s.Claim, cleaner.Options{Count: 1, Leader: s.Leader()})
		testkit.WantErr(t, err, scheduler.ErrNotLed)
		s.WantCount(layout.GarbageDir, 0)
		s.Deposed.Store(false)
		s.Clean(time.Hour, 1)
		time.Sleep(dueAfter)
		if got := s.Clean(time.Hour, 1); got.Segments != 1 {
			t.Fatalf("%+v", got)
		}
		s.WantCount(layout.SegmentsDir, 2)
		s.WantCount(layout.SegmentsDir+"0-6.1/", 2)
	})
}

// Rule W9: a folder that is being uploaded gets on no list. It may be named later, and dropped later.
func TestYoungFolderIsNoGarbage(t *testing.T) {
	fakeleader.Run(t, func(_ *testing.T, s *fakeleader.Site) {
		s.Put()
		s.PutFolder("0-6.1")
		time.Sleep(59 * time.Minute)
		s.Clean(time.Hour, 1)
		s.Apply(testGroup, func(st *fakeleader.State) { st.Remote = []string{"0-6.1"} })
		s.Put()
		time.Sleep(dueAfter)
		s.Apply(testGroup, func(st *fakeleader.State) { st.Remote = nil })
		s.Put()
		s.Clean(time.Hour, 1)
		s.WantCount(layout.SegmentsDir, 2)
	})
}

// Rule W9: the last backups of a quiet group keep the folders that they name, and no others.
func TestOldBackupKeepsItsFolders(t *testing.T) {
	fakeleader.Run(t, func(_ *testing.T, s *fakeleader.Site) {
		s.PutFolder("0-6.1")
		s.PutFolder("9-6.2")
		for _, remote := range [][]string{{"0-6.1", "9-6.2"}, {"9-6.2"}, nil} {
			s.Apply(testGroup, func(st *fakeleader.State) { st.Remote = remote })
			s.Put()
		}
		for range 3 {
			time.Sleep(dueAfter)
			s.Clean(time.Hour, 2)
		}
		s.WantCount(layout.SegmentsDir, 2)
		s.WantCount(layout.SegmentsDir+"9-6.2/", 2)
	})
}

// Rule W8: an object gets on a list while it is uploaded. When the list is due, only an older backup needs it. The
// pass finds that backup without reading all of them, whether they are its own leader's or not.
func TestListedObjectIsNeededAgain(t *testing.T) {
	for _, newLeader := range []bool{false, true} {
		fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
			s.Put()
			s.Expire(testGroup)
			s.Bucket.Fault(func(op buckettest.Op, _ string) error {
				if op == buckettest.OpPutIfAbsent {
					s.Clean(time.Hour, 1)
				}
				return nil
			})
			s.Put()
			s.Bucket.Fault(nil)
			s.WantCount(layout.GarbageDir, 1)
			time.Sleep(dueAfter)
			for range 50 {
				s.Expire(testGroup)
				s.Put()
			}
			if newLeader {
				s.Elect()
			}
			before := s.Bucket.Calls(buckettest.OpRead)
			s.Clean(time.Hour, 1)
			if reads := s.Bucket.Calls(buckettest.OpRead) - before; !newLeader && reads > 6 {
				t.Errorf("the pass has read %d objects", reads)
			}
			s.WantComplete(51)
		})
	}
}

// Rule W7: a deletion arrives an hour late. Meanwhile the same bytes were uploaded again.
func TestLateDeletion(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Claim = testkit.Must(s.Cluster.Claim(t.Context(), testGroup, 5, 1, layout.WriteOptions{ObjectBytes: 1}))
		files := s.State(testGroup).Files
		s.Put()
		first := s.Names(layout.ObjectsDir)
		s.Expire(testGroup)
		s.Put()
		s.Apply(testGroup, func(st *fakeleader.State) { st.Files = files })
		s.Put()
		for _, name := range first {
			s.Bucket.Lose(name)
		}
		s.WantStored(testGroup)
	})
}

// Rule W6: a pass writes and deletes only in its own folder, also if a list names other objects.
func TestPassStaysInItsFolder(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		others := []string{"other/groups/7/objects/" + layout.Sum{}.String(), fakeleader.ClusterID + "/groups/77/segments/0-1.1/0"}
		for _, name := range others {
			testkit.NoErr(t, s.Bucket.Put(t.Context(), name, []byte("x")))
		}
		s.Elect()
		list := []string{"../../../" + others[0], others[1], layout.ObjectsDir + layout.Sum{}.String()}
		testkit.NoErr(t, s.Claim.PutGarbageList(t.Context(), 0, time.Now(), list))
		s.Bucket.Fault(func(_ buckettest.Op, name string) error {
			if !strings.HasPrefix(name, s.Cluster.GroupDir(testGroup)) || strings.Contains(name, "..") {
				t.Errorf("request for %s", name)
			}
			return nil
		})
		s.Put()
		time.Sleep(dueAfter)
		s.Clean(time.Hour, 1)
		s.WantCount(layout.GarbageDir, 0)
	})
}

// Each object may belong to a manifest that cannot be read, so all stay until that manifest is too old.
func TestUnreadableManifestKeepsAll(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Put()
		s.Expire(testGroup)
		up := s.Put()
		s.Clean(time.Hour, 1)
		s.Bucket.Flip(up.Ref.Object, 100)
		time.Sleep(dueAfter)
		if got := s.Clean(time.Hour, 1); got.Objects+got.Backups != 0 || got.Newest >= up.Ref.Index {
			t.Fatalf("%+v", got)
		}
		s.Elect()
		s.Put()
		for range 3 {
			time.Sleep(dueAfter)
			s.Clean(time.Hour, 1)
		}
		s.WantComplete(1)
		s.WantCount(layout.GarbageDir, 0)
	})
}

// Incomplete backups are not in the number of backups that stay.
func TestIncompleteBackupsDoNotCount(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Put()
		s.Expire(testGroup)
		complete := s.Put().Ref.Index
		before := s.Names(layout.ObjectsDir)
		s.Expire(testGroup)
		s.Put()
		for _, name := range s.Names(layout.ObjectsDir) {
			if !slices.Contains(before, name) {
				s.Bucket.Lose(name)
			}
		}
		time.Sleep(dueAfter)
		if got := s.Clean(time.Hour, 1); got.Backups != 1 || got.Newest != complete {
			t.Fatalf("%+v", got)
		}
	})
}

// A corrupt garbage list is replaced. One of a newer release ends the pass.
func TestBadGarbageLists(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		s.Put()
		s.Expire(testGroup)
		s.Put()
		s.Clean(time.Hour, 1)
		s.Bucket.Flip(s.Names(layout.GarbageDir)[0], 40)
		for range 2 {
			time.Sleep(dueAfter)
			s.Clean(time.Hour, 1)
		}
		s.WantCount("", 3)
		testkit.NoErr(t, s.Bucket.Put(t.Context(), s.Cluster.GroupDir(testGroup)+layout.GarbageDir+"1", []byte("chronwst\x02")))
		_, err := cleaner.Clean(t.Context(), s.Claim, cleaner.Options{Count: 1, Leader: s.Leader()})
		testkit.WantErr(t, err, codec.ErrNewer)
	})
}

// A leader claims before it uploads, stops at a higher claim, and deletes only shortly after a confirmation.
func TestDeposedLeaderStops(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		for range 30 {
			s.Expire(testGroup)
			s.Put()
		}
		claim := s.Bucket.Bytes(s.Cluster.GroupDir(testGroup) + layout.TermsDir + "0000000000000006")
		if string(claim) != "node 1\n" {
			t.Fatalf("the claim is %q", claim)
		}
		time.Sleep(dueAfter)
		s.Bucket.Fault(func(op buckettest.Op, _ string) error {
			if op == buckettest.OpDelete {
				s.Deposed.Store(true)
				time.Sleep(time.Second)
			}
			return nil
		})
		opt := cleaner.Options{Count: 1, Leader: s.Leader()}
		if got, err := cleaner.Clean(t.Context(), s.Claim, opt); !errors.Is(err, scheduler.ErrNotLed) || got.Backups != 10 {
			t.Fatalf("%+v, %v", got, err)
		}
		s.Deposed.Store(false)
		testkit.Must(s.Cluster.Claim(t.Context(), testGroup, 7, 2, layout.WriteOptions{}))
		_, err := cleaner.Clean(t.Context(), s.Claim, opt)
		testkit.WantErr(t, err, layout.ErrDeposed)
		_, err = s.Cluster.Claim(t.Context(), testGroup, 6, 1, layout.WriteOptions{})
		testkit.WantErr(t, err, layout.ErrDeposed)
	})
}

// Forget leaves one backup without any old byte, the folders of the state, and one that is being uploaded.
func TestForget(t *testing.T) {
	fakeleader.Run(t, func(t *testing.T, s *fakeleader.Site) {
		m := s.Schedule(scheduler.Options{})
		secret := s.State(testGroup).Files[0].Data
		s.Apply(testGroup, func(st *fakeleader.State) {
			st.Files = append(st.Files, fakeleader.File{Name: "9.log", Data: []byte("stays")})
		})
		s.Pass(time.Minute)
		for _, folder := range []string{"0-5.1", "10-5.2", "20-5.3"} {
			s.PutFolder(folder)
		}
		s.Apply(testGroup, func(st *fakeleader.State) { st.Files, st.Remote, st.First = st.Files[1:], []string{"10-5.2"}, 10 })
		_, freed, err := m.Forget(t.Context(), s.State(testGroup).Led)
		if err != nil || freed < int64(len(secret)) {
			t.Fatalf("freed %d bytes, %v", freed, err)
		}
		s.WantStored(testGroup)
		s.WantComplete(1)
		s.WantCount(layout.SegmentsDir, 4)
		s.WantCount(layout.SegmentsDir+"0-5.1/", 0)
		for _, name := range s.Names("") {
			if bytes.Contains(s.Bucket.Bytes(name), secret) {
				t.Errorf("%s has removed records", name)
			}
		}
	})
}

// earlierDates is a store whose clock is behind.
type earlierDates struct {
	bucket.Bucket
	by time.Duration
}

func (e earlierDates) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return e.Bucket.List(ctx, dir, func(o bucket.Object) error {
		o.Modified = o.Modified.Add(-e.by)
		return fn(o)
	})
}
