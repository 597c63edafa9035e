package transport

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

// congested is a connection that stops to carry data to the reader after some bytes.
type congested struct {
	net.Conn
	left   atomic.Int64
	closed chan struct{}
	end    sync.Once
	full   chan<- struct{} // gets a value when the connection stops
}

func (c *congested) Read(b []byte) (int, error) {
	n := min(int64(len(b)), c.left.Load())
	if n == 0 {
		c.full <- struct{}{}
		<-c.closed
		return 0, io.ErrClosedPipe
	}
	m, err := c.Conn.Read(b[:n])
	c.left.Add(-int64(m))
	return m, err
}

func (c *congested) Close() error {
	c.end.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

// TestShortBesideLong fetches chunks of a snapshot until they fill the connection, which then carries nothing any more.
// Short calls are answered all the same.
func TestShortBesideLong(t *testing.T) {
	t.Parallel()
	a, b := newHost(1), newHost(2)
	full := make(chan struct{}, 100)
	a.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		raw, err := DialTCP(ctx, addr)
		c := &congested{Conn: raw, closed: make(chan struct{}), full: full}
		c.left.Store(1 << 20)
		return c, err
	}
	b.onCall = func(_ context.Context, _ PeerInfo, method string, _ []byte) ([]byte, error) {
		if method == "chunk" {
			return make([]byte, 4<<20), nil
		}
		return []byte("short"), nil
	}
	pairOf(t, a, b)
	if _, err := a.t.peer(2).await(t.Context(), bulk); err != nil {
		t.Fatal(err)
	}
	// b counts the stream as open a moment after a has its answer. Until then it would send chunks on the other one.
	for p, end := b.t.peer(1), time.Now().Add(waitTimeout); p.outlet(&inStream{live: true}, 4<<20) == nil; {
		if time.Now().After(end) {
			t.Fatal("b has no stream for long answers")
		}
		runtime.Gosched()
	}
	ctx, cancel := context.WithCancel(t.Context())
	var chunks sync.WaitGroup
	for range 4 {
		chunks.Go(func() {
			if _, err := a.t.Call(ctx, 2, "chunk", nil); err == nil {
				t.Error("a chunk came through a full connection")
			}
		})
	}
	<-full
	for range 100 {
		wait, stop := context.WithTimeout(t.Context(), waitTimeout)
		answer, err := a.t.Call(wait, 2, "ask", make([]byte, 100))
		stop()
		if err != nil || string(answer) != "short" {
			t.Fatalf("%q, %v", answer, err)
		}
	}
	cancel()
	chunks.Wait()
}

// The callee knows how long the caller waits, and that it has given up.
func TestCallEnds(t *testing.T) { synctest.Test(t, testCallEnds) }

func testCallEnds(t *testing.T) {
	a, b := newHost(1), newHost(2)
	left, over := make(chan time.Duration, 1), make(chan error, 1)
	b.onCall = func(ctx context.Context, _ PeerInfo, _ string, _ []byte) ([]byte, error) {
		deadline, _ := ctx.Deadline()
		left <- time.Until(deadline)
		<-ctx.Done()
		over <- ctx.Err()
		return nil, nil
	}
	connectByPipes(t, a, b)
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	go func() {
		if got := <-left; got != time.Hour {
			t.Errorf("%v left", got)
		}
		cancel()
	}()
	if _, err := a.t.Call(ctx, 2, "m", nil); !errors.Is(err, context.Canceled) {
		t.Errorf("error %v", err)
	}
	if err := <-over; !errors.Is(err, context.Canceled) {
		t.Errorf("the callee's context: %v", err)
	}
}

// A caller that gives up can use its memory again, although the answer still comes.
func TestMemoryOfFailedRecords(t *testing.T) {
	var open openCalls
	buf := make([]byte, 100)
	id, call := open.add(buf)
	head, rest := bytes.Repeat([]byte{1}, 50), bytes.Repeat([]byte{2}, 50)
	r := newFrameReader(io.MultiReader(bytes.NewReader(head), readerFunc(func(b []byte) (int, error) {
		call.giveUp()
		return copy(b, rest), nil
	})))
	if err := open.receive(kindAnswer, id, r, 100); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(buf, append(head, make([]byte, 50)...)) {
		t.Errorf("the answer was written into %v", buf)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

func FuzzSplitRequest(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(append([]byte{0, 0, 0, 9, 255}, make([]byte, 255)...))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		r, ok := splitRequest(b)
		if ok && (r.left < 0 || callHeader+len(r.method)+len(r.req) != len(b)) {
			t.Fatalf("%x: %+v", b, r)
		}
	})
}

// otherServer listens like a server of another protocol: it closes each connection, with reads after it has read a
// little.
func otherServer(t *testing.T, reads bool) string {
	t.Helper()
	l := listen(t, "127.0.0.1:0")
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if reads {
				_, _ = c.Read(make([]byte, 64))
			}
			_ = c.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	return l.Addr().String()
}

// TestAddressOfAnotherServer: node 1 gives its peer a wrong address, at which another server listens. The peer names
// the likely error, and node 1 knows that the connection exists in one direction only.
func TestAddressOfAnotherServer(t *testing.T) {
	t.Run("reads", func(t *testing.T) { testAddressOfAnotherServer(t, true) })
	t.Run("closes at once", func(t *testing.T) { testAddressOfAnotherServer(t, false) })
}

func testAddressOfAnotherServer(t *testing.T, reads bool) {
	two, one := newHost(2).start(t, nil, nil), newHost(1)
	one.addr = otherServer(t, reads)
	tr, err := New(Options{
		Node:    1,
		Listen:  listen(t, "127.0.0.1:0"),
		Peers:   map[ident.NodeID]string{2: two.addr},
		Handler: one,
		Logger:  one.log,
	})
	if err != nil {
		t.Fatal(err)
	}
	tr.Start()
	t.Cleanup(tr.Close)
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(10 * time.Millisecond) {
		mine, theirs := tr.Peers(), two.t.Peers()
		if len(mine) == 1 && len(theirs) == 1 {
			oneWay := mine[0].OneWay > 0 && !mine[0].Up && theirs[0].OneWay == 0
			if oneWay && strings.Contains(theirs[0].LastError, "cluster.peers needs the port of raft.listen") {
				return
			}
		}
		if time.Now().After(deadline) {
			t.Fatalf("%+v, %+v", mine, theirs)
		}
	}
}
