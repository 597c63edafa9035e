package fakeleader

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/cleaner"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
)

// lockedLog has the log of a Scheduler.
type lockedLog struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// Site is a node that leads Group in term 5, and a store. Its tests run in virtual time, which begins at midnight.
type Site struct {
	*Node
	T       *testing.T
	Bucket  *buckettest.Mem
	Cluster *layout.Cluster
	Log     lockedLog
	// Claim is the claim of tests without a Scheduler.
	Claim *layout.Claim
}

// NewSite returns a Site whose group has some records.
func NewSite(t *testing.T) *Site {
	s := &Site{Node: &Node{NodeIDs: []ident.NodeID{1}}, T: t, Bucket: buckettest.NewMem()}
	s.Cluster = testkit.Must(layout.New(s.Bucket).Cluster(ClusterID))
	s.Lead(Group, ident.KindPartition, 5)
	s.Write(Group, 100)
	return s
}

// Run runs a test in virtual time.
func Run(t *testing.T, test func(t *testing.T, s *Site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, NewSite(t)) })
}

// Schedule runs the Scheduler of node 1 until the test ends. Then no capture may be left.
func (s *Site) Schedule(opt scheduler.Options) *scheduler.Scheduler {
	opt.Cluster, opt.Node, opt.RaftGroups = s.Cluster, 1, s.Node
	opt.Wall, opt.Logger = s.wall, slog.New(slog.NewTextHandler(&s.Log, nil))
	m := scheduler.New(opt)
	ctx, cancel := context.WithCancel(s.T.Context())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	s.T.Cleanup(func() {
		cancel()
		running.Wait()
		if n := s.Held.Load(); n != 0 {
			s.T.Errorf("%d captures have not ended", n)
		}
	})
	return m
}

// Pass lets time pass.
func (s *Site) Pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// Elect gives Group a new leader without a Scheduler.
func (s *Site) Elect() {
	term := s.State(Group).Term + 1
	s.Lead(Group, ident.KindPartition, term)
	s.Claim = testkit.Must(s.Cluster.Claim(s.T.Context(), Group, term, 1, layout.WriteOptions{}))
}

// Put uploads the present state of Group.
func (s *Site) Put() layout.Uploaded {
	if s.Claim == nil {
		s.Elect()
	}
	return testkit.Must(s.CaptureNow(Group).Upload(s.T.Context(), s.Claim, s.wall()))
}

// Leader returns the present leader of Group.
func (s *Site) Leader() cleaner.Leader {
	return scheduler.Leader{RaftGroups: s.Node, Group: s.State(Group).Led}
}

// Clean runs a cleaning pass of Group.
func (s *Site) Clean(keep time.Duration, count int) cleaner.Result {
	opt := cleaner.Options{Keep: keep, Count: count, Leader: s.Leader()}
	return testkit.Must(cleaner.Clean(s.T.Context(), s.Claim, opt))
}

// Names returns the objects in a directory of Group.
func (s *Site) Names(dir string) []string { return s.Bucket.Names(s.Cluster.GroupDir(Group) + dir) }

// PutFolder writes the objects of a remote segment of Group.
func (s *Site) PutFolder(folder string) {
	dir := s.Cluster.GroupDir(Group) + layout.SegmentsDir + folder + "/"
	for _, name := range []string{"0", "index"} {
		testkit.NoErr(s.T, s.Bucket.Put(s.T.Context(), dir+name, []byte("x")))
	}
}

// Stored reports whether the newest backup of a group is complete and has the present state.
func (s *Site) Stored(g ident.RaftGroupID) bool {
	want := s.State(g)
	m, err := s.Cluster.NewestComplete(s.T.Context(), g)
	if err != nil || m.Index != want.Applied {
		return false
	}
	return !slices.ContainsFunc(want.Files, func(f File) bool {
		got, err := io.ReadAll(testkit.Must(s.Cluster.Open(s.T.Context(), m, f.Name)))
		return err != nil || !bytes.Equal(got, f.Data)
	})
}

// WantStored ends the test unless the group is stored.
func (s *Site) WantStored(g ident.RaftGroupID) {
	s.T.Helper()
	if !s.Stored(g) {
		s.T.Fatalf("the store lacks the state of group %d at %s\n%s", g, time.Now().UTC(), s.Log.String())
	}
}

// Noted returns the groups that the notes of a recovery point name.
func (s *Site) Noted(at time.Time) map[ident.RaftGroupID]ident.Index {
	all, _, err := s.Cluster.ListRecoveryPoints(s.T.Context())
	testkit.NoErr(s.T, err)
	for _, m := range all {
		if m.At.Equal(at) {
			return testkit.Must(s.Cluster.ReadRecoveryPoint(s.T.Context(), m)).RaftGroups
		}
	}
	return nil
}

// Times returns the times of the backups of Group, the oldest first.
func (s *Site) Times() (times []time.Time) {
	for _, r := range slices.Backward(testkit.Must(s.Cluster.Backups(s.T.Context(), Group))) {
		times = append(times, testkit.Must(s.Cluster.Manifest(s.T.Context(), r)).CreatedAt)
	}
	return times
}

// WantComplete checks that there are so many backups, and that none lacks an object.
func (s *Site) WantComplete(backups int) {
	s.T.Helper()
	refs := testkit.Must(s.Cluster.Backups(s.T.Context(), Group))
	for _, r := range refs {
		testkit.NoErr(s.T, s.Cluster.Check(s.T.Context(), testkit.Must(s.Cluster.Manifest(s.T.Context(), r))))
	}
	if len(refs) != backups {
		s.T.Fatalf("%d snapshots, want %d", len(refs), backups)
	}
}

// WantCount checks the number of objects in a directory of Group.
func (s *Site) WantCount(dir string, want int) {
	s.T.Helper()
	if got := s.Names(dir); len(got) != want {
		s.T.Fatalf("%s has %d objects, want %d: %v", dir, len(got), want, got)
	}
}

// Slow makes each write of an object with backup bytes take some time.
func (s *Site) Slow(d time.Duration) {
	s.Bucket.Fault(func(op buckettest.Op, name string) error {
		if op == buckettest.OpPut && strings.Contains(name, layout.ObjectsDir) {
			time.Sleep(d)
		}
		return nil
	})
}

// StaysSafe lets time pass, and checks each second that the backup is not at risk.
func (s *Site) StaysSafe(m *scheduler.Scheduler, d time.Duration) {
	s.T.Helper()
	for range d / time.Second {
		s.Pass(time.Second)
		if p := m.Stats().Progress; p.AtRisk() {
			s.T.Fatalf("a false alarm at %s: %+v\n%s", time.Now().UTC(), p, s.Log.String())
		}
	}
}

// ScheduleWith is Schedule with a policy that never changes.
func (s *Site) ScheduleWith(policy scheduler.Policy) *scheduler.Scheduler {
	return s.Schedule(scheduler.Options{Policy: func() scheduler.Policy { return policy }})
}
