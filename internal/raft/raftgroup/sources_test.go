package raftgroup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// fileMachine appends every entry to one file; its blob is the file's length.
type fileMachine struct {
	fs   vfs.FS
	name string
	f    vfs.File
	size atomic.Int64
}

const machineFile = "0.log"

func openFileMachine(fs vfs.FS, dir string, blob []byte, _ []CaptureFile) (StateMachine, error) {
	m := &fileMachine{fs: fs}
	return m, m.open(dir, blob)
}

func (m *fileMachine) open(dir string, blob []byte) (err error) {
	m.name = path.Join(dir, machineFile)
	m.size.Store(0)
	if len(blob) == 8 {
		m.size.Store(int64(binary.BigEndian.Uint64(blob)))
	}
	if err := m.fs.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	m.f, err = m.fs.OpenReadWrite(m.name)
	return err
}

func (m *fileMachine) Apply(es []Entry) ([]Result, error) {
	for _, e := range es {
		if _, err := m.f.WriteAt(bytes.Clone(e.Data), m.size.Load()); err != nil {
			return nil, err
		}
		m.size.Add(int64(len(e.Data)))
	}
	return make([]Result, len(es)), nil
}

func (m *fileMachine) Capture() (Capture, error) { return &fileCapture{m.f, m.size.Load()}, nil }

func (m *fileMachine) Install(dir string, blob []byte) error {
	return errors.Join(m.f.Close(), m.open(dir, blob))
}

func (m *fileMachine) Close() error { return m.f.Close() }

type fileCapture struct {
	f    vfs.File
	size int64
}

func (c *fileCapture) Sync() error { return c.f.Sync() }

func (c *fileCapture) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(binary.BigEndian.AppendUint64(nil, uint64(c.size)))
	return int64(n), err
}

func (c *fileCapture) Files() []CaptureFile { return []CaptureFile{{Name: machineFile, Size: c.size}} }
func (c *fileCapture) Published()           {}
func (c *fileCapture) Release()             {}

// write appends n bytes of b's.
func (c *cluster) write(from, to int) {
	c.t.Helper()
	for i := from; i < to; i++ {
		c.put("k", strings.Repeat(fmt.Sprintf("%08d", i), 8<<10)) // 64 KiB
	}
}

// same waits until all nodes have applied the same, and compares their files of the given length.
func (c *cluster) same(size int64) {
	c.t.Helper()
	file := func(nd *node) string {
		return path.Join(nd.replica().dir.LivePath(), machineFile)
	}
	c.eventually("the same bytes everywhere", func() bool {
		applied := c.leader().replica().Status().AppliedIndex
		for _, nd := range c.nodes {
			r := nd.replica()
			if r == nil || r.Status().AppliedIndex != applied || r.Status().State != StateRunning {
				return false
			}
			if n, err := nd.fs.Stat(file(nd)); err != nil || n.Size() != size {
				return false
			}
		}
		return true
	})
	var want []byte
	for _, nd := range c.nodes {
		b, err := vfs.ReadFile(nd.fs, file(nd), 1<<30)
		must(c.t, err)
		if want == nil {
			want = b
		}
		if !bytes.Equal(b, want) {
			c.t.Fatalf("node %d holds other bytes", nd.id)
		}
	}
}

const entryBytes = 2 + 64<<10 // "k=" and the value

// A follower comes back: the two other followers, which caught up, give the bytes, the leader
// almost none. Status and log name the sources. At the end there is no pin
// anywhere.
func TestFollowersGiveTheBytes(t *testing.T) {
	t.Parallel()
	inCluster(t, 4, func(c *cluster) { smallSteps(c); c.open = openFileMachine }, func(c *cluster) {
		c.create(4)
		c.write(0, 4)
		f := c.follower()
		id, dirID := f.id, f.dirID
		disk := f.kill(0)
		c.write(4, 100)
		l := c.trimmedLeader(80)
		for _, nd := range c.nodes {
			nd.srv.SetApplied(func(_ ident.RaftGroupID, name string, p []byte, off int64) (int, error) {
				return nd.readLive(t.Context(), name, p, off)
			})
		}
		before := l.srv.Stats().BytesSent
		back := c.boot(id, dirID, disk)
		c.same(100 * entryBytes)
		total := int64(96 * entryBytes)
		st := back.rcv.Stats()
		if sent := l.srv.Stats().BytesSent - before; sent*20 >= total {
			t.Errorf("the leader sent %d of %d bytes; received %v", sent, total, st.From)
		}
		if back.replica().Status().SnapshotsInstalled != 1 || st.BytesReceived < total {
			t.Errorf("%+v", st)
		}
		if text := c.logText.String(); !strings.Contains(text, "Received snapshot for orders-0") ||
			!strings.Contains(text, `from="node `) {
			t.Error("the log does not say from where the bytes came")
		}
		c.eventually("no pins", func() bool {
			for _, nd := range c.nodes {
				if nd.srv.Stats().Pins != 0 {
					return false
				}
			}
			return true
		})
	})
}

// readLive reads a file of the node's live generation.
func (nd *node) readLive(_ context.Context, name string, p []byte, off int64) (int, error) {
	b, err := vfs.ReadFile(nd.fs, path.Join(nd.replica().dir.LivePath(), name), 1<<30)
	return copy(p, b[min(off, int64(len(b))):]), err
}

// The object store is the only source of the bytes that it has.
func TestArchiveGivesTheBytes(t *testing.T) {
	var backedUp *node
	inCluster(t, 3, func(c *cluster) {
		smallSteps(c)
		c.open = openFileMachine
		c.backups = func(context.Context, ident.RaftGroupID) ([]fetch.Backup, error) {
			return []fetch.Backup{{Confirmed: fetch.Filling(backedUp.readLive)}}, nil
		}
	}, func(c *cluster) {
		c.create(3)
		c.write(0, 4)
		f := c.follower()
		id, dirID := f.id, f.dirID
		disk := f.kill(0)
		c.write(4, 100)
		backedUp = c.trimmedLeader(80)
		back := c.boot(id, dirID, disk)
		c.same(100 * entryBytes)
		var fromStore int64
		for _, s := range back.rcv.Stats().From {
			if s.Source == "object store" {
				fromStore = s.Bytes
			}
		}
		if fromStore < 80*entryBytes {
			t.Errorf("from %v", back.rcv.Stats().From)
		}
	})
}

// The sources of bytes are voters on connected nodes that hold the log up to the
// snapshot: not the receiver, not a learner, not a node that is away.
func TestPeersFor(t *testing.T) {
	inCluster(t, 5, smallSteps, func(c *cluster) {
		c.create(4)
		fresh := Member{Replica: 99, Node: 5, DirectoryID: dirIDOf(5, 0)}
		must(t, c.nodes[5].host.Create([]Spec{specFor(fresh, nil)}))
		c.nodes[5].release(testGroup)
		c.change(func(l *Replica, w Waiter) { l.AddLearner(fresh, 1, ProposeOptions{}, w) })
		c.fill("k", 0, 20)
		c.converge(20)
		l := c.leader()
		var others []*node
		for id := ident.NodeID(1); id <= 4; id++ {
			if id != l.id {
				others = append(others, c.nodes[id])
			}
		}
		ask := func(to *node, index ident.Index) string {
			r, got := l.replica(), ""
			done := make(chan struct{})
			r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
				defer close(done)
				got = fmt.Sprint(r.offers.PeersFor(to.replica().ID(), index))
			})
			<-done
			return got
		}
		last := l.replica().Status().LastIndex
		// An entry that is applied everywhere is not yet acknowledged everywhere.
		want := fmt.Sprint([]ident.NodeID{others[1].id, others[2].id})
		c.eventually("both others are asked", func() bool { return ask(others[0], last) == want })
		if got := ask(others[0], last+1); got != "[]" {
			t.Errorf("got %s for an index that nobody has", got)
		}
		c.net.Isolate(others[1].id)
		c.eventually("away", func() bool { return ask(others[0], last) == fmt.Sprint([]ident.NodeID{others[2].id}) })
		c.net.HealAll()
	})
}

// A corrupt or closed replica gives no prepared files.
func TestFindLive(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		c.create(1)
		c.fill("k", 0, 10)
		nd := c.nodes[1]
		r := nd.replica()
		find := func() (string, error) { return nd.host.findLive(testGroup) }
		if dir := testkit.Must(find()); dir != r.dir.LivePath() {
			t.Fatal(dir)
		}
		if _, err := nd.host.findLive(testGroup + 1); !errors.Is(err, errNotServing) {
			t.Fatal(err)
		}
		r.fileReport.Store(&errFlipped)
		if _, err := find(); !errors.Is(err, errNotServing) {
			t.Fatalf("a corrupt replica: %v", err)
		}
		r.fileReport.Store(nil)
		r.shutdown(ErrStopped)
		<-r.done
		if _, err := find(); !errors.Is(err, errNotServing) {
			t.Fatalf("a closed replica: %v", err)
		}
	})
}

func TestPriority(t *testing.T) {
	min := 2
	h := &engine{opt: Options{MinReplicas: func(Spec) int { return min }}}
	for _, c := range []struct {
		spec  Spec
		voter bool
		peers int
		want  fetch.Priority
	}{
		{Spec{Group: ident.MetaRaftGroup, Priority: true}, true, 0, fetch.PriorityMeta},
		{Spec{Group: 5, Priority: true}, true, 0, fetch.PriorityCoordinator},
		{Spec{Group: 5}, true, 0, fetch.PriorityClients},
		{Spec{Group: 5}, true, 1, fetch.PriorityVoter},
		{Spec{Group: 5}, false, 0, fetch.PriorityLearner},
	} {
		r := &shared{h: h, spec: c.spec}
		if got := r.priority(c.voter, snapshot.Offer{Peers: make([]ident.NodeID, c.peers)}); got != c.want {
			t.Errorf("%+v: %d, want %d", c, got, c.want)
		}
	}
	r := &shared{h: &engine{}, spec: Spec{Group: 5}}
	if got := r.priority(true, snapshot.Offer{}); got != fetch.PriorityVoter {
		t.Errorf("without a minimum: %d", got)
	}
}

// lateTransfers begin when an election timeout has passed, and the log is not held
// for followers that are behind.
func lateTransfers(c *cluster) {
	c.tune = func(o *Options) {
		o.Policy = Policy{ThresholdEntries: 20, KeepEntries: 2, HoldBytes: 1}
		o.Sender = lateListings{o.Sender, c}
	}
}

// lateListings delays the first request of each transfer.
type lateListings struct {
	transport.Sender
	c *cluster
}

func (s lateListings) Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error) {
	if method == snapshot.MethodFiles {
		s.c.accepted.Store(true)
		time.Sleep(5 * time.Second)
	}
	return s.Sender.Call(ctx, node, method, req)
}

// holdingSlots lets no transfer begin for a time after the start of a node.
func holdingSlots(tune func(*Options), d time.Duration) func(*Options) {
	return func(o *Options) {
		tune(o)
		for range 2 {
			job := o.Receiver.Fetcher.Begin(fetch.Spec{})
			_ = job.Admit(context.Background(), fetch.PriorityMeta, fetch.Large)
			time.AfterFunc(d, job.End)
		}
	}
}

// untilTransfer is a filter that drops all messages once the replica has accepted an offer. It may refuse the first
// one, for example because it does not know its leader yet.
func (c *cluster) untilTransfer(transport.PeerInfo, raftwire.Item) bool { return c.accepted.Load() }

// Rule 15: a snapshot is staged while there is no leader. If a new leader's log reaches down
// to it, its offer makes the replica install the staged snapshot instead of fetching another.
func TestRule15StagedSnapshotServesANewLeader(t *testing.T) {
	inCluster(t, 3, lateTransfers, func(c *cluster) {
		c.create(3)
		c.fill("k", 0, 20)
		f := c.follower()
		id, dirID := f.id, f.dirID
		disk := f.kill(0)
		c.fill("k", 20, 90)
		old := c.trimmedLeader(80)
		c.hold = true
		back := c.boot(id, dirID, disk)
		back.setFilter(c.untilTransfer)
		startAll(back.host)
		c.eventually("staged", func() bool { return back.rcv.Stats().Completed == 1 })
		time.Sleep(3 * time.Second) // no leader is known any more
		staged := func() bool {
			ok := false
			done := make(chan struct{})
			r := back.replica()
			r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
				ok = r.installer.Step() == snaprecv.StepStaged && r.lead == 0
				close(done)
			})
			<-done
			return ok
		}
		if !staged() {
			t.Fatal("the snapshot does not wait for a leader: this proves nothing")
		}
		for _, o := range c.nodes {
			if o != old && o != back {
				old.replica().TransferLeadership(o.replica().ID())
			}
		}
		c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != old })
		var offers atomic.Int32
		back.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			if it.Kind == raftwire.KindOffer {
				offers.Add(1)
			}
			return false
		})
		c.converge(90)
		st := back.rcv.Stats()
		if st.Completed != 1 || st.Failed != 0 || back.replica().Status().SnapshotsInstalled != 1 {
			t.Fatalf("%+v, %d installed, %d offers", st, back.replica().Status().SnapshotsInstalled, offers.Load())
		}
	})
}

// Rule 15: a new leader whose log begins behind the staged snapshot sends another
// one; the chunks are kept.
func TestRule15RetargetsAndKeepsChunks(t *testing.T) {
	testkit.SkipRacing(t)
	t.Parallel()
	inCluster(t, 4, func(c *cluster) { lateTransfers(c); c.open = openFileMachine }, func(c *cluster) {
		c.create(4)
		c.write(0, 2)
		f := c.follower()
		id, dirID := f.id, f.dirID
		disk := f.kill(0)
		c.write(2, 100)
		old := c.trimmedLeader(80)
		c.hold = true
		back := c.boot(id, dirID, disk)
		back.setFilter(c.untilTransfer)
		startAll(back.host)
		c.eventually("staged", func() bool { return back.rcv.Stats().Completed == 1 })
		first := back.rcv.Stats().BytesReceived
		c.write(100, 200)
		c.trimmedLeader(180)
		for _, o := range c.nodes {
			if o != old && o != back {
				old.replica().TransferLeadership(o.replica().ID())
				break
			}
		}
		c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != old })
		c.trimmedLeader(180)
		back.setFilter(nil)
		c.same(200 * entryBytes)
		st := back.rcv.Stats()
		again, missing := st.BytesReceived-first, int64(100*entryBytes)
		if again > missing+1<<20 || again < missing/2 || back.replica().Status().SnapshotsInstalled != 1 {
			t.Fatalf("received %d bytes again, missing were %d; %+v", again, missing, st)
		}
	})
}

// Rule 15: a transfer from a deposed leader goes on if its snapshot is good enough for the new
// leader. If the old leader then dies, the new one's offer is fetched at once.
func TestRule15OldLeaderDiesInTransfer(t *testing.T) {
	inCluster(t, 4, func(c *cluster) { lateTransfers(c); c.open = openFileMachine }, func(c *cluster) {
		c.create(4)
		c.write(0, 2)
		f := c.follower()
		id, dirID := f.id, f.dirID
		disk := f.kill(0)
		c.write(2, 100)
		old := c.trimmedLeader(80)
		var offers, failed atomic.Int32
		back := c.boot(id, dirID, disk)
		back.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
			if it.Kind == raftwire.KindOffer {
				offers.Add(1)
			}
			return false
		})
		c.eventually("receiving", func() bool { return back.replica().Status().State == StateReceiving })
		for _, o := range c.nodes {
			if o != old && o != back {
				old.replica().TransferLeadership(o.replica().ID())
				break
			}
		}
		c.eventually("another leader", func() bool { o := c.leads(); return o != nil && o != old })
		for _, o := range c.nodes {
			o.setFilter(func(_ transport.PeerInfo, it raftwire.Item) bool {
				if it.Kind == raftwire.KindStatus && it.Code == raftwire.TransferFailed {
					failed.Add(1)
				}
				return false
			})
		}
		time.Sleep(time.Second)
		old.kill(0)
		c.same(100 * entryBytes)
		if st := back.rcv.Stats(); failed.Load() != 0 || st.Completed != 1 ||
			back.replica().Status().SnapshotsInstalled != 1 {
			t.Fatalf("%d failures told, %+v", failed.Load(), st)
		}
	})
}

// A pin holds the log behind its snapshot, until the raftlog needs the room.
func TestPinYieldsToPressure(t *testing.T) {
	inCluster(t, 1, smallSteps, func(c *cluster) {
		c.create(1)
		c.fill("k", 0, 30)
		nd := c.nodes[1]
		r := nd.replica()
		c.eventually("checkpoint", func() bool { return r.Status().CheckpointIndex > 10 })
		pin, err := nd.srv.Pin(testGroup, r.ID(), checkpoint.GenDir(r.dir.Path(), 1), 3)
		must(t, err)
		c.fill("m", 0, 60)
		time.Sleep(3 * time.Second)
		// one is due every 20 entries
		if st := r.Status(); (st.FirstIndex != pin.Point.Index+1 && st.FirstIndex > pin.Point.Index) ||
			st.CheckpointIndex < 70 {
			t.Fatalf("pin at %d: first index %d, snapshot %d", pin.Point.Index, st.FirstIndex, st.CheckpointIndex)
		}
		nd.host.onLogPressure([]raftlog.Holder{{Replica: r.ID(), UpTo: r.Status().LastIndex}}, false)
		time.Sleep(100 * time.Millisecond)
		if st := r.Status(); st.FirstIndex < 80 {
			t.Fatalf("under pressure: first index %d", st.FirstIndex)
		}
		c.fill("n", 0, 60)
		time.Sleep(pressureLasts + 2*time.Second)
		first := r.Status().FirstIndex
		pin, err = nd.srv.Pin(testGroup, r.ID(), checkpoint.GenDir(r.dir.Path(), 1), 3)
		must(t, err)
		c.fill("o", 0, 60)
		time.Sleep(3 * time.Second)
		if st := r.Status(); st.FirstIndex > pin.Point.Index+1 || first < 100 {
			t.Fatalf("after it: first index %d, pin at %d", st.FirstIndex, pin.Point.Index)
		}
		nd.srv.Unpin(pin.ID)
		time.Sleep(2 * time.Second) // the end of a pin is seen by the next slow tick
		if st := r.Status(); st.FirstIndex <= pin.Point.Index+1 {
			t.Fatalf("without pin: first index %d", st.FirstIndex)
		}
	})
}
