package raftgroup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/raft/transport/transporttest"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the disks of a test soon become garbage
	goleak.VerifyTestMain(m)
}

const (
	testGroup   = ident.RaftGroupID(7)
	testTimeout = time.Minute // of a synctest bubble's clock
)

// cluster is a few nodes over crashable memory disks and an in-memory network,
// in a synctest bubble.
type cluster struct {
	backups  func(context.Context, ident.RaftGroupID) ([]fetch.Backup, error)
	logCache int64 // raftlog.Options.CacheBytes

	t     *testing.T
	net   *transporttest.Network
	nodes map[ident.NodeID]*node
	// tune changes a node's options before its host starts.
	tune func(*Options)
	// accepted reports whether a replica has accepted an offer. Only lateTransfers sets it.
	accepted atomic.Bool
	// hold keeps groups back after OpenAll.
	hold bool
	log  *slog.Logger
	// logWriter receives every node's log lines.
	logText *lockedBuffer
	open    OpenFunc
	// mu is held by tests that look for the leader while nodes come and go.
	mu sync.Mutex
}

// node is one node's process.
type node struct {
	c     *cluster
	id    ident.NodeID
	dirID ident.DirectoryID
	fs    *vfs.MemFS
	end   *transporttest.Node
	log   *raftlog.Log
	srv   *snapshot.Server
	rcv   *snapshot.Receiver
	host  *Host
	ready chan struct{}
	ev    *recorder
	// filter drops frames on arrival, by their items; nil: none.
	mu     sync.Mutex
	filter func(from transport.PeerInfo, it raftwire.Item) bool
	// tap sees every frame on arrival; nil: none.
	tap func(from transport.PeerInfo, frame []byte)
	// refuse returns why a call is not answered; nil: none is refused.
	refuse func(method string) error
}

type lockedBuffer struct {
	mu sync.Mutex
	b  []byte
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.b = append(l.b, p...)
	return len(p), nil
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.b)
}

// recorder remembers Events.
type recorder struct {
	mu          sync.Mutex
	quarantined map[ident.ReplicaID]error
	told        int // calls of Quarantined
	replace     map[ident.ReplicaID]string
	corruption  []CorruptionKind
	leaders     []leadership
	members     []Member
	saw         map[ident.NodeID]uint64
	fatal       error
}

func newRecorder() *recorder {
	return &recorder{
		quarantined: make(map[ident.ReplicaID]error), replace: make(map[ident.ReplicaID]string),
		saw: make(map[ident.NodeID]uint64),
	}
}

func (e *recorder) LeaderChanged(_ ident.RaftGroupID, _ ident.ReplicaID, n ident.NodeID, t ident.Term, me bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.leaders = append(e.leaders, leadership{n, t, me})
}

func (e *recorder) Quarantined(_ ident.RaftGroupID, r ident.ReplicaID, err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.quarantined[r] = err
	e.told++
}

func (e *recorder) ReplacementNeeded(_ ident.RaftGroupID, r ident.ReplicaID, why string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.replace[r] = why
}

func (e *recorder) corrupt(d Corruption) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.corruption = append(e.corruption, d.Kind)
}

// wantCorruption checks the kinds of all corruption that was reported.
func (e *recorder) wantCorruption(t *testing.T, want ...CorruptionKind) {
	t.Helper()
	e.mu.Lock()
	defer e.mu.Unlock()
	if !slices.Equal(e.corruption, want) {
		t.Errorf("reported corruption of the kinds %v, want %v", e.corruption, want)
	}
}

func (e *recorder) MembersChanged(_ ident.RaftGroupID, ms []Member) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.members = ms
}

func (e *recorder) PeerLSN(n ident.NodeID, _ ident.DirectoryID, lsn uint64) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.saw[n] = max(e.saw[n], lsn)
}

func (e *recorder) Fatal(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fatal = err
}

func (e *recorder) quarantine(r ident.ReplicaID) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.quarantined[r]
}

// inCluster runs a test in a bubble with n started nodes.
func inCluster(t *testing.T, n int, prepare func(*cluster), test func(c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, net: transporttest.NewNetwork(1), nodes: make(map[ident.NodeID]*node), open: OpenMemory}
		c.logText = &lockedBuffer{}
		var w io.Writer = c.logText
		if os.Getenv("RAFTGROUP_LOG") != "" {
			w = io.MultiWriter(w, os.Stderr)
		}
		c.log = slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug}))
		if prepare != nil {
			prepare(c)
		}
		for i := range n {
			c.boot(ident.NodeID(i+1), dirIDOf(ident.NodeID(i+1), 0), vfs.NewCrashableMem())
		}
		defer func() {
			for _, nd := range c.nodes {
				nd.stop(context.Background())
			}
			c.net.Close()
		}()
		test(c)
	})
}

// startAll releases every replica.
func startAll(h *Host) {
	for _, r := range h.Replicas() {
		h.Start(r)
	}
}

func dirIDOf(n ident.NodeID, life byte) ident.DirectoryID { return ident.DirectoryID{byte(n), life, 1} }

// boot starts a node on a disk.
func (c *cluster) boot(id ident.NodeID, dirID ident.DirectoryID, fs *vfs.MemFS) *node {
	c.t.Helper()
	nd := &node{c: c, id: id, dirID: dirID, fs: fs, ready: make(chan struct{}), ev: newRecorder()}
	c.nodes[id] = nd
	log := c.log.With("at", id)
	must(c.t, vfs.MkdirAllSync(fs, "/data"))
	var err error
	nd.log, err = raftlog.Open(raftlog.Options{
		CacheBytes: c.logCache,
		FS:         fs, Dir: "/data/raftlog", DirectoryID: dirID, Create: true, FileBytes: 256 << 10,
		MaxBytes: 8 << 20, Logger: log, HasPeers: true,
	})
	must(c.t, err)
	nd.srv = snapshot.NewServer(snapshot.ServerOptions{FS: fs, Logger: log})
	nd.rcv = snapshot.NewReceiver(snapshot.ReceiverOptions{FS: fs, Logger: log, Backups: c.backups})
	nd.end = c.net.Join(id, nd)
	o := Options{
		Node:              id,
		DirectoryID:       dirID,
		FS:                fs,
		Dir:               "/data/replicas",
		Log:               nd.log,
		Sender:            nd.end,
		Server:            nd.srv,
		Receiver:          nd.rcv,
		Events:            nd.ev,
		OnCorruption:      nd.ev.corrupt,
		Logger:            log,
		ElectionTimeout:   time.Second,
		HeartbeatInterval: 100 * time.Millisecond,
		Workers:           2,
	}
	if c.tune != nil {
		c.tune(&o)
	}
	nd.host, err = NewHost(o)
	must(c.t, err)
	close(nd.ready)
	must(c.t, nd.host.OpenAll(func(Spec) OpenFunc { return c.open }))
	if !c.hold {
		startAll(nd.host)
	}
	return nd
}

// stop ends a node in order.
func (nd *node) stop(ctx context.Context) {
	nd.c.t.Helper()
	must(nd.c.t, nd.host.Stop(ctx))
	nd.end.Close()
	must(nd.c.t, nd.srv.Close())
	must(nd.c.t, nd.log.Close())
	delete(nd.c.nodes, nd.id)
}

// kill is kill -9 and, with keep 0, a power cut: unsynced data is lost. It returns the disk that is left.
func (nd *node) kill(keep int) *vfs.MemFS {
	nd.c.t.Helper()
	nd.c.net.Kill(nd.id) // first: all promises made until now must be on the disk
	disk := nd.fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: keep, RNG: rand.New(rand.NewPCG(1, uint64(nd.id)))})
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	must(nd.c.t, nd.host.Stop(ctx))
	must(nd.c.t, nd.srv.Close())
	must(nd.c.t, nd.log.Close())
	delete(nd.c.nodes, nd.id)
	return disk
}

// The node is its transport's Handler.

func (nd *node) Hello() []byte {
	b, err := json.Marshal(transport.PeerInfo{Node: nd.id, DirectoryID: nd.dirID})
	must(nd.c.t, err)
	return b
}

func (nd *node) AcceptHello(b []byte) (p transport.PeerInfo, err error) {
	return p, json.Unmarshal(b, &p)
}

func (nd *node) Refused(ident.NodeID, transport.Refusal) {}

func (nd *node) Frame(from transport.PeerInfo, _ transport.Class, frame []byte) {
	<-nd.ready
	nd.mu.Lock()
	filter, tap := nd.filter, nd.tap
	nd.mu.Unlock()
	if tap != nil {
		tap(from, frame)
	}
	if filter != nil {
		drop := false
		_, err := raftwire.Decode(frame, func(it raftwire.Item) { drop = drop || filter(from, it) })
		if err != nil || drop {
			return
		}
	}
	if err := nd.host.HandleFrame(from, frame); err != nil {
		nd.c.t.Errorf("node %d: %v", nd.id, err)
	}
}

func (nd *node) setFilter(f func(from transport.PeerInfo, it raftwire.Item) bool) {
	nd.mu.Lock()
	nd.filter = f
	nd.mu.Unlock()
}

func (nd *node) setRefuse(f func(method string) error) {
	nd.mu.Lock()
	nd.refuse = f
	nd.mu.Unlock()
}

func (nd *node) setTap(f func(from transport.PeerInfo, frame []byte)) {
	nd.mu.Lock()
	nd.tap = f
	nd.mu.Unlock()
}

func (nd *node) Call(ctx context.Context, _ transport.PeerInfo, method string, req []byte) ([]byte, error) {
	<-nd.ready
	nd.mu.Lock()
	refuse := nd.refuse
	nd.mu.Unlock()
	if refuse != nil {
		if err := refuse(method); err != nil {
			return nil, err
		}
	}
	return nd.srv.Handle(ctx, method, req)
}

func (nd *node) PeerUp(p transport.PeerInfo) { <-nd.ready; nd.host.PeerUp(p) }
func (nd *node) PeerDown(peer ident.NodeID)  { <-nd.ready; nd.host.PeerDown(peer) }

// replica returns the test group's replica.
func (nd *node) replica() *Replica { return nd.host.Replica(testGroup) }

func (nd *node) release(g ident.RaftGroupID) { nd.host.Start(nd.host.Replica(g)) }

func (nd *node) sm() *MemoryStateMachine { return nd.replica().StateMachine().(*MemoryStateMachine) }

// AddLearner adds a newcomer that does not vote.
func (r *Replica) AddLearner(m Member, generation uint64, opt ProposeOptions, w Waiter) {
	r.ProposeConfChange(ConfChange{Generation: generation, AddLearner: []Member{m}}, opt, w)
}

// ReplaceVoter makes add, usually a learner that caught up, a voter and removes
// another replica, in one joint change (correctness rule 21).
func (r *Replica) ReplaceVoter(add Member, remove ident.ReplicaID, generation uint64, opt ProposeOptions, w Waiter) {
	r.ProposeConfChange(ConfChange{Generation: generation, AddVoter: []Member{add}, Remove: []ident.ReplicaID{remove}},
		opt, w)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// members are replicas 11, 12, ... on nodes 1, 2, ...
func members(n int) []Member {
	var ms []Member
	for i := range n {
		id := ident.NodeID(i + 1)
		ms = append(ms, Member{Replica: ident.ReplicaID(10 + i + 1), Node: id, DirectoryID: dirIDOf(id, 0)})
	}
	return ms
}

func specFor(m Member, ms []Member) Spec {
	return Spec{Group: testGroup, Replica: m.Replica, Name: "orders-0", Key: "aa-0", Topic: "orders", Members: ms}
}

// create makes the test group on the first n nodes.
func (c *cluster) create(n int) {
	c.t.Helper()
	ms := members(n)
	for _, m := range ms {
		must(c.t, c.nodes[m.Node].host.Create([]Spec{specFor(m, ms)}))
		if !c.hold {
			c.nodes[m.Node].release(testGroup)
		}
	}
}

// eventually waits on the bubble's clock.
func (c *cluster) eventually(what string, ok func() bool) {
	c.t.Helper()
	for end := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		if ok() {
			return
		}
		if time.Now().After(end) {
			for _, nd := range c.nodes {
				for _, r := range nd.host.Replicas() {
					c.t.Logf("node %d: %+v", nd.id, r.Status())
				}
			}
			if len(c.logText.b) < 1<<16 {
				c.t.Log(c.logText.String())
			}
			c.t.Fatalf("not in %v: %s", testTimeout, what)
		}
	}
}

// leader waits for a serving leader.
func (c *cluster) leader() *node {
	c.t.Helper()
	var at *node
	c.eventually("a leader that serves", func() bool {
		at = c.leads()
		return at != nil
	})
	return at
}

func (c *cluster) leads() *node {
	for _, nd := range c.nodes {
		if r := nd.replica(); r != nil && r.IsLeader() {
			return nd
		}
	}
	return nil
}

// follower returns a node that does not lead.
func (c *cluster) follower() *node {
	c.t.Helper()
	l := c.leader()
	ids := make([]ident.NodeID, 0, len(c.nodes))
	for id := range c.nodes {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	for _, id := range ids {
		if id != l.id && c.nodes[id].replica() != nil {
			return c.nodes[id]
		}
	}
	c.t.Fatal("no follower")
	return nil
}

// answer is a waiter's outcome.
type answer struct {
	index ident.Index
	term  ident.Term
	res   Result
	err   error
}

type waiter chan answer

func (w waiter) Applied(i ident.Index, t ident.Term, res Result, err error) {
	w <- answer{i, t, res, err}
}

// propose returns the outcome of key=value at a node.
func (nd *node) propose(data string, opt ProposeOptions) answer {
	w := make(waiter, 1)
	nd.replica().Propose([]byte(data), opt, w)
	return <-w
}

// put writes on the leader until it succeeds.
func (c *cluster) put(key, value string) answer {
	c.t.Helper()
	var got answer
	c.eventually("put "+key, func() bool {
		l := c.leads()
		if l == nil {
			return false
		}
		got = l.propose(key+"="+value, ProposeOptions{Deadline: time.Now().Add(5 * time.Second)})
		return got.err == nil
	})
	return got
}

func (c *cluster) fill(prefix string, from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		c.put(fmt.Sprintf("%s%d", prefix, i), "v")
	}
}

// converge waits until every replica of the group has applied the same.
func (c *cluster) converge(keys int) {
	c.t.Helper()
	c.eventually(fmt.Sprintf("%d keys everywhere", keys), func() bool {
		for _, nd := range c.nodes {
			if r := nd.replica(); r != nil && (r.StateMachine() == nil || nd.sm().Len() != keys) {
				return false
			}
		}
		return true
	})
}

func isErr(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("error %v, want %v", err, want)
	}
}
