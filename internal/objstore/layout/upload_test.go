package layout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/raft/checkpoint"
)

// TestUploadSendsOnlyNewBytes: the state grows. Each upload sends only the checkpoint file and the added bytes.
func TestUploadSendsOnlyNewBytes(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, 3*mib+1000))
	r.append("0.idx", testkit.Noise(2, 100))
	up := r.put(10)
	if want := int64(3*mib+1000+100) + r.checkpointBytes(); up.BytesSent != want || up.BytesReused != 0 ||
		up.ObjectsSent != 2 { // one for each data file
		t.Fatalf("first upload: %+v, want %d bytes sent", up, want)
	}
	index := ident.Index(10)
	for i, s := range []struct {
		name string
		n    int
	}{
		{"0.log", 5}, {"0.log", 70_000}, {"0.idx", 50}, {"1.log", 2 * mib}, {"0.log", 2*mib - 71_005}, {
			"1.log",
			1,
		}, {"0.log", 0},
	} {
		r.append(s.name, testkit.Noise(uint64(10+i), s.n))
		index += 10
		up := r.put(index)
		if want := int64(s.n) + r.checkpointBytes(); up.BytesSent != want {
			t.Fatalf("step %d: %d bytes sent, want %d", i, up.BytesSent, want)
		}
		m, fs, skipped := r.fetch()
		if m.Index != index || len(skipped) != 0 {
			t.Fatalf("step %d: downloaded index %d, skipped %v", i, m.Index, skipped)
		}
		r.check(fs, "/d/g1")
	}
}

// TestLargeStatesAreCutIntoObjects: new chunks are packed into objects of limited size.
func TestLargeStatesAreCutIntoObjects(t *testing.T) {
	r := newRig(t)
	r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 5, 1, WriteOptions{ObjectBytes: 3 * mib}))
	for i := range 3 {
		r.append(fmt.Sprintf("%d.log", i), testkit.Noise(uint64(i), 3*mib+mib/2))
	}
	up := r.put(10)
	if up.ObjectsSent != 6 { // a chunk is not cut, and no object has bytes of two data files
		t.Fatalf("%d objects", up.ObjectsSent)
	}
	m, fs, _ := r.fetch()
	for _, o := range m.Objects {
		if o.Size > 3*mib+saltBytes {
			t.Fatalf("object of %d bytes", o.Size)
		}
	}
	r.check(fs, "/d/g1")
}

// TestTailIsNotMadeOfCrumbs: the number of extents of a chunk is limited, so that a file that grew in many small steps
// is read with few calls.
func TestTailIsNotMadeOfCrumbs(t *testing.T) {
	r := newRig(t)
	for i := range 3 * maxPieces {
		r.append("0.log", testkit.Noise(uint64(i), 100))
		r.put(ident.Index(10 + i))
	}
	m, fs, _ := r.fetch()
	r.check(fs, "/d/g1")
	if n := len(m.file("0.log").Extents); n > 16 {
		t.Fatalf("%d extents", n)
	}
}

// TestChangedFileIsSentWhole: a file that does not continue the base is sent as a whole.
func TestChangedFileIsSentWhole(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, mib+500))
	r.put(10)
	r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 6, 1, WriteOptions{}))
	r.files["0.log"] = testkit.Noise(2, mib+200)
	r.append("0.log", testkit.Noise(3, 1000))
	up := r.put(20)
	if want := int64(mib+1200) + r.checkpointBytes(); up.BytesSent != want {
		t.Fatalf("%d bytes sent, want %d", up.BytesSent, want)
	}
	_, fs, _ := r.fetch()
	r.check(fs, "/d/g1")
}

// TestUploadFailsAtAnyCall: the n-th call to the bucket fails, for every n. The backup before stays complete, and the
// next upload succeeds.
func TestUploadFailsAtAnyCall(t *testing.T) {
	refused := errors.New("refused")
	for n := 0; ; n++ {
		r := newRig(t)
		r.append("0.log", testkit.Noise(1, mib+1000))
		r.put(10)
		r.append("0.log", testkit.Noise(2, 3000))
		r.checkpoint(20)
		left := n
		r.b.Fault(func(buckettest.Op, string) error {
			left--
			if left == -1 {
				return refused
			}
			return nil
		})
		_, err := r.upload(t.Context(), r.cl)
		r.b.Fault(nil)
		if err == nil && left >= 0 {
			if n != 2 {
				t.Fatalf("an upload of %d calls", n)
			}
			return // every call has failed once
		}
		testkit.WantErr(t, err, refused)
		m, _, skipped := r.fetch()
		if len(skipped) != 0 {
			t.Fatalf("call %d: skipped %v", n, skipped)
		}
		if m.Index != 10 {
			t.Fatalf("call %d: newest is %d", n, m.Index)
		}
		_, err = r.upload(t.Context(), r.cl)
		testkit.NoErr(t, err)
		m, fs, _ := r.fetch()
		if m.Index != 20 {
			t.Fatalf("call %d: newest is %d", n, m.Index)
		}
		r.check(fs, "/d/g1")
	}
}

// crash is the value with which the hook of fault points panics.
type crash struct{ at string }

// diesAt runs f until the n-th fault point whose name begins with prefix, and returns that name.
func diesAt(prefix string, n int, f func()) (at string) {
	invariant.SetPointHook(func(name string) {
		if strings.HasPrefix(name, prefix) {
			n--
			if n < 0 {
				panic(crash{name})
			}
		}
	})
	defer invariant.SetPointHook(nil)
	defer func() {
		if c, ok := recover().(crash); ok {
			at = c.at
		}
	}()
	f()
	return ""
}

// TestUploaderDies: an upload is interrupted at each of its steps. The existing backups stay complete, and the
// next leader's upload succeeds.
func TestUploaderDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen []string
		for n := 0; ; n++ {
			r := newRig(t)
			r.append("0.log", testkit.Noise(1, mib+1000))
			r.put(10)
			r.append("0.log", testkit.Noise(2, 3000))
			r.checkpoint(20)
			at := diesAt("archive.upload", n, func() { _, _ = r.upload(t.Context(), r.cl) })
			if at == "" {
				break
			}
			seen = append(seen, at)
			_, _, skipped := r.fetch()
			if len(skipped) != 0 {
				t.Fatalf("%s: skipped %v", at, skipped)
			}
			// The process starts again and leads in a later term.
			cl := testkit.Must(r.c.Claim(t.Context(), testGroup, 6, 1, WriteOptions{}))
			testkit.Must(r.upload(t.Context(), cl))
			_, fs, _ := r.fetch()
			r.check(fs, "/d/g1")
		}
		for _, want := range []string{"archive.upload.object", "archive.upload.objects", "archive.upload.manifest"} {
			if !slices.Contains(seen, want) {
				t.Fatalf("never died at %s, only at %v", want, seen)
			}
		}
	})
}

// TestCorruptManifestIsWrittenAgain: an upload of the same checkpoint replaces a corrupt manifest.
func TestCorruptManifestIsWrittenAgain(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, 5000))
	up := r.put(10)
	r.b.Flip(up.Ref.Object, 90)
	again := r.put(10)
	if again.Ref.Object != up.Ref.Object {
		t.Fatalf("%s became %s", up.Ref.Object, again.Ref.Object)
	}
	testkit.Must(r.c.Manifest(t.Context(), up.Ref))
}

// TestUploadHasATimeLimit: an upload fails after half the grace time, because its leader may be deposed by then.
func TestUploadHasATimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.append("0.log", testkit.Noise(1, 5000))
		r.checkpoint(10)
		r.b.Fault(func(op buckettest.Op, _ string) error {
			if op == buckettest.OpPut {
				time.Sleep(31 * time.Minute)
			}
			return nil
		})
		_, err := r.upload(t.Context(), r.cl)
		testkit.WantErr(t, err, ErrSlow)
	})
}

// TestBadBuckets: each failure of a bucket returns a clear error in limited time.
func TestBadBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		r.append("0.log", testkit.Noise(1, mib+5000))
		r.put(10)
		r.append("0.log", testkit.Noise(2, 100))
		r.checkpoint(20)

		r.b.ReadOnly(true)
		_, err := r.upload(t.Context(), r.cl)
		testkit.WantErr(t, err, buckettest.ErrReadOnly)
		if !strings.Contains(err.Error(), "/objects/") {
			t.Fatalf("the object is not named: %v", err)
		}
		r.b.ReadOnly(false)

		r.b.Fault(func(buckettest.Op, string) error { return buckettest.ErrHang })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = r.upload(ctx, r.cl)
		testkit.WantErr(t, err, context.DeadlineExceeded)
		r.b.Fault(nil)

		// The base has wrong bytes, so the upload does not use it.
		r.b.Garble(func(name string, _ int64, p []byte) {
			if strings.Contains(name, "/manifests/") {
				p[len(p)/2] ^= 0x40
			}
		})
		up, err := r.upload(t.Context(), testkit.Must(r.c.Claim(t.Context(), testGroup, 6, 1, WriteOptions{})))
		testkit.NoErr(t, err)
		if up.BytesReused != 0 {
			t.Fatalf("%d bytes of an unreadable base reused", up.BytesReused)
		}
		r.b.Garble(nil)
		_, fs, _ := r.fetch()
		r.check(fs, "/d/g1")
	})
}

// TestDownloadDies: a download is interrupted at each step. The directory is complete or absent.
func TestDownloadDies(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, mib+1000))
	r.put(10)
	m := testkit.Must(r.c.Newest(t.Context(), testGroup, nil))
	for n := 0; ; n++ {
		fs := vfs.NewCrashableMem()
		testkit.NoErr(t, vfs.MkdirAllSync(fs, "/d"))
		at := diesAt("archive.download", n, func() { _ = r.c.Download(t.Context(), m, fs, "/d/g1") })
		after := fs.CrashClone(vfs.CrashCloneCfg{})
		gs, err := checkpoint.Generations(after, "/d")
		testkit.NoErr(t, err)
		for _, g := range gs {
			if !g.Staging {
				r.check(after, g.Dir)
			}
		}
		if at == "" {
			if n != 2 || len(gs) != 1 || gs[0].Staging {
				t.Fatalf("%d steps, then %v", n, gs)
			}
			testkit.WantErr(t, r.c.Download(t.Context(), m, after, "/d/g1"), ErrExists)
			return
		}
		testkit.NoErr(t, r.c.Download(t.Context(), m, after, "/d/g1"))
		r.check(after, "/d/g1")
	}
}

// TestDownloadStops: a cancelled download leaves no files.
func TestDownloadStops(t *testing.T) {
	r := newRig(t)
	r.append("0.log", testkit.Noise(1, 9*mib))
	r.put(10)
	m := testkit.Must(r.c.Newest(t.Context(), testGroup, nil))
	ctx, cancel := context.WithCancel(t.Context())
	r.b.Fault(func(op buckettest.Op, name string) error {
		if op == buckettest.OpRead && strings.Contains(name, "/objects/") && r.b.Calls(buckettest.OpRead) > 6 {
			cancel()
		}
		return nil
	})
	fs := vfs.NewCrashableMem()
	testkit.WantErr(t, r.c.Download(ctx, m, fs, "/d/g1"), context.Canceled)
	if names := testkit.Must(vfs.List(fs, "/d")); len(names) != 0 {
		t.Fatalf("left: %v", names)
	}
}

// A new leader reads little at first. Over time it replaces bytes that a corrupt replica has uploaded.
func TestNewLeaderComparesGradually(t *testing.T) {
	const chunks = compareChunks + 4
	r := newRig(t)
	data := testkit.Noise(1, chunks*mib)
	data[(chunks-2)*mib] ^= 1
	r.append("0.log", data)
	r.put(10)
	r.files["0.log"][(chunks-2)*mib] ^= 1
	r.append("0.log", nil)
	r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 6, 1, WriteOptions{}))
	r.read = 0
	if up := r.put(20); r.read > (compareChunks+1)*mib+r.checkpointBytes() || up.BytesSent > 1000 {
		t.Fatalf("%d bytes read, %+v", r.read, up)
	}
	r.append("0.log", testkit.Noise(2, 10))
	r.put(30)
	_, fs, _ := r.fetch()
	r.check(fs, "/d/g1")
}

// A new leader reads only a few of many files, but all at the end that differ. Later uploads compare the older ones.
func TestNewLeaderComparesTheNewestFiles(t *testing.T) {
	const files, others, size = 5 * compareChunks, 2 * compareChunks, 10_000
	name := func(i int) string { return fmt.Sprintf("%03d.log", i) }
	r := newRig(t)
	for i := range files {
		r.append(name(i), testkit.Noise(uint64(i), size))
	}
	r.put(10)

	replace := func(i int) {
		r.files[name(i)] = testkit.Noise(uint64(files+i), size)
		r.append(name(i), nil)
	}
	for i := files - others; i < files; i++ {
		replace(i)
	}
	r.cl = testkit.Must(r.c.Claim(t.Context(), testGroup, 6, 1, WriteOptions{}))
	r.read = 0
	up := r.put(20)
	if want := (2*others+compareChunks)*size + r.checkpointBytes(); r.read != want {
		t.Fatalf("%d bytes read, want %d: %+v", r.read, want, up)
	}
	_, fs, _ := r.fetch()
	r.check(fs, "/d/g1")

	replace(0)
	for i := range files / compareChunks {
		base := r.cl.Newest().Manifest // others read it while an upload runs
		before := base.Append(nil)
		r.put(ident.Index(30 + i))
		if !slices.Equal(base.Append(nil), before) {
			t.Fatal("an upload has changed its base")
		}
	}
	_, fs, _ = r.fetch()
	r.check(fs, "/d/g1")
}
