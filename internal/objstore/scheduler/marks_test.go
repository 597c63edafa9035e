package scheduler

import (
	"errors"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
)

// kept is a Memory.
type kept struct{ url string }

func (k *kept) Used() (string, error) { return k.url, nil }
func (k *kept) Use(url string) error  { k.url = url; return nil }

// marksOf returns the marks of a node in a cluster of nodes that all run, but for those below 0.
func marksOf(b bucket.Bucket, node ident.NodeID, memory Memory, nodes ...ident.NodeID) *marks {
	return newMarks(Options{
		Cluster:    testkit.Must(layout.New(b).Cluster("cluster")),
		Node:       node,
		Memory:     memory,
		RaftGroups: fixedNodes{nodes: nodes},
	}, time.Time{})
}

type fixedNodes struct {
	RaftGroups
	nodes []ident.NodeID
}

func (f fixedNodes) Nodes() map[ident.NodeID]bool {
	out := map[ident.NodeID]bool{}
	for _, n := range f.nodes {
		out[max(n, -n)] = n > 0
	}
	return out
}

// TestMarks: a node may use a store if more of the running nodes use it than do not.
func TestMarks(t *testing.T) {
	for name, c := range map[string]struct {
		here, nodes, absent []ident.NodeID // here: the nodes that use the same store as node 1
		refused             bool
	}{
		"a single node":    {nodes: []ident.NodeID{1}},
		"all three":        {here: []ident.NodeID{2, 3}, nodes: []ident.NodeID{1, 2, 3}},
		"each has its own": {nodes: []ident.NodeID{1, 2, 3}, absent: []ident.NodeID{2, 3}, refused: true},
		"one of three has its own": {
			here: []ident.NodeID{2}, nodes: []ident.NodeID{1, 2, 3}, absent: []ident.NodeID{3},
		},
		"two of four have their own": {
			here: []ident.NodeID{2}, nodes: []ident.NodeID{1, 2, 3, 4}, absent: []ident.NodeID{3, 4}, refused: true,
		},
		"the others are off for good": {nodes: []ident.NodeID{1, -2, -3}},
		"one is off, one has its own": {nodes: []ident.NodeID{1, -2, 3}, absent: []ident.NodeID{3}, refused: true},
	} {
		b := buckettest.NewMem()
		for _, n := range c.here {
			marksOf(b, n, nil, c.nodes...).check(t.Context())
		}
		st := marksOf(b, 1, nil, c.nodes...).check(t.Context())
		if st.Refused() != c.refused || (st.Err != nil) != c.refused || !slices.Equal(st.Absent, c.absent) {
			t.Errorf("%s: %+v", name, st)
		}
	}
}

// TestClaimsAreMarks: in a rolling upgrade the older nodes have no marks, but they have claimed groups.
func TestClaimsAreMarks(t *testing.T) {
	b := buckettest.NewMem()
	cl := testkit.Must(layout.New(b).Cluster("cluster"))
	testkit.Must(cl.Claim(t.Context(), 7, 5, 2, layout.WriteOptions{}))
	if st := marksOf(b, 1, nil, 1, 2, 3).check(t.Context()); st.Err != nil ||
		!slices.Equal(st.Absent, []ident.NodeID{3}) {
		t.Fatalf("%+v", st)
	}
}

// TestUnmountedDirectory: after the first use, a node neither makes the directory nor writes into an empty one.
func TestUnmountedDirectory(t *testing.T) {
	fs := vfs.NewCrashableMem()
	open := func(dir string) bucket.Bucket {
		return testkit.Must(stores.Open("file://"+dir, stores.Options{FS: fs}))
	}
	var memory kept
	if st := marksOf(open("/mnt/a"), 1, &memory, 1).check(t.Context()); st.Err != nil || memory.url != "file:///mnt/a" {
		t.Fatalf("first use: %+v, %q", st, memory.url)
	}
	testkit.NoErr(t, fs.RemoveAll("/mnt/a"))
	testkit.NoErr(t, fs.MkdirAll("/mnt/a", 0o755))
	if st := marksOf(open("/mnt/a"), 1, &memory, 1).check(t.Context()); !errors.Is(st.Err, ErrEmptied) ||
		!st.Refused() {
		t.Fatalf("not mounted: %+v", st)
	}
	if names := testkit.Must(vfs.List(fs, "/mnt/a")); len(names) != 0 {
		t.Fatalf("written into the mount point: %v", names)
	}
	if st := marksOf(open("/mtn/a"), 1, &memory, 1).check(t.Context()); !errors.Is(st.Err, os.ErrNotExist) {
		t.Fatalf("wrong path: %+v", st)
	}
	if _, err := fs.Stat("/mtn"); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the wrong path was made: %v", err)
	}
	testkit.NoErr(t, fs.MkdirAll("/mnt/b", 0o755))
	if st := marksOf(open("/mnt/b"), 1, &memory, 1).check(t.Context()); st.Err != nil || memory.url != "file:///mnt/b" {
		t.Fatalf("another store: %+v, %q", st, memory.url)
	}
}

// unreadable is a Memory on a bad sector, until it is written.
type unreadable struct{ kept }

func (u *unreadable) Used() (string, error) {
	if u.url == "" {
		return "", syscall.EIO
	}
	return u.url, nil
}

// TestUnreadableMemory: only an empty store needs it.
func TestUnreadableMemory(t *testing.T) {
	b, memory := buckettest.NewMem(), &unreadable{}
	testkit.WantErr(t, marksOf(b, 1, memory, 1).check(t.Context()).Err, syscall.EIO)

	marksOf(b, 2, nil, 2).check(t.Context())
	if st := marksOf(b, 1, memory, 1).check(t.Context()); st.Err != nil || memory.url == "" {
		t.Errorf("%+v, %q", st, memory.url)
	}
}
