package bucket_test

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
)

// serve returns a bucket on the server h. mem has the object "from".
func serve(t *testing.T, mem *buckettest.Mem, from []byte, h http.Handler) bucket.Bucket {
	t.Helper()
	if err := mem.Put(t.Context(), "from", from); err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	return open(t, "s3://bkt?endpoint="+srv.URL, bucket.Options{})
}

func TestTheServerCopies(t *testing.T) {
	mem := buckettest.NewMem()
	b := serve(t, mem, []byte("bytes"), buckettest.S3{Objects: mem})
	if err := b.Copy(t.Context(), "from", "to"); err != nil || string(mem.Bytes("to")) != "bytes" {
		t.Fatalf("%q, %v", mem.Bytes("to"), err)
	}
	if n := mem.Calls(buckettest.OpRead); n != 0 {
		t.Fatalf("the copy needed %d reads", n)
	}
	mem.Fault(func(buckettest.Op, string) error { return errors.New("a disk broke") })
	if err := b.Copy(t.Context(), "from", "other"); err == nil || !strings.Contains(err.Error(), "a disk broke") {
		t.Fatalf("an error behind the status 200: %v", err)
	}
}

func TestCopiesOnServersThatCannotCopy(t *testing.T) {
	large := bytes.Repeat([]byte("0123456"), 17<<20/7) // two reads
	for name, c := range map[string]struct {
		data   []byte
		ignore bool
		asked  int32
	}{"refuses": {large, false, 1}, "ignores the header": {[]byte("bytes"), true, 2}} {
		t.Run(name, func(t *testing.T) {
			mem := buckettest.NewMem()
			var asked atomic.Int32
			b := serve(t, mem, c.data, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("X-Amz-Copy-Source") != "" {
					asked.Add(1)
				}
				if c.ignore {
					r.Header.Del("X-Amz-Copy-Source")
				}
				buckettest.S3{Objects: mem, NoCopies: true}.ServeHTTP(w, r)
			}))
			for _, to := range []string{"one", "two"} {
				if err := b.Copy(t.Context(), "from", to); err != nil || !bytes.Equal(mem.Bytes(to), c.data) {
					t.Fatalf("%d bytes, %v", len(mem.Bytes(to)), err)
				}
			}
			if asked.Load() != c.asked {
				t.Fatalf("the server was asked %d times to copy, want %d", asked.Load(), c.asked)
			}
		})
	}
}

// TestDirectoryCopiesByALink: the copy needs no space, and outlives a change of its source.
func TestDirectoryCopiesByALink(t *testing.T) {
	dir, ctx := t.TempDir(), t.Context()
	b := open(t, "file://"+dir, bucket.Options{})
	if err := errors.Join(b.Put(ctx, "from", []byte("old")), b.Copy(ctx, "from", "a/to")); err != nil {
		t.Fatal(err)
	}
	from, err1 := os.Stat(dir + "/from")
	to, err2 := os.Stat(dir + "/a/to")
	if err := errors.Join(err1, err2); err != nil || !os.SameFile(from, to) {
		t.Errorf("the copy is another file: %v", err)
	}
	err := b.Put(ctx, "from", []byte("new"))
	before, _ := os.ReadFile(dir + "/a/to")
	err = errors.Join(err, b.Copy(ctx, "from", "a/to"), b.Delete(ctx, "from"))
	if after, _ := os.ReadFile(dir + "/a/to"); string(before) != "old" || string(after) != "new" || err != nil {
		t.Errorf("the copy has %q, and after a second copy %q: %v", before, after, err)
	}
}
