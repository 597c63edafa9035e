package wire

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// consumer describes a client that fetches again and again.
type consumer struct {
	rate       int // bytes a second; 0: it reads nothing
	inFlight   int // requests
	firstBatch int
	prompt     int // responses that it first takes at once
}

// run ends with the connection.
func (k consumer) run(c net.Conn) {
	for range k.prompt {
		fetchAtOnce(c)
	}
	frame, piece := fetchFrame(k.firstBatch), make([]byte, max(k.rate/10, 4))
	for range k.inFlight - 1 {
		_, _ = c.Write(frame) // the next write fails, too
	}
	for {
		if _, err := c.Write(frame); err != nil || k.rate == 0 {
			return
		}
		if _, err := io.ReadFull(c, piece[:4]); err != nil {
			return
		}
		for left := int(binary.BigEndian.Uint32(piece)); left > 0; {
			time.Sleep(100 * time.Millisecond)
			n, err := io.ReadFull(c, piece[:min(left, len(piece))])
			if err != nil {
				return
			}
			left -= n
		}
	}
}

// fetchAtOnce returns the size of a response.
func fetchAtOnce(c net.Conn) int64 {
	testkit.Must(c.Write(fetchFrame(0)))
	var head [4]byte
	testkit.Must(io.ReadFull(c, head[:]))
	return testkit.Must(io.CopyN(io.Discard, c, int64(binary.BigEndian.Uint32(head[:]))))
}

// Beside slow clients of any kind, a new client that takes its responses at once never waits, and gets large ones.
func TestSlowClientsDelayOnlyThemselves(t *testing.T) {
	const limit = 64 << 20
	for name, c := range map[string]struct {
		consumer
		number int
		after  time.Duration
		least  int64 // size of the prompt client's tenth response
	}{
		"a few slow ones":         {consumer{rate: 3 << 20}, 6, 10 * time.Second, 1 << 20},
		"many slow ones":          {consumer{rate: 50 << 10}, 150, 10 * time.Second, 1 << 20},
		"many that read nothing":  {consumer{}, 150, 0, 1 << 20},
		"with requests in flight": {consumer{inFlight: 60}, 150, 0, 1 << 20},
		"that were fast before":   {consumer{prompt: 6}, 150, 0, minRoom},
		"with large batches":      {consumer{rate: 200 << 10, firstBatch: 1 << 20}, 100, 30 * time.Second, 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				room := NewResponseBudget(limit)
				dial, _, done := fetches(t, room, 48<<20)
				var slow sync.WaitGroup
				for range c.number {
					conn := dial()
					slow.Go(func() { c.run(conn) })
					synctest.Wait()
				}
				time.Sleep(c.after)

				for range 4 {
					prompt, began, size := dial(), time.Now(), int64(0)
					for range 10 {
						size = fetchAtOnce(prompt)
						synctest.Wait()
					}
					if waited := time.Since(began); waited > 0 || size < c.least {
						t.Errorf("the prompt client has waited for %v, and got %d bytes", waited, size)
					}
					if used := room.Used(); used < limit/8 || used > limit {
						t.Errorf("the slow clients hold %d bytes of %d", used, limit)
					}
					time.Sleep(time.Second)
				}
				done()
				slow.Wait()
				if used := room.Used(); used != 0 {
					t.Errorf("%d bytes held at the end", used)
				}
			})
		})
	}
}

// Clients that have waited for room overdraw the budget by one batch, and not by one each.
func TestWaitersDoNotOverdrawTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, batch = 8 << 20, 1 << 20
		room := NewResponseBudget(limit)
		dial, _, done := fetches(t, room, 2*batch)
		room.common.add(limit)
		room.reserve.add(limit)
		for range 50 {
			consumer{firstBatch: batch}.run(dial())
		}
		synctest.Wait()

		room.reserve.release(limit)
		synctest.Wait()
		if used := room.reserve.Used(); used < batch || used > limit/2+batch {
			t.Errorf("%d bytes of the reserve are held", used)
		}
		done()
	})
}

// A request behind an unwritten response gets its records when that response is written.
func TestLaterRequestGetsTheReserveInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := NewResponseBudget(8 << 20)
		dial, _, done := fetches(t, room, 16<<20)
		room.common.add(8 << 20)
		c := &client{dial(), t}
		askFetch(t, c)
		askFetch(t, c)
		for i := range 2 {
			synctest.Wait()
			used := room.reserve.Used()
			if _, body := c.recv(); len(body) < minRoom || used > int64(len(body)) {
				t.Errorf("response %d has %d bytes, and the connection held %d", i, len(body), used)
			}
		}
		done()
	})
}

// The room and the memory of a partition's records are free when they are written, before the rest of the response.
func TestRoomIsReleasedAsItIsWritten(t *testing.T) {
	const partitions, size = 8, 1 << 20
	file, _ := wholeFile(t, 100)
	synctest.Test(t, func(t *testing.T) {
		var first weak.Pointer[byte]
		room := NewResponseBudget(1 << 30)
		dial, _, done := piped(t, Options{Responses: room, Handler: &testHandler{
			func(_ context.Context, req *Request, reply func(kmsg.Response)) {
				resp := fetchOf(req.Version, partitions+1)
				parts := resp.Topics[0].Partitions
				for i := partitions - 1; i >= 0; i-- { // a share fetch reads in another order than it responds
					given, _ := req.Room(size)
					parts[i].RecordBatches = make([]byte, given)
					req.Hold(parts[i].RecordBatches, nil)
				}
				req.Attach(&parts[partitions], file)
				first = weak.Make(&parts[0].RecordBatches[0])
				reply(resp)
			},
		}})
		c := dial()
		askFetch(t, c)
		testkit.Must(io.CopyN(io.Discard, c, size/2))
		for left := int64(partitions); left > 1; left-- {
			synctest.Wait()
			runtime.GC()
			if used, kept := room.Used(), first.Value() != nil; used != left*size || kept != (left == partitions) {
				t.Errorf("%d partitions are left, and %d bytes are held; the first is in memory: %v", left, used, kept)
			}
			testkit.Must(io.CopyN(io.Discard, c, size))
		}
		done()
	})
}

// A client that holds no room is not disconnected for the lack of it.
func TestStalledClientWithoutRoomStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		room := NewResponseBudget(1 << 20)
		dial, srv, done := piped(t, Options{Responses: room, Handler: &testHandler{
			func(_ context.Context, req *Request, reply func(kmsg.Response)) { reply(fetchOf(req.Version, 1)) },
		}})
		askFetch(t, dial())
		time.Sleep(2 * stallTimeout)
		srv.closeStalledReceivers(time.Now())
		if n := srv.Stats().StalledClosed; n != 0 {
			t.Errorf("%d are closed", n)
		}
		done()
	})
}

// The pieces in which a file is copied count as room, and never make it short.
func TestCopiesOfFilesAreBounded(t *testing.T) {
	const limit, size = 8 << 20, 1 << 20
	conf := newTestTLS(t)
	file, data := wholeFile(t, size)
	for name, secured := range map[string]bool{"TLS": true, "no sendfile": false} {
		t.Run(name, func(t *testing.T) {
			room := NewResponseBudget(limit)
			r := start(t, Options{Responses: room}, attaching(file, func(context.Context) {}))
			l := &pipes{conns: make(chan net.Conn), gone: make(chan struct{})}
			go func() { _ = r.srv.ServeAs(l, &Listener{TLS: conf.server, Plaintext: true}) }()

			var clients []net.Conn
			for range 40 {
				c, other := net.Pipe()
				l.conns <- other
				defer func(c net.Conn) { _ = c.Close() }(c)
				if secured {
					c = tls.Client(c, conf.client)
				}
				askFetch(t, c)
				testkit.Must(io.CopyN(io.Discard, c, 1000)) // so the writer is within a piece
				clients = append(clients, c)
			}
			if used := room.Used(); used < limit/8 || used > limit/4 {
				t.Errorf("%d bytes of %d are held", used, limit)
			}

			want := fetchOf(4, 1)
			want.Topics[0].Partitions[0].RecordBatches = data
			rest := want.AppendTo(nil)[1000-8:]
			got := make([]byte, len(rest))
			testkit.Must(io.ReadFull(clients[len(clients)-1], got))
			if string(got) != string(rest) {
				t.Error("a response in small pieces differs")
			}
		})
	}
}
