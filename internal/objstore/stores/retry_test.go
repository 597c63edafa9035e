package stores_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/stores"
)

// eachServer runs a test in virtual time with a server of S3, and with one of Azure. The server answers with fail until
// the time that the test sets.
func eachServer(t *testing.T, fail http.HandlerFunc, test func(t *testing.T, b bucket.Bucket, until *time.Time)) {
	for url, store := range map[string]http.Handler{
		azureURL:                               blobs{buckettest.NewMem()},
		"s3://bkt?endpoint=http://127.0.0.1:1": buckettest.S3{Objects: buckettest.NewMem()},
	} {
		synctest.Test(t, func(t *testing.T) {
			var until time.Time
			test(t, open(t, url, stores.ServedBy(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if time.Now().Before(until) {
					fail(w, r)
					return
				}
				store.ServeHTTP(w, r)
			}))), &until)
		})
	}
}

func noAnswer(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(stores.StatusNoAnswer) }

func TestTemporaryErrors(t *testing.T) {
	for name, fail := range map[string]http.HandlerFunc{
		"timeout": func(w http.ResponseWriter, _ *http.Request) { refuseBlob(w, 500, "OperationTimedOut") },
		"error":   func(w http.ResponseWriter, _ *http.Request) { refuseBlob(w, 500, "InternalError") },
		"proxy":   func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
		"network": noAnswer,
	} {
		t.Run(name, func(t *testing.T) {
			eachServer(t, fail, func(t *testing.T, b bucket.Bucket, until *time.Time) {
				next := func(err error) {
					testkit.NoErr(t, err)
					*until = time.Now().Add(15 * time.Second)
				}
				next(b.Put(t.Context(), "first", nil))
				everyCall(t.Context(), b, next)
				*until = time.Now().Add(time.Minute)
				if err := b.Put(t.Context(), "a", nil); !stores.IsTemporary(err) {
					t.Errorf("a server that goes on failing: %v", err)
				}
			})
		})
	}
}

func TestReadThatBreaksOff(t *testing.T) {
	half := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Ms-Request-Id", "1")
		w.Header().Set("Content-Length", "4")
		w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		_, _ = io.WriteString(w, "ab")
	}
	eachServer(t, half, func(t *testing.T, b bucket.Bucket, until *time.Time) {
		testkit.NoErr(t, b.Put(t.Context(), "a", []byte("abcd")))
		*until = time.Now().Add(5 * time.Second)
		p := make([]byte, 10)
		if n, err := b.ReadAt(t.Context(), "a", p, 0); err != nil || string(p[:n]) != "abcd" {
			t.Errorf("%q, %v", p[:n], err)
		}
	})
}

// A wrong address is reported at once. A caller who gives up early still learns the cause.
func TestUnreachableServer(t *testing.T) {
	eachServer(t, noAnswer, func(t *testing.T, b bucket.Bucket, until *time.Time) {
		*until = time.Now().Add(5 * time.Second)
		if b.Put(t.Context(), "a", nil) == nil {
			t.Error("the call has waited for a server that has never answered")
		}
		time.Sleep(5 * time.Second)
		testkit.NoErr(t, b.Put(t.Context(), "a", nil))
		*until = time.Now().Add(time.Minute)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		err := b.Put(ctx, "a", nil)
		testkit.WantErr(t, err, context.DeadlineExceeded)
		if reason, _ := stores.Explain(err); reason != "the object store cannot be reached: connection refused" {
			t.Error(reason)
		}
	})
}

// The server offers HTTP/2, and answers nothing on its first connection.
func TestDeadConnectionIsNotUsedAgain(t *testing.T) {
	var dead atomic.Value
	first, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	srv := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if dead.CompareAndSwap(nil, r.RemoteAddr) {
			giveUp()
			<-r.Context().Done()
			panic(http.ErrAbortHandler) // a client that is still closing would read a response
		}
		if dead.Load() == r.RemoteAddr {
			t.Errorf("another request with %s on the dead connection", r.Proto)
		}
		w.WriteHeader(http.StatusNoContent)
	}))
	srv.EnableHTTP2 = true
	srv.StartTLS()
	defer srv.Close()
	before := http.DefaultTransport
	http.DefaultTransport = srv.Client().Transport // it trusts the server
	b := open(t, "s3://bkt?endpoint="+srv.URL, stores.Options{})
	http.DefaultTransport = before
	testkit.WantErr(t, b.Delete(first, "a"), context.Canceled)
	testkit.NoErr(t, b.Delete(t.Context(), "a"))
}

// The endpoint of a managed identity answers 404 or 410 while it is updated.
func TestManagedIdentityIsUpdated(t *testing.T) {
	t.Setenv("IDENTITY_ENDPOINT", "http://"+identityHost)
	for _, status := range []int{http.StatusNotFound, http.StatusGone} {
		synctest.Test(t, func(t *testing.T) {
			s := &identityService{status: status}
			time.AfterFunc(15*time.Second, func() { s.fail(0, "") })
			testkit.NoErr(t, open(t, azureURL, stores.ServedBy(s)).Put(t.Context(), "a", nil))
		})
	}
}

// An account with a hierarchical namespace lists its directories among the blobs.
func TestAzureDirectoriesAreNoObjects(t *testing.T) {
	b := onAzure(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Ms-Request-Id", "1")
		entry := "<Blob><Name>p/%s</Name><Properties><ResourceType>%s</ResourceType><Last-Modified>" +
			time.Now().UTC().Format(http.TimeFormat) + "</Last-Modified>" +
			"<Content-Length>0</Content-Length></Properties></Blob>"
		_, _ = fmt.Fprintf(w, "<EnumerationResults><Blobs>"+entry+entry+"</Blobs></EnumerationResults>",
			"a", "directory", "a/b", "file")
	})
	var names []string
	testkit.NoErr(t, b.List(t.Context(), "", func(o bucket.Object) error {
		names = append(names, o.Name)
		return nil
	}))
	if fmt.Sprint(names) != "[a/b]" {
		t.Error(names)
	}
}
