package stores_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/stores"
)

// TestMain removes everything from the environment in which a bucket looks for credentials, and lets no test connect to
// another machine.
func TestMain(m *testing.M) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); ofClouds.MatchString(name) {
			_ = os.Unsetenv(name) // the name is valid
		}
	}
	tr := http.DefaultTransport.(*http.Transport)
	dial := tr.DialContext
	tr.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		dialed.Store(addr, true)
		if !strings.HasPrefix(addr, "127.0.0.1:") {
			return nil, fmt.Errorf("a test tried to connect to %s", addr)
		}
		return dial(ctx, network, addr)
	}
	goleak.VerifyTestMain(m)
}

var ofClouds = regexp.MustCompile(`^(AWS_|AZURE_|IDENTITY_|IMDS_|MSAL_|MSI_|REQUESTS_CA_BUNDLE$|HOME$)`)

// dialed has the addresses to which the tests of this package have connected.
var dialed sync.Map

func open(t *testing.T, url string, opt stores.Options) bucket.Bucket {
	t.Helper()
	b, err := stores.Open(url, opt)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestContract(t *testing.T) {
	t.Run("memory", func(t *testing.T) { buckettest.Run(t, buckettest.NewMem()) })
	t.Run("memory disk", func(t *testing.T) {
		buckettest.Run(t, open(t, "file:///deep/store", stores.Options{FS: vfs.NewCrashableMem()}))
	})
	for name, copies := range map[string]bool{"S3": true, "S3 without copies": false} {
		t.Run(name, func(t *testing.T) {
			srv := httptest.NewServer(buckettest.S3{Objects: buckettest.NewMem(), NoCopies: !copies})
			defer srv.Close()
			buckettest.Run(t, open(t, "s3://bkt/p?endpoint="+srv.URL, stores.Options{}))
		})
	}
	t.Run("counted", func(t *testing.T) { buckettest.Run(t, bucket.Counted(buckettest.NewMem())) })
	t.Run("disk", func(t *testing.T) {
		dir := t.TempDir()
		buckettest.Run(t, open(t, "file://"+dir+"/store", stores.Options{}))
		if left, err := os.ReadDir(dir + "/store/.tmp"); err != nil || len(left) != 0 {
			t.Fatalf("left in .tmp: %v, %v", left, err)
		}
	})
}

// TestOnlyCreateMakesTheDirectory: a write to a directory that does not exist fails, because its disk may not be
// mounted.
func TestOnlyCreateMakesTheDirectory(t *testing.T) {
	fs := vfs.NewCrashableMem()
	b := open(t, "file:///mnt/s", stores.Options{FS: fs})
	for _, put := range []func(context.Context, string, []byte) error{b.Put, b.PutIfAbsent} {
		if err := put(t.Context(), "x", nil); !errors.Is(err, os.ErrNotExist) || errors.Is(err, bucket.ErrNotFound) {
			t.Fatal(err)
		}
	}
	if _, err := fs.Stat("/mnt"); !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("a write made the directory: %v", err)
	}
	if err := errors.Join(b.Create(t.Context()), b.Put(t.Context(), "x", nil)); err != nil {
		t.Fatal(err)
	}
}

// TestPutSurvivesPowerLoss: after Put returns, the object is durable. Before that it is absent or complete.
func TestPutSurvivesPowerLoss(t *testing.T) {
	for _, absent := range []bool{false, true} {
		fs := vfs.NewCrashableMem()
		b := open(t, "file:///s", stores.Options{FS: fs})
		if err := b.Create(t.Context()); err != nil {
			t.Fatal(err)
		}
		put := b.Put
		if absent {
			put = b.PutIfAbsent
		}
		look := func(after vfs.FS) string {
			p := make([]byte, 10)
			n, err := open(t, "file:///s", stores.Options{FS: after}).ReadAt(t.Context(), "d/x", p, 0)
			if err != nil && !errors.Is(err, bucket.ErrNotFound) {
				t.Fatal(err)
			}
			return string(p[:n])
		}
		invariant.SetPointHook(func(name string) {
			if got := look(fs.CrashClone(vfs.CrashCloneCfg{})); got != "" {
				t.Errorf("%s: %q", name, got)
			}
			if got := look(fs.CrashClone(vfs.CrashCloneCfg{
				UnsyncedDataPercent: 100,
				RNG:                 rand.New(rand.NewPCG(1, 1)),
			})); got != "" && got != "whole" {
				t.Errorf("%s: %q", name, got)
			}
		})
		err := put(t.Context(), "d/x", []byte("whole"))
		invariant.SetPointHook(nil)
		if err != nil {
			t.Fatal(err)
		}
		if got := look(fs.CrashClone(vfs.CrashCloneCfg{})); got != "whole" {
			t.Fatalf("after the answer: %q", got)
		}
	}
}

// hung is a file system whose Open blocks until release is closed.
type hung struct {
	vfs.FS
	release chan struct{}
}

func (h hung) Open(name string) (vfs.File, error) {
	<-h.release
	return h.FS.Open(name)
}

// TestHungDirectory: calls end with their context or without progress, and the number of waiting goroutines is limited.
func TestHungDirectory(t *testing.T) {
	h := hung{vfs.NewCrashableMem(), make(chan struct{})}
	defer close(h.release)
	b := open(t, "file:///s", stores.Options{FS: h, Stall: 20 * time.Millisecond})
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(time.Millisecond, cancel)
	if _, err := b.ReadAt(ctx, "x", make([]byte, 1), 0); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	for range 20 {
		if _, err := b.ReadAt(t.Context(), "x", make([]byte, 1), 0); !errors.Is(err, bucket.ErrStalled) {
			t.Fatal(err)
		}
	}
}

// slow is a file system whose file syncs block until release is closed.
type slow struct {
	vfs.FS
	release, synced chan struct{}
}

func (s slow) Create(name string) (vfs.File, error) {
	f, err := s.FS.Create(name)
	return slowFile{f, s}, err
}

type slowFile struct {
	vfs.File
	s slow
}

func (f slowFile) Sync() error {
	<-f.s.release
	defer close(f.s.synced)
	return f.File.Sync()
}

// TestFailedRecordIsNotWritten: a write that returned an error does not create its object later.
func TestFailedRecordIsNotWritten(t *testing.T) {
	s := slow{vfs.NewCrashableMem(), make(chan struct{}), make(chan struct{})}
	if err := vfs.MkdirAllSync(s.FS, "/s"); err != nil {
		t.Fatal(err)
	}
	b := open(t, "file:///s", stores.Options{FS: s, Stall: 20 * time.Millisecond})
	if err := b.PutIfAbsent(t.Context(), "d/late", []byte("x")); !errors.Is(err, bucket.ErrStalled) {
		t.Fatal(err)
	}
	close(s.release)
	<-s.synced
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		left, err := vfs.List(s.FS, "/s/.tmp")
		if err != nil || time.Now().After(end) {
			t.Fatalf("%v is left, %v", left, err)
		}
		if len(left) == 0 {
			break
		}
	}
	if _, err := b.ReadAt(t.Context(), "d/late", make([]byte, 1), 0); !errors.Is(err, bucket.ErrNotFound) {
		t.Fatalf("it is there: %v", err)
	}
}

func TestURLs(t *testing.T) {
	for _, url := range []string{
		"file://relative",
		"file:///d?x=1",
		"gs://b",
		"s3://bkt?endpoint=127.0.0.1",
		"s3://bkt?endpoint=http://h/path",
		"s3://bkt?regoin=x",
		"s3://bkt?endpoint=http://h;",
		"s3://bkt?style=dns",
		"s3://b",
		"s3://bkt/" + strings.Repeat("long/", 181),
		"s3://bkt?region=",
		"s3://bkt/a//../.x",
		"s3://key:secret@bkt",
	} {
		_, err := stores.Open(url, stores.Options{})
		testkit.GoldenErr(t, fmt.Sprintf("%.40s", url), err)
	}
	for _, url := range []string{ // secrets may have slashes, and characters that make the URL invalid
		"s3://key:hunter2@bkt", "s3://hunter2@bkt", "s3://key:hunter2/+x@bkt", "s3://key:hunter2%zz@bkt",
		"s3://bkt?secret_key=hunter2",
		"s3://bkt?endpoint=https://key:hunter2@h", "s3://bkt/../.x?region=hunter2", "https://h?sig=hunter2",
		"file:///d?token=hunter2",
		"s3:key:hunter2@bkt",
	} {
		if _, err := stores.Open(url, stores.Options{}); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: the error tells the secret: %v", url, err)
		}
	}
	b := open(t, "s3://bkt/some/prefix/?endpoint=http://127.0.0.1:1&region=eu-1", stores.Options{})
	if !strings.Contains(b.String(), "s3://bkt/some/prefix") {
		t.Fatal(b)
	}
}

// TestS3Answers: an error of a server has the object and the server's message. A call ends if the server stops in the
// middle.
func TestS3Answers(t *testing.T) {
	hang := make(chan struct{})
	var silent, conflicts atomic.Int32
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/denied"):
			w.WriteHeader(http.StatusForbidden)
			_, _ = io.WriteString(w, "<Error><Code>AccessDenied</Code><Message>no</Message></Error>")
		case strings.HasSuffix(r.URL.Path, "/absent"):
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, "<Error><Code>NoSuchKey</Code></Error>")
		case strings.HasSuffix(r.URL.Path, "/page"): // a proxy that does not reach the object store
			w.WriteHeader(http.StatusNotFound)
			_, _ = io.WriteString(w, "<html><body>404 page not found</body></html>")
		case strings.HasSuffix(r.URL.Path, "/empty"):
			w.WriteHeader(http.StatusNotFound)
		case strings.HasSuffix(r.URL.Path, "/conflict"):
			if conflicts.Add(1) < 3 {
				w.WriteHeader(http.StatusConflict)
				_, _ = io.WriteString(w, "<Error><Code>ConditionalRequestConflict</Code></Error>")
			}
		case strings.HasSuffix(r.URL.Path, "/silent"):
			silent.Add(1)
			_, _ = io.Copy(io.Discard, r.Body)
			<-hang
		case strings.HasSuffix(r.URL.Path, "/half"):
			w.Header().Set("Content-Range", "bytes 0-99/100")
			w.Header().Set("Content-Length", "100")
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			w.WriteHeader(http.StatusPartialContent)
			_, _ = w.Write(make([]byte, 50))
			w.(http.Flusher).Flush()
			<-hang
		case strings.HasSuffix(r.URL.Path, "/whole"):
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
			_, _ = w.Write(make([]byte, 100)) // without regard to the requested range
		}
	}))
	defer srv.Close()
	defer close(hang)
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()
	b := open(t, "s3://bkt/p?endpoint="+srv.URL, stores.Options{})
	hasty := open(t, "s3://bkt/p?endpoint="+srv.URL, stores.Options{Stall: 50 * time.Millisecond})
	_, err := b.ReadAt(t.Context(), "denied", make([]byte, 1), 0)
	if err == nil || !strings.Contains(err.Error(), "denied") || !strings.Contains(err.Error(), "AccessDenied") {
		t.Fatal(err)
	}
	if err := b.Put(t.Context(), "denied", []byte("x")); err == nil || !strings.Contains(err.Error(), "AccessDenied") {
		t.Fatal(err)
	}
	if _, err := hasty.ReadAt(t.Context(), "silent", make([]byte, 1), 0); !errors.Is(err, bucket.ErrStalled) {
		t.Fatal(err)
	}
	if err := hasty.Put(t.Context(), "silent", make([]byte, 1<<20)); !errors.Is(err, bucket.ErrStalled) {
		t.Fatal(err)
	}
	if n := silent.Load(); n != 2 {
		t.Fatalf("%d requests for two calls that stalled", n)
	}
	if err := b.PutIfAbsent(t.Context(), "conflict", []byte("x")); err != nil || conflicts.Load() != 3 {
		t.Fatalf("%v after %d requests", err, conflicts.Load())
	}
	if _, err := hasty.ReadAt(t.Context(), "half", make([]byte, 100), 0); !errors.Is(err, bucket.ErrStalled) {
		t.Fatal(err)
	}
	if _, err := b.ReadAt(t.Context(), "whole", make([]byte, 10), 20); err == nil ||
		!strings.Contains(err.Error(), "ignores ranges") {
		t.Fatal(err)
	}
	if _, err := b.ReadAt(t.Context(), "absent", make([]byte, 1), 0); !errors.Is(err, bucket.ErrNotFound) {
		t.Fatal(err)
	}
	for _, name := range []string{"page", "empty"} {
		if _, err := b.ReadAt(t.Context(), name, make([]byte, 1), 0); err == nil ||
			errors.Is(err, bucket.ErrNotFound) || !strings.Contains(err.Error(), "404") {
			t.Errorf("%s: %v", name, err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	_ = l.Close()
	down := open(t, "s3://bkt?endpoint=http://"+addr, stores.Options{})
	if _, err := down.ReadAt(t.Context(), "x", make([]byte, 1), 0); err == nil ||
		!strings.Contains(err.Error(), "refused") {
		t.Fatal(err)
	}
}

// serve returns a bucket on the server h. mem has the object "from".
func serve(t *testing.T, mem *buckettest.Mem, from []byte, h http.Handler) bucket.Bucket {
	t.Helper()
	if err := mem.Put(t.Context(), "from", from); err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewServer(h)
	t.Cleanup(srv.Close)
	return open(t, "s3://bkt?endpoint="+srv.URL, stores.Options{})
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
	b := open(t, "file://"+dir, stores.Options{})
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
