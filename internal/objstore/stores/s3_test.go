package stores_test

import (
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/url"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/stores"
)

func servedBy(t *testing.T, h http.HandlerFunc) bucket.Bucket {
	return open(t, "s3://bkt?endpoint=http://127.0.0.1:1", stores.ServedBy(h))
}

func refuse(w http.ResponseWriter, status int, code string) {
	w.WriteHeader(status)
	_, _ = fmt.Fprintf(w, "<Error><Code>%s</Code><Message>no</Message></Error>", code)
}

// Each kind of call outlasts ten seconds of SlowDown. A server that stays busy is an error.
func TestBusyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), buckettest.S3{Objects: buckettest.NewMem()}
		var until time.Time
		b := servedBy(t, func(w http.ResponseWriter, r *http.Request) {
			if time.Now().Before(until) {
				refuse(w, http.StatusServiceUnavailable, "SlowDown")
				return
			}
			store.ServeHTTP(w, r)
		})
		for _, call := range []func() error{
			func() error { return b.Put(ctx, "a", []byte("x")) },
			func() error { return b.PutIfAbsent(ctx, "b", []byte("x")) },
			func() error { return b.Copy(ctx, "a", "c") },
			func() error { _, err := b.ReadAt(ctx, "c", make([]byte, 1), 0); return err },
			func() error { return b.List(ctx, "", func(bucket.Object) error { return nil }) },
			func() error { _, err := b.Dirs(ctx, ""); return err },
			func() error { return b.Delete(ctx, "a") },
		} {
			until = time.Now().Add(10 * time.Second)
			if err := call(); err != nil {
				t.Error(err)
			}
		}
		until = time.Now().Add(time.Minute)
		if reason, _ := stores.Explain(b.Put(ctx, "a", nil)); reason != "the object store is overloaded: SlowDown: no" {
			t.Error(reason)
		}
	})
}

// Writers take turns on a server that takes one write of a name in a second.
func TestOneWriteOfANameInASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var last time.Time
		b := servedBy(t, func(w http.ResponseWriter, _ *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			if time.Since(last) < time.Second {
				refuse(w, http.StatusTooManyRequests, "TooManyRequests")
				return
			}
			last = time.Now()
		})
		var writers sync.WaitGroup
		for range 5 {
			writers.Go(func() {
				if err := b.Put(t.Context(), "a", []byte("x")); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
	})
}

// A listing marks objects in an archive class, unless they are thawed. It has each object once.
func TestArchiveClass(t *testing.T) {
	mem := buckettest.NewMem()
	store, thawed := buckettest.S3{Objects: mem}, false
	b := servedBy(t, func(w http.ResponseWriter, r *http.Request) {
		if !thawed || r.Header.Get("X-Amz-Optional-Object-Attributes") != "RestoreStatus" {
			store.ServeHTTP(w, r)
			return
		}
		_, _ = fmt.Fprint(w, `<ListBucketResult><Contents><Key>b</Key><StorageClass>DEEP_ARCHIVE</StorageClass>
			<RestoreStatus><IsRestoreInProgress>false</IsRestoreInProgress></RestoreStatus></Contents>
			<Contents><Key>c</Key><StorageClass>GLACIER</StorageClass>
			<RestoreStatus><IsRestoreInProgress>true</IsRestoreInProgress></RestoreStatus></Contents></ListBucketResult>`)
	})
	for _, name := range []string{"a", "b", "c"} {
		testkit.NoErr(t, b.Put(t.Context(), name, []byte("x")))
	}
	mem.Archive("b", true)
	for _, want := range []string{"a false,b true,c false,", "a false,b false,c true,"} {
		got := ""
		testkit.NoErr(t, b.List(t.Context(), "", func(o bucket.Object) error {
			got += fmt.Sprint(o.Name, " ", o.Archived, ",")
			return nil
		}))
		thawed = true
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	_, err := b.ReadAt(t.Context(), "b", make([]byte, 1), 0)
	testkit.WantErr(t, err, bucket.ErrArchived)
	testkit.WantErr(t, b.Copy(t.Context(), "b", "d"), bucket.ErrArchived)
}

func TestExplain(t *testing.T) {
	answer := func(status int, code string) error {
		return servedBy(t, func(w http.ResponseWriter, _ *http.Request) { refuse(w, status, code) }).
			Put(t.Context(), "name", nil)
	}
	failed := func(err error) error { return &bucket.Error{Store: "s3://bkt", Op: "write", Name: "name", Err: err} }
	inDirectory := func(err error) error {
		return &bucket.Error{Store: "file:///mnt/bakups", Err: &fs.PathError{Op: "mkdir", Path: "name", Err: err}}
	}
	closes := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		panic(http.ErrAbortHandler)
	}))
	defer closes.Close()
	closed := open(t, "s3://bkt?endpoint="+closes.URL, stores.Options{}).Delete(t.Context(), "name")
	for name, err := range map[string]error{
		"closed":             closed,
		"InvalidAccessKeyId": answer(403, "InvalidAccessKeyId"),
		"ExpiredToken":       answer(400, "ExpiredToken"),
		"Unauthorized":       answer(401, "Unauthorized"),
		"XMinioStorageFull":  answer(507, "XMinioStorageFull"),
		"NotImplemented":     answer(501, "NotImplemented"),
		"Odd":                answer(400, "Odd"),
		"stalled":            failed(bucket.ErrStalled),
		"ENOSPC":             failed(&fs.PathError{Op: "write", Path: "name", Err: syscall.ENOSPC}),
		"EACCES":             inDirectory(syscall.EACCES),
		"ENOTDIR":            inDirectory(syscall.ENOTDIR),
		"ECONNREFUSED":       failed(&url.Error{Op: "Put", URL: "name", Err: syscall.ECONNREFUSED}),
	} {
		reason, advice := stores.Explain(fmt.Errorf("upload: %w", err))
		testkit.Golden(t, name, reason+"\n"+advice)
	}
	if reason, advice := stores.Explain(errors.New("bad\ndisk")); reason != "bad disk" || advice != "" {
		t.Error(reason, advice)
	}
}
