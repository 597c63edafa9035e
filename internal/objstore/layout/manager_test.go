package layout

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

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
)

// minute returns the last full minute.
func minute() time.Time { return time.Now().Truncate(time.Minute) }

// slow makes each write of an object with backup bytes take some time.
func (s *site) slow(d time.Duration) {
	s.b.Fault(func(op buckettest.Op, name string) error {
		if op == buckettest.OpPut && strings.Contains(name, objectsDir) {
			time.Sleep(d)
		}
		return nil
	})
}

// Rule P1: all changed groups are captured at the full minute, however long their uploads wait. The note also names
// the idle groups, which are not captured.
func TestRestorePoints(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		busy := []ident.RaftGroupID{testGroup, 8, 9, 10, 11}
		for _, g := range append(busy[1:], 12) {
			s.lead(g, ident.KindPartition, 5)
		}
		s.pass(17 * time.Second)
		m := s.manage(ManagerOptions{})
		s.slow(3 * time.Second)
		s.pass(93 * time.Second)
		want := map[ident.RaftGroupID]ident.Index{12: 1}
		for _, g := range busy {
			s.write(g, 100)
			want[g] = s.state(g).Applied
		}
		before := s.captures.Load()
		s.pass(10*time.Second + time.Millisecond)
		for _, g := range busy {
			s.write(g, 100)
		}
		s.pass(30 * time.Second)
		if got := s.noted(minute()); !maps.Equal(got, want) || s.captures.Load()-before != 5 {
			t.Fatalf("the note has %v after %d captures, want %v", got, s.captures.Load()-before, want)
		}
		for _, g := range busy {
			man := testkit.Must(s.c.Newest(t.Context(), g, nil))
			if man.Index != want[g] || !man.CreatedAt.Equal(minute()) {
				t.Errorf("group %d: %+v", g, man.Info)
			}
		}
		if st := m.Stats(); st.LastRestorePoint != minute().Unix() || st.Missed+st.Failures != 0 || st.Behind != 0 {
			t.Errorf("%+v", st)
		}
	})
}

// A busy group costs two writes a minute, and only its new bytes and its last chunk are read from the disk.
func TestRequestsOfABusyMinute(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.write(testGroup, 5*mib)
		s.manage(ManagerOptions{})
		s.pass(90 * time.Second)
		var mu sync.Mutex
		got := map[string]int{}
		s.b.Fault(func(op buckettest.Op, name string) error {
			mu.Lock()
			defer mu.Unlock()
			parts := strings.Split(name, "/")
			got[fmt.Sprint(op, " ", parts[len(parts)-2])]++
			return nil
		})
		s.write(testGroup, 1000)
		s.read.Store(0)
		s.pass(time.Minute)
		s.b.Fault(nil)
		want := map[string]int{
			"put objects": 1, "put-if-absent manifests": 1, "put moments": 1, "list nodes": got["list nodes"],
			"list objects": 2, "read manifests": 2, // audits
		}
		if !maps.Equal(got, want) || got["list nodes"] > 3 || s.read.Load() > mib {
			t.Errorf("requests %v, %d bytes read", got, s.read.Load())
		}
		s.wantStored(testGroup)
	})
}

// Rule P9: more partitions get fewer restore points, unless the interval is set.
func TestIntervalFollowsThePartitions(t *testing.T) {
	s := newSite(t)
	s.nodes = []ident.NodeID{1, 2, 3}
	auto := NewManager(ManagerOptions{Cluster: s.c, RaftGroups: s.fakeNode})
	set := NewManager(ManagerOptions{Cluster: s.c, RaftGroups: s.fakeNode, Interval: 7 * time.Second})
	for total, want := range map[int]time.Duration{
		900: time.Minute, 903: 5 * time.Minute, 4500: 5 * time.Minute, 10_000: 15 * time.Minute, 13_503: time.Hour,
	} {
		s.total = total
		if auto.interval() != want || set.interval() != 7*time.Second {
			t.Errorf("%d groups: %v and %v", total, auto.interval(), set.interval())
		}
	}
}

// The metadata, a new leader and a partition's first record do not wait for a distant restore point. Other changes do.
func TestUploadsBetweenRestorePoints(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.lead(ident.MetaRaftGroup, ident.KindMetadata, 5)
		s.lead(8, ident.KindPartition, 5)
		s.manage(ManagerOptions{Interval: time.Hour})
		for range 3 {
			s.apply(ident.MetaRaftGroup, func(*fakeState) {})
			s.pass(promptEvery)
			s.wantStored(ident.MetaRaftGroup)
		}
		s.pass(firstWithin)
		s.wantStored(testGroup)
		s.write(testGroup, 100)
		s.write(8, 100)
		s.pass(firstWithin)
		s.wantStored(8)
		if s.stored(testGroup) {
			t.Error("a partition was uploaded between two moments")
		}
		s.lead(testGroup, ident.KindPartition, 6)
		s.apply(testGroup, func(st *fakeState) { st.Checkpoint = st.Applied })
		s.pass(lookEvery)
		s.wantStored(testGroup)
	})
}

// Rule P11: a leader that is deposed without knowing it vouches neither for a changed group nor for an idle one.
func TestDeposedLeaderVouchesForNothing(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.lead(8, ident.KindPartition, 5)
		s.manage(ManagerOptions{})
		s.pass(90 * time.Second)
		if got := s.noted(minute()); len(got) != 2 {
			t.Fatalf("the note has %v", got)
		}
		s.deposed.Store(true)
		s.write(testGroup, 100)
		s.pass(time.Minute)
		if got := s.noted(minute()); len(got) != 0 || s.stored(testGroup) {
			t.Fatalf("the note has %v", got)
		}
	})
}

// A capture that comes late is uploaded with its real time, and does not cover the restore point.
func TestLateCapture(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		m := s.manage(ManagerOptions{})
		s.pass(time.Minute - time.Millisecond)
		s.ahead.Store(int64(20 * time.Second))
		s.pass(time.Second)
		s.wantStored(testGroup)
		st, at := m.Stats(), s.times()[0].Sub(minute())
		if len(s.noted(minute())) != 0 || at != 20*time.Second || st.Missed != 1 || st.Spread != 20*time.Second {
			t.Errorf("the snapshot is %v late, %+v", at, st)
		}
		if st.ClockAhead != 20*time.Second {
			t.Errorf("the clock is %v ahead", st.ClockAhead)
		}
	})
}

// Rule P8: while the store hangs, no capture outlasts the next restore point, or some seconds of a nearly full disk.
func TestCapturesEnd(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		for g := range ident.RaftGroupID(5) {
			s.lead(10+g, ident.KindPartition, 5)
		}
		s.manage(ManagerOptions{})
		s.pass(30 * time.Second)
		s.b.Fault(func(buckettest.Op, string) error { return buckettest.ErrHang })
		s.pass(3 * time.Minute)
		if n := s.held.Load(); n != 6 {
			t.Errorf("%d captures of 6 groups", n)
		}
		s.short.Store(true)
		s.pass(shortHold)
		if n := s.held.Load(); n != 0 {
			t.Errorf("%d captures on a full disk", n)
		}
	})
}

// Rule P8: captures do not wait for a store that fails again and again.
func TestCapturesEndWhileTheStoreFails(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		for g := range ident.RaftGroupID(30) {
			s.lead(10+g, ident.KindPartition, 5)
		}
		s.manage(ManagerOptions{})
		s.pass(30 * time.Second)
		s.b.ReadOnly(true)
		s.pass(time.Minute)
		if n := s.held.Load(); n != 0 {
			t.Errorf("%d captures wait", n)
		}
	})
}

// An upload that takes several intervals ends, also if the leader changes more often. It sends each byte once, and
// smaller groups get their turns meanwhile.
func TestSlowUploadEnds(t *testing.T) {
	for _, newLeaders := range []bool{false, true} {
		inSite(t, func(t *testing.T, s *site) {
			s.write(testGroup, 8*mib)
			s.lead(8, ident.KindPartition, 5)
			s.slow(25 * time.Second)
			m := s.manage(ManagerOptions{MaxConcurrent: 1, Write: WriteOptions{ObjectBytes: mib}})
			s.pass(time.Minute - time.Second)
			for i := range ident.Term(10) {
				if len(s.names(manifestsDir)) == 0 {
					s.write(testGroup, 10)
					s.write(8, 10)
				}
				if newLeaders && i%3 == 2 {
					s.lead(testGroup, ident.KindPartition, 6+i)
				}
				s.pass(time.Minute)
			}
			s.pass(2 * time.Minute)
			s.wantStored(testGroup)
			small := len(testkit.Must(s.c.Backups(t.Context(), 8)))
			if st := m.Stats(); st.BytesSent > 9*mib && !newLeaders || st.BytesSent > 13*mib || small < 2 {
				t.Errorf("%d snapshots of the small group, %+v", small, st)
			}
		})
	}
}

// The store fails in several ways. Each try is one line in the log, the pauses grow, and no restore point is noted.
// After the store works again, so does the Manager.
func TestManagerAndBadStores(t *testing.T) {
	for name, err := range map[string]error{
		"fails": errors.New("out of order"), "hangs": buckettest.ErrHang, "is read-only": nil,
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, func(t *testing.T, s *site) {
				m := s.manage(ManagerOptions{Interval: 15 * time.Minute, Write: WriteOptions{Grace: 10 * time.Minute}})
				s.pass(time.Second)
				s.b.Fault(func(buckettest.Op, string) error { return err })
				s.b.ReadOnly(err == nil)
				s.pass(time.Hour)
				st, lines := m.Stats(), strings.Count(s.log.String(), "Failed to upload")
				if lines == 0 || lines > 30 || int64(lines) != st.Failures || st.Behind != 1 {
					t.Fatalf("%+v\n%s", st, s.log.String())
				}
				if notes := s.b.Names(s.c.restorePointsDir()); len(notes) > 0 {
					t.Fatalf("notes: %v", notes)
				}
				s.b.Fault(nil)
				s.b.ReadOnly(false)
				s.pass(15 * time.Minute)
				s.wantStored(testGroup)
				if st := m.Stats(); st.Behind != 0 || len(s.noted(minute())) != 1 {
					t.Fatalf("%+v\n%s", st, s.log.String())
				}
			})
		})
	}
}

// A leader lists nothing for its uploads. It notices lost objects on request, in a cleaning pass, and when the store
// was exchanged. It sends only the lost bytes again.
func TestLostObjectsAreReplaced(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.write(testGroup, mib)
		m := s.manage(ManagerOptions{Interval: time.Hour})
		s.pass(2 * time.Minute)
		first := s.names(objectsDir)
		lose := func(names, but []string) {
			for _, name := range names {
				if !slices.Contains(but, name) {
					s.b.Lose(name)
				}
			}
			if s.stored(testGroup) {
				t.Fatal("nothing was lost")
			}
		}
		s.write(testGroup, 100)
		testkit.Must(m.Upload(t.Context(), s.state(testGroup).Led))
		sent := m.Stats().BytesSent
		lose(s.names(objectsDir), first)
		testkit.Must(m.Upload(t.Context(), s.state(testGroup).Led))
		s.wantStored(testGroup)
		if again := m.Stats().BytesSent - sent; again > 1000 {
			t.Errorf("%d bytes were sent again", again)
		}
		lose(s.names(objectsDir), nil)
		s.pass(cleanEvery)
		s.wantStored(testGroup)
		lose(s.b.Names(""), nil)
		s.pass(marksEvery + lookEvery)
		s.wantStored(testGroup)
		if len(s.b.Names(s.c.topicObject("tid"))) != 1 {
			t.Error("the topic is not described again")
		}
	})
}

// Leaders that change each hour still clean, and the garbage of a quiet group goes. Rule P10: the past of the metadata
// and of the consumer groups stays longer.
func TestCleaningHappens(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		kinds := map[ident.RaftGroupID]ident.RaftGroupKind{
			testGroup: ident.KindPartition, ident.MetaRaftGroup: ident.KindMetadata, 2: ident.KindOffsets,
		}
		for g, kind := range kinds {
			s.lead(g, kind, 5)
		}
		s.elect()
		first := s.put().Ref.Object
		objects := s.names(objectsDir)
		for _, g := range []ident.RaftGroupID{ident.MetaRaftGroup, 2} {
			cl := testkit.Must(s.c.Claim(t.Context(), g, 5, 1, WriteOptions{}))
			for range 2 {
				s.expire(g)
				testkit.Must(s.capture(g).upload(t.Context(), cl, time.Now()))
			}
		}
		s.expire(testGroup)
		s.manage(ManagerOptions{Interval: time.Hour, Count: 1, Keep: time.Hour})
		for term := range ident.Term(7) {
			s.lead(testGroup, ident.KindPartition, 7+term)
			s.pass(time.Hour)
		}
		s.wantCount(garbageDir, 1)
		s.pass(dueAfter + cleanEvery)
		if s.b.Bytes(first) != nil || s.b.Bytes(objects[0]) != nil {
			t.Errorf("the first snapshot is still there: %v", s.names(""))
		}
		for _, g := range []ident.RaftGroupID{ident.MetaRaftGroup, 2} {
			if refs := testkit.Must(s.c.Backups(t.Context(), g)); len(refs) < 2 {
				t.Errorf("group %d has %d snapshots", g, len(refs))
			}
		}
		if notes := s.b.Names(s.c.restorePointsDir()); len(notes) > 3 {
			t.Errorf("%d notes", len(notes))
		}
	})
}

// An upload on request has its real time, and does not displace the capture of a restore point that still waits.
func TestUploadOnRequest(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		s.lead(6, ident.KindPartition, 5)
		s.states[0], s.states[1] = s.states[1], s.states[0] // testGroup waits for the other one
		s.slow(10 * time.Second)
		m := s.manage(ManagerOptions{MaxConcurrent: 1})
		s.pass(time.Minute + time.Second)
		atRestorePoint := s.state(testGroup).Applied
		s.write(testGroup, 100)
		asked := time.Now()
		ref := testkit.Must(m.Upload(t.Context(), s.state(testGroup).Led))
		s.pass(30 * time.Second)
		s.wantStored(testGroup)
		s.wantComplete(2)
		times := s.times()
		if ref.Index != atRestorePoint+1 || !times[1].Equal(asked) || s.noted(minute())[testGroup] != atRestorePoint {
			t.Fatalf("%+v, times %v, note %v", ref, times, s.noted(minute()))
		}
		s.b.Fault(func(buckettest.Op, string) error { return buckettest.ErrHang })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := m.Upload(ctx, s.state(testGroup).Led)
		testkit.WantErr(t, err, context.DeadlineExceeded)
	})
}

// A new leader reads little at first. Over time it replaces bytes that a damaged replica has uploaded.
func TestNewLeaderComparesGradually(t *testing.T) {
	inSite(t, func(t *testing.T, s *site) {
		const chunks = compareChunks + 4
		s.write(testGroup, chunks*mib)
		data := s.state(testGroup).files[0].data
		data[(chunks-2)*mib] ^= 1
		s.put()
		data[(chunks-2)*mib] ^= 1
		s.elect()
		s.read.Store(0)
		if up := s.put(); s.read.Load() > (compareChunks+1)*mib || up.BytesSent > 1000 {
			t.Fatalf("%d bytes read, %+v", s.read.Load(), up)
		}
		s.write(testGroup, 10)
		s.put()
		s.wantStored(testGroup)
	})
}
