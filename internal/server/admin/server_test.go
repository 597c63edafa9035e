package admin

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/storage/segment"
)

// TestConnectionsAreBounded: a connection above the limit waits until another one ends.
func TestConnectionsAreBounded(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := newServer(&fake{t})
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	defer func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := s.Close(ctx); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	}()
	answered := func(c net.Conn, within time.Duration) bool {
		t.Helper()
		if err := c.SetReadDeadline(time.Now().Add(within)); err != nil {
			t.Fatal(err)
		}
		n, _ := c.Read(make([]byte, 1024))
		return n > 0
	}
	open := func() net.Conn {
		t.Helper()
		c, err := net.Dial("tcp", l.Addr().String())
		if err == nil {
			_, err = c.Write([]byte("GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n"))
		}
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	var all []net.Conn
	for range maxConnections {
		c := open()
		defer func() { _ = c.Close() }()
		if !answered(c, 10*time.Second) {
			t.Fatalf("connection %d gets no answer", len(all)+1)
		}
		all = append(all, c)
	}
	last := open()
	defer func() { _ = last.Close() }()
	if answered(last, 200*time.Millisecond) {
		t.Error("one more is served")
	}
	if err := all[0].Close(); err != nil {
		t.Fatal(err)
	}
	if !answered(last, 10*time.Second) {
		t.Error("it is not served when another ended")
	}
}

// slow needs ten minutes for a checkpoint.
type slow struct{ fake }

func (s *slow) TakeCheckpoint(context.Context, string, int32, bool) ([]api.Checkpoint, error) {
	time.Sleep(10 * time.Minute) // in a bubble
	return nil, nil
}

// pipes is a listener of connections in memory.
type pipes struct {
	come chan net.Conn
	once sync.Once
}

func (p *pipes) Accept() (net.Conn, error) {
	c, ok := <-p.come
	if !ok {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (p *pipes) Close() error {
	p.once.Do(func() { close(p.come) })
	return nil
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }

// TestSlowAnswers: a response may take long to make. A client that reads nothing of it is
// disconnected after a minute.
func TestSlowAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, l := newServer(&slow{fake{t}}), &pipes{come: make(chan net.Conn)}
		served := make(chan error, 1)
		go func() { served <- s.Serve(l) }()
		ask := func(path string) net.Conn {
			t.Helper()
			mine, theirs := net.Pipe()
			l.come <- theirs
			if _, err := mine.Write([]byte(path + " HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")); err != nil {
				t.Fatal(err)
			}
			return mine
		}
		if b, err := io.ReadAll(ask("POST /v1/snapshots?upload=true")); err != nil ||
			!bytes.HasPrefix(b, []byte("HTTP/1.1 200")) {
			t.Errorf("%q, %v", b, err)
		}
		c := ask("GET /v1/cluster")
		time.Sleep(2 * writeWait)
		if b, err := io.ReadAll(c); err != nil || len(b) > 0 {
			t.Errorf("after two minutes: %q, %v", b, err)
		}
		if err := s.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
}

// counting is a node that counts its lists of replicas.
type counting struct {
	fake
	lists atomic.Int32
}

func (c *counting) Replicas() api.Replicas {
	c.lists.Add(1)
	return api.Replicas{Version: strings.Repeat("x", 100_000)}
}

// Clients that do not take a large answer keep only a few in memory, and delay no other route.
func TestLargeAnswersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &counting{fake: fake{t}}
		s, l := newServer(node), &pipes{come: make(chan net.Conn)}
		go func() { _ = s.Serve(l) }()
		ask := func(path string) net.Conn {
			mine, theirs := net.Pipe()
			l.come <- theirs
			testkit.Must(mine.Write([]byte("GET " + path + " HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")))
			return mine
		}
		isAnswered := func(c net.Conn) bool {
			return bytes.HasPrefix(testkit.Must(io.ReadAll(c)), []byte("HTTP/1.1 200"))
		}

		var waiting []net.Conn
		for range 3 * largeAtOnce {
			waiting = append(waiting, ask("/v1/replicas"))
			synctest.Wait()
		}
		if n := node.lists.Load(); n != largeAtOnce || !isAnswered(ask("/v1/cluster")) {
			t.Errorf("%d lists are in memory", n)
		}
		for i, c := range waiting {
			if !isAnswered(c) {
				t.Errorf("request %d has failed", i)
			}
		}
		testkit.NoErr(t, s.Close(t.Context()))
	})
}

// bare is a node without an object store.
type bare struct{ fake }

func (b *bare) TakeCheckpoint(context.Context, string, int32, bool) ([]api.Checkpoint, error) {
	return nil, api.ErrNoObjectStore
}

func (b *bare) Digest(_ context.Context, topic string, _ int32, _, _ int64) (api.Digest, error) {
	return api.Digest{}, map[string]error{
		"none": api.ErrNotFound, "corrupt": segment.ErrCorrupt, "unreadable": segment.ErrUnreadable,
		"remote": fmt.Errorf("%w: corrupt segment", segment.ErrStore),
	}[topic]
}

func TestErrorCodes(t *testing.T) {
	for request, want := range map[string]adminapi.Code{
		"POST /v1/snapshots?upload=true":  adminapi.NoObjectStore,
		"POST /v1/snapshots?uplode=true":  adminapi.InvalidRequest,
		"GET /v1/digest":                  adminapi.InvalidRequest,
		"GET /v1/digest?topic=none":       adminapi.NotFound,
		"GET /v1/digest?topic=corrupt":    adminapi.CorruptReplica,
		"GET /v1/digest?topic=unreadable": adminapi.CorruptReplica,
		"GET /v1/digest?topic=remote":     adminapi.Internal,
		"GET /v1/nothing":                 adminapi.UnknownRoute,
		"POST /v1/digest":                 adminapi.UnknownRoute,
		"POST /v1/login":                  adminapi.Conflict,
		"GET /v1/topics":                  adminapi.Unavailable,
	} {
		method, path, _ := strings.Cut(request, " ")
		w := httptest.NewRecorder()
		newServer(&bare{fake{t}}).http.Handler.ServeHTTP(w, httptest.NewRequest(method, path, nil))
		resp := w.Result()
		if got := resp.Header.Get(adminapi.CodeHeader); got != string(want) {
			t.Errorf("%s: %q, want %s", request, got, want)
		}
		if got := resp.Header.Get(adminapi.NoStoreHeader); (got != "") != (want == adminapi.NoObjectStore) {
			t.Errorf("%s: Chronik-Error has %q", request, got)
		}
	}
}

// full is a node that serves although its disk is full.
type full struct{ fake }

func (f *full) Warnings() []string { return []string{"the disk is full"} }

// TestReadyWithWarnings: a load balancer sees a node that serves as ready, and people see its problem.
func TestReadyWithWarnings(t *testing.T) {
	s := newServer(&full{fake{t}})
	w := httptest.NewRecorder()
	s.http.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
	if w.Code != http.StatusOK || w.Body.String() != "ready\nwarning: the disk is full\n" {
		t.Errorf("%d %q", w.Code, w.Body.String())
	}
}

// TestRefusals: a refused request is answered with 409 and with the advice on a line of its own, and a wrong one with
// 400.
func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		path string
		code int
	}{
		{"/v1/cluster/nodes/3/remove", http.StatusConflict},
		{"/v1/cluster/nodes/x/remove", http.StatusBadRequest},
		{"/v1/cluster/nodes/3/drain?dry_run=yes", http.StatusBadRequest},
		{"/v1/cluster/nodes/3/drain?cancel=true", http.StatusOK},
		{"/v1/snapshots?nodes=2", http.StatusBadRequest},
		{
			"/v1/topics/a/replication", http.StatusBadRequest,
		},
		{"/v1/topics/a/replication?factor=0", http.StatusBadRequest},
		{"/v1/topics/a/replication?factor=3", http.StatusOK},
	} {
		w := httptest.NewRecorder()
		newServer(&fake{t}).http.Handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, c.path, nil))
		if c.code != http.StatusOK {
			testkit.Golden(t, c.path, w.Body.String())
		}
		if w.Code != c.code || (c.code != http.StatusOK && !strings.HasSuffix(w.Body.String(), "\n")) {
			t.Errorf("%s: %d %q", c.path, w.Code, w.Body.String())
		}
	}
}
