package snapshot

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"path"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the disks of a test soon become garbage
	goleak.VerifyTestMain(m)
}

const (
	testGroup   = ident.RaftGroupID(7)
	testReplica = ident.ReplicaID(70)
	sourceNode  = ident.NodeID(1)
	sinkNode    = ident.NodeID(3)
)

// tree is a set of data files by name.
type tree = testkit.Tree

// listed returns the files of tr that are named, as a checkpoint lists them.
func listed(tr tree, names ...string) []checkpoint.DataFile {
	var files []checkpoint.DataFile
	for _, n := range names {
		files = append(files, checkpoint.DataFile{Name: n, Size: int64(len(tr[n]))})
	}
	return files
}

// state writes a checkpoint at index over files, in dir.
func state(
	t testing.TB, fs vfs.FS, dir string, index ident.Index, blob []byte, files []checkpoint.DataFile,
) checkpoint.Checkpoint {
	t.Helper()
	testkit.NoErr(t, vfs.MkdirAllSync(fs, dir))
	ck := checkpoint.Checkpoint{
		Group: testGroup,
		Point: checkpoint.Point{
			Index: index, Term: 4, ConfState: []byte("conf"), Members: []byte("members"), ConfGeneration: 2,
		},
		Files: files, CreatedAt: time.Unix(1700000000, 0).UTC(),
	}
	testkit.Must(checkpoint.Write(fs, dir, ck, checkpoint.Zstd, testkit.Blob(blob)))
	return ck
}

// wire connects receivers to servers. hook may replace a call.
type wire struct {
	servers map[ident.NodeID]*Server
	hook    func(ctx context.Context, node ident.NodeID, method string, req []byte,
		next func() ([]byte, error)) ([]byte, error)
	calls atomic.Int64
}

func (w *wire) Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error) {
	w.calls.Add(1)
	next := func() ([]byte, error) {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		s := w.servers[node]
		if s == nil {
			return nil, fmt.Errorf("node %d is unreachable", node)
		}
		return s.Handle(ctx, method, req)
	}
	if w.hook != nil {
		return w.hook(ctx, node, method, req, next)
	}
	return next()
}

// rig is a source with a pinned checkpoint and a sink's receiver.
type rig struct {
	t       testing.TB
	srcFS   *vfs.MemFS
	fs      *vfs.MemFS // the sink's
	server  *Server
	pin     *Pin
	wire    *wire
	recv    *Receiver
	files   tree
	ck      checkpoint.Checkpoint
	blob    []byte
	opt     FetchOptions
	peers   []ident.NodeID // named in the offer
	backups []fetch.Backup
}

const (
	srcDir  = "/src/g1"
	sinkDir = "/sink"
)

func newRig(t testing.TB, files tree, names ...string) *rig {
	t.Helper()
	g := &rig{
		t: t, srcFS: vfs.NewCrashableMem(), fs: vfs.NewCrashableMem(), files: files, blob: testkit.Noise(99, 2000),
	}
	files.Write(t, g.srcFS, srcDir)
	g.ck = state(t, g.srcFS, srcDir, 100, g.blob, listed(files, names...))
	g.server = NewServer(ServerOptions{FS: g.srcFS})
	t.Cleanup(func() { testkit.NoErr(t, g.server.Close()) })
	g.pin = testkit.Must(g.server.Pin(testGroup, testReplica, srcDir, sinkNode))
	g.wire = &wire{servers: map[ident.NodeID]*Server{sourceNode: g.server}}
	g.opt = FetchOptions{Base: sinkDir, Live: 1, Next: 2, Priority: fetch.PriorityVoter}
	g.newReceiver(ReceiverOptions{})
	return g
}

func (g *rig) newReceiver(opt ReceiverOptions) {
	opt.FS = g.fs
	opt.Backups = func(context.Context, ident.RaftGroupID) ([]fetch.Backup, error) { return g.backups, nil }
	g.recv = NewReceiver(opt)
}

func (g *rig) offer() Offer {
	o := g.pin.Offer(sourceNode)
	o.Peers = g.peers
	return o
}

func (g *rig) fetch() (*Staged, error) {
	return g.recv.Fetch(g.t.Context(), g.offer(), g.opt, g.wire)
}

// check compares the generation in fs with the source's state.
func (g *rig) check(fs vfs.FS, dir string) {
	g.t.Helper()
	ck, blob, err := checkpoint.Read(fs, dir)
	testkit.NoErr(g.t, err)
	if ck.Point.Index != g.ck.Point.Index || !bytes.Equal(blob, g.blob) {
		g.t.Fatalf("%s: checkpoint at %d with %d bytes of blob", dir, ck.Point.Index, len(blob))
	}
	for _, f := range ck.Files {
		got, err := vfs.ReadFile(fs, path.Join(dir, f.Name), 1<<30)
		testkit.NoErr(g.t, err)
		if int64(len(got)) < f.Size || !bytes.Equal(got[:f.Size], g.files[f.Name]) {
			g.t.Fatalf("%s/%s differs", dir, f.Name)
		}
	}
	if names := testkit.Must(vfs.List(fs, dir)); len(names) != len(ck.Files)+1 {
		g.t.Fatalf("%s holds %v", dir, names)
	}
}

// idle checks that no transfer, reservation or slot is left.
func (g *rig) idle() {
	g.t.Helper()
	if ts := g.recv.Transfers(); len(ts) != 0 {
		g.t.Fatalf("transfers left: %+v", ts)
	}
	if st := g.recv.Fetcher.Stats(); st.Reserved != 0 || st.Shares != 0 {
		g.t.Fatalf("left are %+v", st)
	}
}

// occupy takes shares of the receiver's slots. Each function gives one back.
func (g *rig) occupy(shares int) (free []func()) {
	for range shares {
		job := g.recv.Fetcher.Begin(fetch.Spec{})
		testkit.NoErr(g.t, job.Admit(g.t.Context(), fetch.PriorityMeta, 0))
		free = append(free, job.End)
	}
	return free
}

// Manifest returns the files of a pin with their hashes. It takes no slot.
func (s *Server) Manifest(id uint64) (*Manifest, error) {
	s.mu.Lock()
	p := s.pins[id]
	if p != nil {
		p.inflight++
	}
	s.mu.Unlock()
	if p == nil {
		return nil, ErrPinGone
	}
	defer s.release(p)

	var man Manifest
	for i := range p.files {
		f := ManifestFile{Name: p.files[i].name, Size: p.files[i].size}
		for len(f.Hashes) < f.Chunks()*sha256.Size {
			more, err := s.hashChunks(p, &p.files[i], len(f.Hashes)/sha256.Size)
			if err != nil {
				return nil, err
			}
			f.Hashes = append(f.Hashes, more...)
		}
		man.Files = append(man.Files, f)
	}
	return &man, nil
}
