package snapshot

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"reflect"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
)

const output = "0-4.7.seg"

// manifestFile describes b as a file.
func manifestFile(name string, b []byte) ManifestFile {
	f := ManifestFile{Name: name, Size: int64(len(b))}
	for i := range f.Chunks() {
		off, n := f.Range(i)
		sum := sha256.Sum256(b[off:][:n])
		f.Hashes = append(f.Hashes, sum[:]...)
	}
	return f
}

// namedRig has two nodes with a file in the prepared directory of their replica, and a sink.
type namedRig struct {
	t     *testing.T
	bytes []byte
	disks map[ident.NodeID]*vfs.MemFS
	wire  *wire
	fs    *vfs.MemFS
	recv  *Receiver
	ff    FileFetch
}

func newNamedRig(t *testing.T) *namedRig {
	g := &namedRig{
		t: t, bytes: testkit.Noise(5, 3*mib+77), fs: vfs.NewCrashableMem(), disks: map[ident.NodeID]*vfs.MemFS{},
	}
	g.wire = &wire{servers: map[ident.NodeID]*Server{}}
	for _, n := range []ident.NodeID{1, 2} {
		disk := vfs.NewCrashableMem()
		tree{output: g.bytes}.Write(t, disk, checkpoint.PreparedDir("/src"))
		s := NewServer(ServerOptions{FS: disk})
		t.Cleanup(func() { testkit.NoErr(t, s.Close()) })
		s.SetFinder(func(ident.RaftGroupID) (string, error) { return checkpoint.GenDir("/src", 3), nil })
		g.disks[n], g.wire.servers[n] = disk, s
	}
	g.recv = NewReceiver(ReceiverOptions{FS: g.fs})
	g.ff = FileFetch{
		Group: testGroup, File: manifestFile(output, g.bytes), Base: sinkDir, Live: 1, Nodes: []ident.NodeID{1, 2},
	}
	return g
}

func (g *namedRig) fetch() error { return g.recv.FetchFile(g.t.Context(), g.ff, g.wire) }

// check wants the file to be complete and durable.
func (g *namedRig) check() {
	g.t.Helper()
	disk := g.fs.CrashClone(vfs.CrashCloneCfg{})
	dir := checkpoint.PreparedDir(sinkDir)
	if got := testkit.Must(vfs.ReadFile(disk, path.Join(dir, output), 1<<30)); !bytes.Equal(got, g.bytes) {
		g.t.Fatalf("%d bytes on the disk, want %d others", len(got), len(g.bytes))
	}
	if names := testkit.Must(vfs.List(disk, dir)); len(names) != 1 {
		g.t.Fatalf("the directory has %v", names)
	}
	if st := g.recv.Fetcher.Stats(); st.Reserved != 0 || st.Shares != 0 {
		g.t.Fatalf("left are %+v", st)
	}
}

func TestFetchFile(t *testing.T) {
	corrupt := testkit.Flip(newNamedRig(t).bytes, mib+9)
	prepared := checkpoint.PreparedDir(sinkDir)
	for _, c := range []struct {
		name  string
		setup func(g *namedRig)
		moved int64 // bytes over the network
	}{
		{"nothing here", func(*namedRig) {}, 3*mib + 77},
		{"complete already", func(g *namedRig) { tree{output: g.bytes}.Write(t, g.fs, prepared) }, 0},
		{
			"in the live generation",
			func(g *namedRig) { tree{output: g.bytes}.Write(t, g.fs, checkpoint.GenDir(sinkDir, 1)) }, 0,
		},
		{"complete but corrupt", func(g *namedRig) { tree{output: corrupt}.Write(t, g.fs, prepared) }, mib},
		{
			"a part from before",
			func(g *namedRig) { tree{output + ".part": g.bytes[:2*mib+5]}.Write(t, g.fs, prepared) }, mib + 77,
		},
		{"first node has no file", func(g *namedRig) {
			testkit.NoErr(t, g.disks[1].Remove(path.Join(checkpoint.PreparedDir("/src"), output)))
		}, 3*mib + 77},
		{"file is in the source's live generation", func(g *namedRig) {
			delete(g.wire.servers, 2)
			testkit.NoErr(t, vfs.MkdirAllSync(g.disks[1], "/src/g3"))
			testkit.NoErr(t, g.disks[1].Rename("/src/prepared/"+output, "/src/g3/"+output))
		}, 3*mib + 77},
	} {
		t.Run(c.name, func(t *testing.T) {
			g := newNamedRig(t)
			c.setup(g)
			testkit.NoErr(t, g.fetch())
			g.check()
			if got := g.recv.Stats().BytesReceived; got != c.moved {
				t.Errorf("received %d bytes, want %d", got, c.moved)
			}
		})
	}
}

// A chunk with a wrong hash is never kept. The other node's is.
func TestFetchFileChecksEachChunk(t *testing.T) {
	g := newNamedRig(t)
	bad := testkit.Flip(g.bytes, 2*mib+1)
	tree{output: bad}.Write(t, g.disks[1], checkpoint.PreparedDir("/src"))
	testkit.NoErr(t, g.fetch())
	g.check()

	g = newNamedRig(t)
	g.ff.Nodes = g.ff.Nodes[:1]
	tree{output: bad}.Write(t, g.disks[1], checkpoint.PreparedDir("/src"))
	if err := g.fetch(); !errors.Is(err, checkpoint.ErrCorrupt) {
		t.Fatalf("error %v, want a wrong hash", err)
	}
	if _, err := g.fs.Stat(path.Join(checkpoint.PreparedDir(sinkDir), output)); err == nil {
		t.Fatal("a file with a wrong chunk has its final name")
	}
}

// A node that cannot open the file now may have it: only the others' word counts.
func TestFetchFileThatNobodyHas(t *testing.T) {
	for _, c := range []struct {
		name string
		find error
		none bool
	}{
		{"no file", nil, true},
		{"no replica of the group", fmt.Errorf("removed: %w", os.ErrNotExist), true},
		{"a replica that starts", errors.New("not yet"), false},
	} {
		g := newNamedRig(t)
		g.ff.File.Name = "9-1.1.seg"
		if c.find != nil {
			g.wire.servers[2].SetFinder(func(ident.RaftGroupID) (string, error) { return "", c.find })
		}
		if err := g.fetch(); err == nil || errors.Is(err, ErrNoFile) != c.none {
			t.Errorf("%s: error %v", c.name, err)
		}
	}
}

func TestPrepareRequest(t *testing.T) {
	want := PrepareRequest{Group: 7, Node: 2, File: manifestFile(output, testkit.Noise(1, mib+1))}
	got, err := decodePrepareRequest(want.encode())
	testkit.NoErr(t, err)
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v", got)
	}
	for n := range want.encode() {
		if _, err := decodePrepareRequest(want.encode()[:n]); err == nil {
			t.Fatalf("the first %d bytes were accepted", n)
		}
	}
	s := NewServer(ServerOptions{FS: vfs.NewCrashableMem()})
	defer func() { testkit.NoErr(t, s.Close()) }()
	w := &wire{servers: map[ident.NodeID]*Server{1: s}}
	if ready, err := AskPrepare(t.Context(), w, 1, want); ready || !errors.Is(err, fetch.ErrRefused) {
		t.Fatalf("a node without raft answered %v, %v", ready, err)
	}
}
