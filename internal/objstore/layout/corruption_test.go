package layout

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/raft/snapshot"
)

// TestCorruption changes, cuts and removes stored objects. Verify names the object and the bytes. A download uses
// the backup before and reports the corrupt one.
func TestCorruption(t *testing.T) {
	for _, d := range []struct {
		name string
		do   func(b *buckettest.Mem, name string)
		want error
	}{
		{"flip", func(b *buckettest.Mem, n string) { b.Flip(n, 2000) }, ErrCorrupt},
		{"cut", func(b *buckettest.Mem, n string) { b.Cut(n, 5000) }, ErrCorrupt},
		{"lost", func(b *buckettest.Mem, n string) { b.Lose(n) }, ErrIncomplete},
	} {
		t.Run(d.name, func(t *testing.T) {
			r := newRig(t)
			r.append("0.log", testkit.Noise(1, 5000))
			r.put(10)
			first := r.b.Names("")
			r.append("1.log", testkit.Noise(2, 5000))
			r.put(20)
			var object string
			for _, n := range r.b.Names(testCluster + "/groups/7/objects/") {
				if !strings.Contains(strings.Join(first, "\n"), n) {
					object = n
				}
			}
			m := testkit.Must(r.c.Newest(t.Context(), testGroup, nil))
			m.Kind = ident.KindMetadata // its files have no batches
			verify := func() []error { return testkit.Must(NewVerifier(r.c).Verify(t.Context(), m)).Corruption }
			testkit.NoErr(t, errors.Join(verify()...))
			d.do(r.b, object)
			found := verify()
			if len(found) == 0 || !errors.Is(found[0], d.want) || !strings.Contains(found[0].Error(), object) {
				t.Fatalf("found %v", found)
			}
			testkit.GoldenErr(t, "", found[0], testkit.MaskValue(object, "<object>"))
			got, fs, skipped := r.fetch()
			if got.Index != 10 || len(skipped) != 1 || !errors.Is(skipped[0], d.want) ||
				!strings.Contains(skipped[0].Error(), object) {
				t.Fatalf("downloaded index %d, skipped %v", got.Index, skipped)
			}
			r.files["0.log"], r.index = r.files["0.log"][:5000], 10
			r.check(fs, "/d/g1")
		})
	}
}

// TestCorruptManifest: every changed bit of a manifest is found.
func TestCorruptManifest(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, 5000))
	r.put(10)
	up := r.put(20)
	for at := range int(up.Ref.ManifestBytes) {
		r.b.Flip(up.Ref.Object, at)
		_, err := r.c.Manifest(t.Context(), up.Ref)
		testkit.WantErr(t, err, ErrCorrupt)
		if !strings.Contains(err.Error(), up.Ref.Object) {
			t.Fatalf("the manifest is not named: %v", err)
		}
		if m := testkit.Must(r.c.Newest(t.Context(), testGroup, nil)); m.Index != 10 {
			t.Fatalf("newest is %d", m.Index)
		}
		r.b.Flip(up.Ref.Object, at)
	}
	// The manifest of another group is refused, too.
	other := strings.Replace(up.Ref.Object, fmt.Sprintf("%016x", 20), fmt.Sprintf("%016x", 30), 1)
	testkit.NoErr(t, r.b.Put(t.Context(), other, r.b.Bytes(up.Ref.Object)))
	var skipped []error
	m := testkit.Must(r.c.Newest(t.Context(), testGroup, func(_ Ref, err error) { skipped = append(skipped, err) }))
	if m.Index != 20 || len(skipped) != 1 {
		t.Fatalf("newest is %d, skipped %v", m.Index, skipped)
	}
}

// TestNothingThere: no backup and no answer are two different errors.
func TestNothingThere(t *testing.T) {
	r := newRig(t)
	_, err := r.c.Newest(t.Context(), testGroup, nil)
	testkit.WantErr(t, err, ErrNoBackup)
	r.append("0.log", testkit.Noise(1, 5000))
	r.put(10)
	down := errors.New("down")
	r.b.Fault(func(op buckettest.Op, _ string) error {
		if op == buckettest.OpRead {
			return down
		}
		return nil
	})
	_, err = r.c.Newest(t.Context(), testGroup, func(Ref, error) { t.Fatal("went back because the store is down") })
	testkit.WantErr(t, err, down)
}

// TestList lists clusters, groups and backups, and leaves out foreign objects.
func TestList(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, 10))
	r.put(20)
	r.put(30)
	for _, name := range []string{
		"readme.txt", "other.thing/x", testCluster + "/groups/x/manifests/y", testCluster + "/groups/07/manifests/y",
		testCluster + "/groups/7/manifests/readme", testCluster + "/groups/7/objects/readme",
	} {
		testkit.NoErr(t, r.b.Put(t.Context(), name, []byte("x")))
	}
	a := New(r.b)
	if got := fmt.Sprint(testkit.Must(a.Clusters(t.Context()))); got != "["+testCluster+"]" {
		t.Fatal(got)
	}
	if got := fmt.Sprint(testkit.Must(r.c.RaftGroups(t.Context()))); got != "[7]" {
		t.Fatal(got)
	}
	refs := testkit.Must(r.c.Backups(t.Context(), testGroup))
	if len(refs) != 2 || refs[0].Index != 30 || refs[1].Index != 20 || refs[0].LeaderTerm != 5 {
		t.Fatalf("%+v", refs)
	}
	if _, err := a.Cluster("../x"); err == nil {
		t.Fatal("a cluster id that leaves the prefix is accepted")
	}
}

func fileManifest(name string, b []byte) *snapshot.ManifestFile {
	f := &snapshot.ManifestFile{Name: name, Size: int64(len(b))}
	for i := range f.Chunks() {
		off, n := f.Range(i)
		sum := sha256.Sum256(b[off:][:n])
		f.Hashes = append(f.Hashes, sum[:]...)
	}
	return f
}

// TestWrongOnce: if wrong bytes arrive only once, the stored object does not count as corrupt.
func TestWrongOnce(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, 2*mib+1000))
	r.put(10)
	r.append("0.log", testkit.Noise(2, 1000))
	r.put(20)
	var mu sync.Mutex
	wrong := map[string]bool{}
	r.b.Garble(func(name string, _ int64, p []byte) {
		mu.Lock()
		defer mu.Unlock()
		if !wrong[name] {
			wrong[name] = true
			p[len(p)-1] ^= 1
		}
	})
	m, fs, skipped := r.fetch()
	if m.Index != 20 || len(skipped) != 0 || len(wrong) < 3 {
		t.Fatalf("index %d, skipped %v; wrong were %v", m.Index, skipped, wrong)
	}
	r.check(fs, "/d/g1")
}

// TestReplacedWhileRead: a running cluster removes a listed backup before or while it is read. Readers then use the
// newer one.
func TestReplacedWhileRead(t *testing.T) {
	for _, what := range []string{"/manifests/", "/objects/"} {
		r := newRig(t)
		r.append("0.log", testkit.Noise(1, 5000))
		first := r.put(10).Ref
		objects := r.b.Names(testCluster + "/groups/7/objects/")
		var replaced atomic.Bool
		r.b.Fault(func(op buckettest.Op, name string) error {
			if op == buckettest.OpRead && strings.Contains(name, what) && !replaced.Swap(true) {
				r.files["0.log"] = []byte{}
				r.append("0.log", testkit.Noise(3, 4000))
				r.put(20)
				for _, name := range append(objects, first.Object) {
					r.b.Lose(name)
				}
			}
			return nil
		})
		m, fs, skipped := r.fetch()
		if m.Index != 20 || len(skipped) != 1 {
			t.Fatalf("%s: index %d, skipped %v", what, m.Index, skipped)
		}
		r.check(fs, "/d/g1")
	}
}

// listed is a bucket with wrong sizes in its listings.
type listed struct {
	bucket.Bucket
	size int64
}

func (l listed) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return l.Bucket.List(ctx, dir, func(o bucket.Object) error {
		o.Size = l.size
		return fn(o)
	})
}

// TestListedSizes: a huge or negative size in a listing does no harm.
func TestListedSizes(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, 1000))
	r.put(10)
	for _, size := range []int64{-1, 0, 50, MaxManifestBytes + 1, 1 << 62, -1 << 63} {
		c := testkit.Must(New(listed{r.b, size}).Cluster(testCluster))
		if _, err := c.Newest(t.Context(), testGroup, nil); !errors.Is(err, ErrNoBackup) {
			t.Errorf("%d bytes: %v", size, err)
		}
	}
}
