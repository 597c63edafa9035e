package stores_test

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/stores"
)

// nfsClient is a model of an NFS client with the default options of nfs(5), within one acdirmax. It keeps each failed
// lookup, each listing, and the file to which a name has led. It drops those of a directory only when it is told to
// fetch that directory's attributes. It is harsher than Linux, which also does so at some opens. It only reads.
type nfsClient struct {
	vfs.FS

	mu       sync.Mutex
	absent   map[string]bool
	listings map[string][]string
	// handles has a hard link to the file that each name had at its lookup.
	handles map[string]string
	links   int
}

// lookUp fails if the client has cached the absence of a name, or of a directory on the way to it.
func (c *nfsClient) lookUp(name string) error {
	at := "/"
	for part := range strings.SplitSeq(name, "/") {
		at = path.Join(at, part)
		if _, err := c.FS.Stat(at); c.absent[at] || err != nil {
			c.absent[at] = true
			return &fs.PathError{Op: "lookup", Path: at, Err: fs.ErrNotExist}
		}
	}
	return nil
}

func (c *nfsClient) Open(name string) (vfs.File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.lookUp(name); err != nil {
		return nil, err
	}
	if c.handles[name] == "" {
		c.links++
		c.handles[name] = "/handle-" + strings.Repeat("x", c.links)
		if err := c.Link(name, c.handles[name]); err != nil {
			return nil, err
		}
	}
	return c.FS.Open(c.handles[name])
}

func (c *nfsClient) Stat(name string) (os.FileInfo, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.lookUp(name); err != nil {
		return nil, err
	}
	return c.FS.Stat(name)
}

func (c *nfsClient) List(dir string) (names []string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.lookUp(dir); err != nil {
		return nil, err
	}
	if _, cached := c.listings[dir]; !cached {
		c.listings[dir], err = c.FS.List(dir)
	}
	return slices.Clone(c.listings[dir]), err
}

func (c *nfsClient) Revalidate(dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.lookUp(dir); err != nil {
		return err
	}

	delete(c.listings, dir)
	for name := range c.absent {
		if path.Dir(name) == dir {
			delete(c.absent, name)
		}
	}
	for name := range c.handles {
		if path.Dir(name) == dir {
			delete(c.handles, name)
		}
	}
	return nil
}

// A running cluster must see the knock, the token and the folder of a copy on another machine at once.
func TestNFSHidesNoObject(t *testing.T) {
	ctx, server := t.Context(), vfs.NewCrashableMem()
	client := &nfsClient{
		FS: server, absent: map[string]bool{}, listings: map[string][]string{}, handles: map[string]string{},
	}
	here := testkit.Must(stores.Open("file:///mnt/store", stores.Options{FS: client}))
	there := testkit.Must(stores.Open("file:///mnt/store", stores.Options{FS: server}))
	testkit.NoErr(t, server.MkdirAll("/mnt", 0o755))

	want := func(knock string, objects, folders int) {
		t.Helper()
		b := make([]byte, 8)
		n, err := here.ReadAt(ctx, "a/fence/knock", b, 0)
		if string(b[:n]) != knock || (knock == "") != errors.Is(err, bucket.ErrNotFound) {
			t.Errorf("the knock is %q, want %q: %v", b[:n], knock, err)
		}
		listed := 0
		testkit.NoErr(t, here.List(ctx, "a/fence/", func(bucket.Object) error {
			listed++
			return nil
		}))
		if dirs := testkit.Must(here.Dirs(ctx, "")); listed != objects || len(dirs) != folders {
			t.Errorf("%d objects and the folders %v, want %d and %d", listed, dirs, objects, folders)
		}
	}

	want("", 0, 0)
	testkit.NoErr(t, there.Create(ctx))
	want("", 0, 0)
	for _, step := range []struct {
		name, data, knock string
		objects, folders  int
	}{
		{"a/fence/1", "token", "", 1, 1},
		{"a/fence/knock", "1", "1", 2, 1},
		{"a/fence/2", "token", "1", 3, 1},
		{"a/fence/knock", "2", "2", 3, 1},
		{"b/fence/1", "token", "2", 3, 2},
	} {
		testkit.NoErr(t, there.Put(ctx, step.name, []byte(step.data)))
		want(step.knock, step.objects, step.folders)
	}
}

func TestOperatingSystemRevalidates(t *testing.T) {
	shared, ok := vfs.Default.(vfs.Revalidator)
	if !ok {
		t.Fatal("a store on NFS would be read through the client's caches")
	}
	dir := t.TempDir()
	testkit.NoErr(t, shared.Revalidate(dir))
	if err := shared.Revalidate(dir + "/none"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
}
