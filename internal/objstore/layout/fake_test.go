package layout

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/raft/checkpoint"
)

// fakeState is the state of a group. Its blob has the names of the remote folders.
type fakeState struct {
	Led
	files  []fakeFile
	remote []string
	first  int64
}

type fakeFile struct {
	name string
	data []byte
}

// fakeNode implements RaftGroups.
type fakeNode struct {
	mu     sync.Mutex
	states []fakeState
	nodes  []ident.NodeID
	// total replaces the number of groups in the metadata.
	total int

	// deposed: other nodes lead, and this one does not know it.
	deposed, short atomic.Bool
	// ahead is the error of the node's clock.
	ahead atomic.Int64
	// captures counts all of them, held those that have not ended, and read the bytes of data files.
	captures, held, read atomic.Int64
}

// lead adds a group, or gives it a new term.
func (n *fakeNode) lead(g ident.RaftGroupID, kind ident.RaftGroupKind, term ident.Term) {
	n.mu.Lock()
	if !slices.ContainsFunc(n.states, func(s fakeState) bool { return s.RaftGroup == g }) {
		n.states = append(n.states, fakeState{Led: Led{RaftGroup: g, Kind: kind, Name: fmt.Sprintf("orders-%d", g)}})
	}
	n.mu.Unlock()
	n.apply(g, func(s *fakeState) { s.Term = term })
}

// apply changes a group by one entry.
func (n *fakeNode) apply(g ident.RaftGroupID, change func(*fakeState)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := &n.states[slices.IndexFunc(n.states, func(s fakeState) bool { return s.RaftGroup == g })]
	s.Applied++
	s.files, s.remote = slices.Clone(s.files), slices.Clone(s.remote) // captures keep the old ones
	change(s)
}

// write appends bytes to the last file of a group.
func (n *fakeNode) write(g ident.RaftGroupID, size int) {
	n.apply(g, func(s *fakeState) {
		if len(s.files) == 0 {
			s.files = []fakeFile{{name: fmt.Sprintf("%d.log", s.Applied)}}
		}
		f := &s.files[len(s.files)-1]
		f.data = append(f.data, testkit.Noise(uint64(s.Applied), size)...)
	})
}

// expire removes all records of a group, and writes new ones.
func (n *fakeNode) expire(g ident.RaftGroupID) {
	n.apply(g, func(s *fakeState) { s.files = nil })
	n.write(g, 100)
}

func (n *fakeNode) state(g ident.RaftGroupID) fakeState {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.states[slices.IndexFunc(n.states, func(s fakeState) bool { return s.RaftGroup == g })]
}

func (n *fakeNode) wall() time.Time { return time.Now().Add(time.Duration(n.ahead.Load())) }

func (n *fakeNode) Led() (led []Led) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, s := range n.states {
		if s.Term != 0 {
			led = append(led, s.Led)
		}
	}
	return led
}

func (n *fakeNode) Nodes() map[ident.NodeID]bool { return fixedNodes{nodes: n.nodes}.Nodes() }

func (n *fakeNode) Count() (groups, nodes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return max(n.total, len(n.states)), len(n.nodes)
}

func (n *fakeNode) Topic(Led) *Topic { return &Topic{ID: "tid", Name: "orders"} }
func (n *fakeNode) DiskShort() bool  { return n.short.Load() }

func (n *fakeNode) Confirm(_ context.Context, l Led) error {
	if n.deposed.Load() || n.state(l.RaftGroup).Term != l.Term {
		return ErrNotLed
	}
	return nil
}

func (n *fakeNode) RemoteState(ctx context.Context, l Led) (RemoteState, error) {
	s := n.state(l.RaftGroup)
	return RemoteState{Folders: s.remote, Index: s.Applied, FirstOffset: s.first}, n.Confirm(ctx, l)
}

func (n *fakeNode) RemoteFolders(blob []byte) ([]string, error) {
	return strings.Fields(string(blob)), nil
}

func (n *fakeNode) Capture(l Led, done func(Capture, error)) { done(n.capture(l.RaftGroup), nil) }

func (n *fakeNode) capture(g ident.RaftGroupID) *fakeCapture {
	n.captures.Add(1)
	n.held.Add(1)
	return &fakeCapture{fakeState: n.state(g), n: n}
}

type fakeCapture struct {
	fakeState
	n        *fakeNode
	file     []byte
	released atomic.Bool
}

func (c *fakeCapture) Index() ident.Index { return c.Applied }

func (c *fakeCapture) Release() {
	if !c.released.Swap(true) {
		c.n.held.Add(-1)
	}
}

func (c *fakeCapture) Open(at time.Time) (Info, []checkpoint.DataFile, error) {
	if c.released.Load() {
		return Info{}, nil, ErrReleased
	}
	ck := checkpoint.Checkpoint{Group: c.RaftGroup, Point: checkpoint.Point{Index: c.Applied, Term: 1}, CreatedAt: at}
	for _, f := range c.files {
		ck.Files = append(ck.Files, checkpoint.DataFile{Name: f.name, Size: int64(len(f.data))})
	}
	c.file = testkit.Must(checkpoint.Encode(ck, checkpoint.None,
		strings.NewReader(strings.Join(c.remote, " ")).WriteTo))
	info := Info{Name: c.Name, Kind: c.Kind, Index: c.Applied, Term: 1, CreatedAt: at, NextOffset: int64(len(c.files))}
	return info, append([]checkpoint.DataFile{{Name: checkpoint.FileName, Size: int64(len(c.file))}}, ck.Files...), nil
}

func (c *fakeCapture) ReadPinned(_ context.Context, file string, p []byte, off int64) error {
	if file == checkpoint.FileName {
		copy(p, c.file[off:])
		return nil
	}
	if c.released.Load() {
		return ErrReleased
	}
	c.n.read.Add(int64(len(p)))
	copy(p, c.files[slices.IndexFunc(c.files, func(f fakeFile) bool { return f.name == file })].data[off:])
	return nil
}

// upload uploads the capture as a backup of the time at.
func (c *fakeCapture) upload(ctx context.Context, cl *Claim, at time.Time) (Uploaded, error) {
	defer c.Release()
	info, files, err := c.Open(at)
	if err != nil {
		return Uploaded{}, err
	}
	return cl.Upload(ctx, info, files, c)
}

// lockedLog has the log of a Manager.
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

// site is a node that leads testGroup in term 5, and a store. Its tests run in virtual time, which begins at midnight.
type site struct {
	*fakeNode
	t   *testing.T
	b   *buckettest.Mem
	c   *Cluster
	log lockedLog
	// cl is the claim of tests without a Manager.
	cl *Claim
}

func newSite(t *testing.T) *site {
	s := &site{fakeNode: &fakeNode{nodes: []ident.NodeID{1}}, t: t, b: buckettest.NewMem()}
	s.c = testkit.Must(New(s.b).Cluster(testCluster))
	s.lead(testGroup, ident.KindPartition, 5)
	s.write(testGroup, 100)
	return s
}

// inSite runs a test in virtual time.
func inSite(t *testing.T, test func(t *testing.T, s *site)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newSite(t)) })
}

// manage runs the Manager of node 1 until the test ends. Then no capture may be left.
func (s *site) manage(opt ManagerOptions) *Manager {
	opt.Cluster, opt.Node, opt.RaftGroups = s.c, 1, s.fakeNode
	opt.Wall, opt.Logger = s.wall, slog.New(slog.NewTextHandler(&s.log, nil))
	m := NewManager(opt)
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	s.t.Cleanup(func() {
		cancel()
		running.Wait()
		if n := s.held.Load(); n != 0 {
			s.t.Errorf("%d captures have not ended", n)
		}
	})
	return m
}

// pass lets time pass.
func (s *site) pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// elect gives testGroup a new leader without a Manager.
func (s *site) elect() {
	term := s.state(testGroup).Term + 1
	s.lead(testGroup, ident.KindPartition, term)
	s.cl = testkit.Must(s.c.Claim(s.t.Context(), testGroup, term, 1, WriteOptions{}))
}

// put uploads the present state of testGroup.
func (s *site) put() Uploaded {
	if s.cl == nil {
		s.elect()
	}
	return testkit.Must(s.capture(testGroup).upload(s.t.Context(), s.cl, s.wall()))
}

// clean runs a cleaning pass of testGroup.
func (s *site) clean(keep time.Duration, count int) cleaned {
	opt := cleanOptions{keep: keep, count: count, led: s.state(testGroup).Led, groups: s.fakeNode}
	return testkit.Must(s.cl.clean(s.t.Context(), opt))
}

// names returns the objects in a directory of testGroup.
func (s *site) names(dir string) []string { return s.b.Names(s.c.groupDir(testGroup) + dir) }

// putFolder writes the objects of a remote segment of testGroup.
func (s *site) putFolder(folder string) {
	for _, name := range []string{"0", indexObject} {
		testkit.NoErr(s.t, s.b.Put(s.t.Context(), s.c.groupDir(testGroup)+segmentsDir+folder+"/"+name, []byte("x")))
	}
}

// stored reports whether the newest backup of a group is complete and has the present state.
func (s *site) stored(g ident.RaftGroupID) bool {
	want := s.state(g)
	m, err := s.c.NewestComplete(s.t.Context(), g)
	if err != nil || m.Index != want.Applied {
		return false
	}
	return !slices.ContainsFunc(want.files, func(f fakeFile) bool {
		got, err := io.ReadAll(testkit.Must(s.c.Open(s.t.Context(), m, f.name)))
		return err != nil || !bytes.Equal(got, f.data)
	})
}

func (s *site) wantStored(g ident.RaftGroupID) {
	s.t.Helper()
	if !s.stored(g) {
		s.t.Fatalf("the store lacks the state of group %d at %s\n%s", g, time.Now().UTC(), s.log.String())
	}
}

// noted returns the groups that the notes of a restore point name.
func (s *site) noted(at time.Time) map[ident.RaftGroupID]ident.Index {
	all, _, err := s.c.listRestorePoints(s.t.Context())
	testkit.NoErr(s.t, err)
	for _, m := range all {
		if m.At.Equal(at) {
			return testkit.Must(s.c.readNote(s.t.Context(), m.notes[0]))
		}
	}
	return nil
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

func (n *fakeNode) LedMetadata() (Led, bool) {
	for _, l := range n.Led() {
		if l.Kind == ident.KindMetadata {
			return l, true
		}
	}
	return Led{}, false
}
