package layout

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/snapshot"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	testCluster = "AbCdEfGhIjKlMnOpQrStUv"
	testGroup   = ident.RaftGroupID(7)
	mib         = snapshot.ChunkBytes
)

// node is a replica with a checkpoint, on a memory disk.
type node struct {
	t     testing.TB
	fs    *vfs.MemFS
	dir   string
	files map[string][]byte
	names []string
	index ident.Index
	// read counts the bytes that uploads have read.
	read int64
}

func newNode(t testing.TB) *node {
	n := &node{t: t, fs: vfs.NewCrashableMem(), dir: "/replica/g1", files: map[string][]byte{}}
	testkit.NoErr(t, vfs.MkdirAllSync(n.fs, n.dir))
	return n
}

// append adds bytes to a data file.
func (n *node) append(name string, b []byte) {
	n.t.Helper()
	if n.files[name] == nil {
		n.names = append(n.names, name)
	}
	n.files[name] = append(n.files[name], b...)
	f := testkit.Must(n.fs.Create(path.Join(n.dir, name)))
	testkit.Must(f.Write(bytes.Clone(n.files[name])))
	testkit.NoErr(n.t, errors.Join(f.Sync(), f.Close()))
}

// checkpoint takes a checkpoint at index.
func (n *node) checkpoint(index ident.Index) {
	n.t.Helper()
	n.index = index
	ck := checkpoint.Checkpoint{
		Group:     testGroup,
		Point:     checkpoint.Point{Index: index, Term: 3, ConfState: []byte("conf"), Members: []byte("members")},
		CreatedAt: time.Unix(1700000000, 0).UTC(),
	}
	for _, name := range n.names {
		ck.Files = append(ck.Files, checkpoint.DataFile{Name: name, Size: int64(len(n.files[name]))})
	}
	blob := testkit.Noise(uint64(index), 500)
	testkit.Must(checkpoint.Write(n.fs, n.dir, ck, checkpoint.None, func(w io.Writer) (int64, error) {
		k, err := w.Write(blob)
		return int64(k), err
	}))
}

func (n *node) checkpointBytes() int64 {
	return testkit.Must(n.fs.Stat(path.Join(n.dir, checkpoint.FileName))).Size()
}

// ReadPinned implements Pinned.
func (n *node) ReadPinned(_ context.Context, file string, b []byte, off int64) error {
	n.read += int64(len(b))
	f := testkit.Must(n.fs.Open(path.Join(n.dir, file)))
	return errors.Join(vfs.ReadFullAt(f, b, off), f.Close())
}

// upload uploads the current checkpoint under a claim.
func (n *node) upload(ctx context.Context, cl *Claim) (Uploaded, error) {
	return n.uploadFrom(ctx, cl, n)
}

func (n *node) uploadFrom(ctx context.Context, cl *Claim, src Pinned) (Uploaded, error) {
	n.t.Helper()
	ck := testkit.Must(checkpoint.ReadHeader(n.fs, n.dir))
	files := append([]checkpoint.DataFile{{Name: checkpoint.FileName, Size: n.checkpointBytes()}}, ck.Files...)
	info := Info{
		Name:           "orders-0",
		Topic:          "orders",
		TopicID:        "tid",
		Key:            "tid-0",
		Kind:           2,
		Index:          ck.Point.Index,
		Term:           ck.Point.Term,
		Node:           1,
		CreatedAt:      time.Unix(1700000000, 0).UTC(),
		LogStartOffset: 0,
		NextOffset:     -1,
	}
	return cl.Upload(ctx, info, files, src)
}

// check compares a download with the node's files.
func (n *node) check(fs vfs.FS, dir string) {
	n.t.Helper()
	ck, blob, err := checkpoint.Read(fs, dir)
	testkit.NoErr(n.t, err)
	if ck.Point.Index != n.index || !bytes.Equal(blob, testkit.Noise(uint64(n.index), 500)) {
		n.t.Fatalf("downloaded index %d, want %d", ck.Point.Index, n.index)
	}
	for _, f := range ck.Files {
		got := testkit.Must(vfs.ReadFile(fs, path.Join(dir, f.Name), 1<<30))
		if !bytes.Equal(got, n.files[f.Name][:f.Size]) || len(got) != int(f.Size) {
			n.t.Fatalf("%s differs", f.Name)
		}
	}
}

// rig is a node, a memory bucket and a claim.
type rig struct {
	*node
	b  *buckettest.Mem
	c  *Cluster
	cl *Claim
}

func newRig(t testing.TB) *rig {
	r := &rig{node: newNode(t), b: buckettest.NewMem()}
	r.c = testkit.Must(New(r.b).Cluster(testCluster))
	r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 5, 1, WriteOptions{}))
	return r
}

// put uploads a checkpoint at index and expects it to succeed.
func (r *rig) put(index ident.Index) Uploaded {
	r.t.Helper()
	r.checkpoint(index)
	up, err := r.upload(r.t.Context(), r.cl)
	testkit.NoErr(r.t, err)
	return up
}

// fetch downloads the newest backup. It also returns the errors of the skipped ones.
func (r *rig) fetch() (*Manifest, vfs.FS, []error) {
	r.t.Helper()
	fs := vfs.NewCrashableMem()
	var skipped []error
	m, err := r.c.DownloadNewest(r.t.Context(), testGroup, fs, "/d/g1",
		func(_ Ref, err error) { skipped = append(skipped, err) })
	testkit.NoErr(r.t, err)
	return m, fs, skipped
}
