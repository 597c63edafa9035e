package layout

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
)

const day = 24 * time.Hour

// dueAfter is the time after which a garbage list is worked off, if keep is an hour.
const dueAfter = time.Hour + day + time.Hour + time.Second

// times returns the times of the backups of testGroup, the oldest first.
func (s *site) times() (times []time.Time) {
	for _, r := range slices.Backward(testkit.Must(s.c.Backups(s.t.Context(), testGroup))) {
		times = append(times, testkit.Must(s.c.Manifest(s.t.Context(), r)).CreatedAt)
	}
	return times
}

// wantComplete checks that there are so many backups, and that none lacks an object.
func (s *site) wantComplete(backups int) {
	s.t.Helper()
	refs := testkit.Must(s.c.Backups(s.t.Context(), testGroup))
	for _, r := range refs {
		testkit.NoErr(s.t, s.c.Check(s.t.Context(), testkit.Must(s.c.Manifest(s.t.Context(), r))))
	}
	if len(refs) != backups {
		s.t.Fatalf("%d snapshots, want %d", len(refs), backups)
	}
}

func (s *site) wantCount(dir string, want int) {
	s.t.Helper()
	if got := s.names(dir); len(got) != want {
		s.t.Fatalf("%s has %d objects, want %d: %v", dir, len(got), want, got)
	}
}

// Rules P2 and W3: a backup stays if it has the state of a restore point that was offered a day ago. Few others stay.
func TestThinning(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const keep, step = 30 * time.Hour, 5 * time.Minute
		begin := time.Now()
		for i := range 60 * time.Hour / step {
			if i%7 != 3 { // at some moments, the group has not changed
				s.expire(testGroup)
				s.put()
			}
			time.Sleep(step)
			if i%(cleanEvery/step) == 0 {
				s.clean(keep, 3)
			}
		}
		s.clean(keep, 3)
		stay, needed := s.times(), 0
		for at := begin; at.Before(time.Now()); at = at.Add(step) {
			if !IsRetained(at, time.Now().Add(-day), keep) {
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
		// 25 hours of restore points, 23 of quarters, 6 full hours; the ends of each range count a little longer.
		if needed != 300+92+6 || len(stay) > needed-300/7+8 {
			t.Errorf("%d snapshots stay for %d moments", len(stay), needed)
		}
		s.wantComplete(len(stay))
	})
}

// Rule P6: the age of a backup is that of the next one.
func TestOnlyBackupOfAQuietTimeStays(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		s.put()
		time.Sleep(10 * day)
		s.expire(testGroup)
		s.put()
		time.Sleep(2 * day)
		s.clean(day, 1)
		s.wantComplete(2)
		time.Sleep(time.Second)
		s.clean(day, 1)
		s.wantComplete(1)
	})
}

// The newest backups stay at any age. Garbage goes after keep, a day and the grace time (rule W3).
func TestRetention(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		for range 5 {
			s.expire(testGroup)
			s.put()
			time.Sleep(time.Minute)
		}
		s.clean(time.Hour, 2)
		time.Sleep(dueAfter - time.Second)
		if got := s.clean(time.Hour, 2); got.backups != 3 || got.objects != 0 {
			t.Fatalf("%+v", got)
		}
		s.wantCount(garbageDir, 1)
		time.Sleep(time.Second)
		if got := s.clean(time.Hour, 2); got.objects != 3 || got.bytes < 300 {
			t.Fatalf("%+v", got)
		}
		s.wantComplete(2)
		s.wantCount("", 1+2+2) // the claim, the manifests and their objects
	})
}

// Rule W1: a clock that is a month ahead removes nothing.
func TestClockJumpsAhead(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		s.manage(ManagerOptions{Interval: time.Hour, Count: 1, Keep: time.Hour})
		for i := range 4 {
			if i == 2 {
				s.ahead.Store(int64(30 * day))
			}
			s.pass(time.Hour - time.Second)
			s.expire(testGroup)
			s.pass(time.Second)
		}
		s.pass(3 * time.Hour)
		s.wantCount(garbageDir, 1)
		s.wantComplete(5)
	})
}

// Rule W1: a store whose clock is a month behind the node's keeps everything, too.
func TestStoreHasItsOwnTime(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		s.c.b = earlierDates{s.b, 30 * day}
		for range 3 {
			s.expire(testGroup)
			s.put()
			s.clean(time.Hour, 1)
			time.Sleep(time.Hour)
		}
		s.wantComplete(3)
	})
}

// Rule W2: only the state of a confirmed leader decides about remote segments.
func TestRemoteSegmentsOfTheState(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.put()
		s.putFolder("0-6.1")
		s.putFolder("9-6.2")
		s.apply(testGroup, func(st *fakeState) { st.remote = []string{"0-6.1"} }) // no backup names it
		time.Sleep(3 * time.Hour)
		s.deposed.Store(true)
		_, err := s.cl.clean(t.Context(), cleanOptions{count: 1, led: s.state(testGroup).Led, groups: s.fakeNode})
		testkit.WantErr(t, err, ErrNotLed)
		s.wantCount(garbageDir, 0)
		s.deposed.Store(false)
		s.clean(time.Hour, 1)
		time.Sleep(dueAfter)
		if got := s.clean(time.Hour, 1); got.segments != 1 {
			t.Fatalf("%+v", got)
		}
		s.wantCount(segmentsDir, 2)
		s.wantCount(segmentsDir+"0-6.1/", 2)
	})
}

// Rule W9: a folder that is being uploaded gets on no list. It may be named later, and dropped later.
func TestYoungFolderIsNoGarbage(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		s.put()
		s.putFolder("0-6.1")
		time.Sleep(59 * time.Minute)
		s.clean(time.Hour, 1)
		s.apply(testGroup, func(st *fakeState) { st.remote = []string{"0-6.1"} })
		s.put()
		time.Sleep(dueAfter)
		s.apply(testGroup, func(st *fakeState) { st.remote = nil })
		s.put()
		s.clean(time.Hour, 1)
		s.wantCount(segmentsDir, 2)
	})
}

// Rule W9: the last backups of a quiet group keep the folders that they name, and no others.
func TestOldBackupKeepsItsFolders(t *testing.T) {
	inSite(t, func(_ *testing.T, s *site) {
		s.putFolder("0-6.1")
		s.putFolder("9-6.2")
		for _, remote := range [][]string{{"0-6.1", "9-6.2"}, {"9-6.2"}, nil} {
			s.apply(testGroup, func(st *fakeState) { st.remote = remote })
			s.put()
		}
		for range 3 {
			time.Sleep(dueAfter)
			s.clean(time.Hour, 2)
		}
		s.wantCount(segmentsDir, 2)
		s.wantCount(segmentsDir+"9-6.2/", 2)
	})
}

// Rule W8: an object gets on a list while it is uploaded. When the list is due, only an older backup needs it. The
// pass finds that backup without reading all of them, whether they are its own leader's or not.
func TestListedObjectIsNeededAgain(t *testing.T) {
	for _, newLeader := range []bool{false, true} {
		inSite(t, func(t *testing.T, s *site) {
			s.put()
			s.expire(testGroup)
			s.b.Fault(func(op buckettest.Op, _ string) error {
				if op == buckettest.OpPutIfAbsent {
					s.clean(time.Hour, 1)
				}
				return nil
			})
			s.put()
			s.b.Fault(nil)
			s.wantCount(garbageDir, 1)
			time.Sleep(dueAfter)
			for range 50 {
				s.expire(testGroup)
				s.put()
			}
			if newLeader {
				s.elect()
			}
			before := s.b.Calls(buckettest.OpRead)
			s.clean(time.Hour, 1)
			if reads := s.b.Calls(buckettest.OpRead) - before; !newLeader && reads > 6 {
				t.Errorf("the pass has read %d objects", reads)
			}
			s.wantComplete(51)
		})
	}
}

// Rule W7: a deletion arrives an hour late. Meanwhile the same bytes were uploaded again.
func TestLateDeletion(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.cl = testkit.Must(s.c.Claim(t.Context(), testGroup, 5, 1, WriteOptions{ObjectBytes: 1}))
		files := s.state(testGroup).files
		s.put()
		first := s.names(objectsDir)
		s.expire(testGroup)
		s.put()
		s.apply(testGroup, func(st *fakeState) { st.files = files })
		s.put()
		for _, name := range first {
			s.b.Lose(name)
		}
		s.wantStored(testGroup)
	})
}

// Rule W6: a pass writes and deletes only in its own folder, also if a list names other objects.
func TestPassStaysInItsFolder(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		others := []string{"other/groups/7/objects/" + Sum{}.String(), testCluster + "/groups/77/segments/0-1.1/0"}
		for _, name := range others {
			testkit.NoErr(t, s.b.Put(t.Context(), name, []byte("x")))
		}
		list := encodeGarbage(0, time.Now(), []string{"../../../" + others[0], others[1], objectsDir + Sum{}.String()})
		testkit.NoErr(t, s.b.Put(t.Context(), s.c.groupDir(testGroup)+garbageDir+"1", list))
		s.b.Fault(func(_ buckettest.Op, name string) error {
			if !strings.HasPrefix(name, s.c.groupDir(testGroup)) || strings.Contains(name, "..") {
				t.Errorf("request for %s", name)
			}
			return nil
		})
		s.put()
		time.Sleep(dueAfter)
		s.clean(time.Hour, 1)
		s.wantCount(garbageDir, 0)
	})
}

// Each object may belong to a manifest that cannot be read, so all stay until that manifest is too old.
func TestUnreadableManifestKeepsAll(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.put()
		s.expire(testGroup)
		up := s.put()
		s.clean(time.Hour, 1)
		s.b.Flip(up.Ref.Object, 100)
		time.Sleep(dueAfter)
		if got := s.clean(time.Hour, 1); got.objects+got.backups != 0 || got.newest >= up.Ref.Index {
			t.Fatalf("%+v", got)
		}
		s.elect()
		s.put()
		for range 3 {
			time.Sleep(dueAfter)
			s.clean(time.Hour, 1)
		}
		s.wantComplete(1)
		s.wantCount(garbageDir, 0)
	})
}

// Incomplete backups are not in the number of backups that stay.
func TestIncompleteBackupsDoNotCount(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.put()
		s.expire(testGroup)
		complete := s.put().Ref.Index
		before := s.names(objectsDir)
		s.expire(testGroup)
		s.put()
		for _, name := range s.names(objectsDir) {
			if !slices.Contains(before, name) {
				s.b.Lose(name)
			}
		}
		time.Sleep(dueAfter)
		if got := s.clean(time.Hour, 1); got.backups != 1 || got.newest != complete {
			t.Fatalf("%+v", got)
		}
	})
}

// A damaged garbage list is replaced. One of a newer release ends the pass.
func TestBadGarbageLists(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.put()
		s.expire(testGroup)
		s.put()
		s.clean(time.Hour, 1)
		s.b.Flip(s.names(garbageDir)[0], 40)
		for range 2 {
			time.Sleep(dueAfter)
			s.clean(time.Hour, 1)
		}
		s.wantCount("", 3)
		testkit.NoErr(t, s.b.Put(t.Context(), s.c.groupDir(testGroup)+garbageDir+"1", []byte(garbageMagic+"\x02")))
		_, err := s.cl.clean(t.Context(), cleanOptions{count: 1, led: s.state(testGroup).Led, groups: s.fakeNode})
		testkit.WantErr(t, err, codec.ErrNewer)
	})
}

// A leader of release 0.5 stops at a higher claim, and relies on the same. So a leader claims before it uploads, and
// deletes only shortly after a confirmation.
func TestBesideOlderLeaders(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		for range 30 {
			s.expire(testGroup)
			s.put()
		}
		if claim := s.b.Bytes(s.cl.name(termsDir, 6)); string(claim) != "node 1\n" {
			t.Fatalf("the claim is %q", claim)
		}
		time.Sleep(dueAfter)
		s.b.Fault(func(op buckettest.Op, _ string) error {
			if op == buckettest.OpDelete {
				s.deposed.Store(true)
				time.Sleep(time.Second)
			}
			return nil
		})
		opt := cleanOptions{count: 1, led: s.state(testGroup).Led, groups: s.fakeNode}
		if got, err := s.cl.clean(t.Context(), opt); !errors.Is(err, ErrNotLed) || got.backups != 10 {
			t.Fatalf("%+v, %v", got, err)
		}
		s.deposed.Store(false)
		testkit.Must(s.c.Claim(t.Context(), testGroup, 7, 2, WriteOptions{}))
		_, err := s.cl.clean(t.Context(), opt)
		testkit.WantErr(t, err, ErrDeposed)
		_, err = s.c.Claim(t.Context(), testGroup, 6, 1, WriteOptions{})
		testkit.WantErr(t, err, ErrDeposed)
	})
}

// Forget leaves one backup without any old byte, the folders of the state, and one that is being uploaded.
func TestForget(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		m := s.manage(ManagerOptions{})
		secret := s.state(testGroup).files[0].data
		s.apply(testGroup, func(st *fakeState) { st.files = append(st.files, fakeFile{"9.log", []byte("stays")}) })
		s.pass(time.Minute)
		for _, folder := range []string{"0-5.1", "10-5.2", "20-5.3"} {
			s.putFolder(folder)
		}
		s.apply(testGroup, func(st *fakeState) { st.files, st.remote, st.first = st.files[1:], []string{"10-5.2"}, 10 })
		_, freed, err := m.Forget(t.Context(), s.state(testGroup).Led)
		if err != nil || freed < int64(len(secret)) {
			t.Fatalf("freed %d bytes, %v", freed, err)
		}
		s.wantStored(testGroup)
		s.wantComplete(1)
		s.wantCount(segmentsDir, 4)
		s.wantCount(segmentsDir+"0-5.1/", 0)
		for _, name := range s.names("") {
			if bytes.Contains(s.b.Bytes(name), secret) {
				t.Errorf("%s has removed records", name)
			}
		}
	})
}

func FuzzGarbage(f *testing.F) {
	testkit.AddCorpus(f)
	example := encodeGarbage(7, time.UnixMilli(9), []string{"segments/0-1.1"})
	const want = "6368726f6e7773740100000000000000070000000000000009000000010e7365676d656e74732f302d312e319e65062d"
	if got := fmt.Sprintf("%x", example); got != want {
		f.Errorf("the format has changed: %s", got)
	}
	f.Add(example)
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		l, err := decodeGarbage(b)
		if err != nil {
			return
		}
		again, err := decodeGarbage(encodeGarbage(l.index, time.Time{}, l.names))
		if len(l.names) > 0 && (err != nil || again.index != l.index || !slices.Equal(again.names, l.names)) {
			t.Fatalf("%+v became %+v, %v", l, again, err)
		}
	})
}

// TestKeptObjects: stores have these bytes, so they never change.
func TestKeptObjects(t *testing.T) {
	const note = "6368726f6e6d6f6d01000000020000000000000001000000000000000700000000000000090000000000000000d5b12d" +
		"d9"
	const garbage = "6368726f6e77737401000000000000000500000000000003e8000000020a6f626a656374732f61620e7365676d656e74" +
		"732f302d322e313027ba0f"
	groups, listed := map[ident.RaftGroupID]ident.Index{1: 7, 9: 0}, []string{"objects/ab", "segments/0-2.1"}
	b := encodeNote(groups)
	if got, err := decodeNote(b); hex.EncodeToString(b) != note || !maps.Equal(got, groups) {
		t.Errorf("the note %x is read as %v: %v", b, got, err)
	}
	b = encodeGarbage(5, time.UnixMilli(1000), listed)
	got, err := decodeGarbage(b)
	if hex.EncodeToString(b) != garbage || got.index != 5 || !slices.Equal(got.names, listed) {
		t.Errorf("the garbage list %x is read as %+v: %v", b, got, err)
	}
}
