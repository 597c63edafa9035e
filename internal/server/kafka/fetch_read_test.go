package kafka

import (
	"encoding/binary"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// piped serves a handler in a bubble. Its connections have no buffers, so a response stays until the test reads it.
type piped struct {
	t      *testing.T
	room   *wire.ResponseBudget
	conns  chan net.Conn
	closed chan struct{}
}

func (p *piped) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *piped) Close() error   { return nil }
func (p *piped) Addr() net.Addr { return &net.TCPAddr{} }

func servePipes(t *testing.T, h *Handler, responseBytes int64) *piped {
	p := &piped{t, wire.NewResponseBudget(responseBytes), make(chan net.Conn), make(chan struct{})}
	s := wire.NewServer(wire.Options{Handler: h, Responses: p.room, Logger: slog.New(slog.DiscardHandler)})
	go func() { _ = s.Serve(p) }()
	t.Cleanup(func() { // after those of the connections
		close(p.closed)
		_ = s.Close(t.Context()) // it closes at once
		synctest.Wait()
		if used := p.room.Used(); used != 0 {
			t.Errorf("%d bytes of room are held at the end", used)
		}
	})
	return p
}

func (p *piped) dial() net.Conn {
	c, other := net.Pipe()
	p.t.Cleanup(func() { _ = c.Close() })
	p.conns <- other
	return c
}

// ask sends a request on a new connection. The function reads the response.
func (p *piped) ask(req kmsg.Request) (receive func() kmsg.Response) { return p.askOn(p.dial(), req) }

func (p *piped) askOn(c net.Conn, req kmsg.Request) (receive func() kmsg.Response) {
	testkit.Must(c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)))
	synctest.Wait()

	return func() kmsg.Response {
		var head [8]byte
		testkit.Must(io.ReadFull(c, head[:]))
		body, resp := make([]byte, binary.BigEndian.Uint32(head[:])-4), req.ResponseKind()
		testkit.Must(io.ReadFull(c, body))
		if resp.IsFlexible() {
			body = body[1:]
		}
		testkit.NoErr(p.t, resp.ReadFrom(body))
		return resp
	}
}

// fetch returns the bytes of records in the response, and how long it took.
func (p *piped) fetch(req *kmsg.FetchRequest) (bytes int, took time.Duration) {
	began := time.Now()
	for _, part := range p.ask(req)().(*kmsg.FetchResponse).Topics[0].Partitions {
		bytes += len(part.RecordBatches)
	}
	return bytes, time.Since(began)
}

// exhausted returns a server without room. It disconnects the clients that hold it after some seconds.
func exhausted(t *testing.T, h *Handler, f *fakeCluster) *piped {
	p := servePipes(t, h, 1<<20)
	appendNoise(t, f.topic("large", 1, nil)[0], 1, 600<<10)
	p.ask(fetchOf("large", 0, 0))
	p.ask(fetchOf("large", 0, 0))
	if used := p.room.Used(); used < 1<<20 {
		t.Fatalf("only %d bytes are held", used)
	}
	return p
}

// appendNoise appends n batches with a value of size bytes, and returns the size of all.
func appendNoise(t testing.TB, p *fakePartition, n, size int) int {
	var b record.Builder
	b.Append(record.Record{Timestamp: 1, Value: testkit.Noise(1, size)})
	raw := testkit.Must(b.Build())
	for range n {
		appendBatch(t, p, raw)
	}
	return n * len(raw)
}

// appendBatch also writes the batch to the files of the partition, if it has some.
func appendBatch(t testing.TB, p *fakePartition, raw []byte) {
	if p.files != nil {
		p.files.Stage(raw, 1, p.files.NextOffset())
		testkit.NoErr(t, p.files.Flush())
	}
	p.Append(raw, partition.AppendOptions{}, func(partition.AppendResult) {})
}

// withFiles makes Fetch read an empty partition from files.
func withFiles(t testing.TB, p *fakePartition) {
	p.files = testkit.Must(segment.Open(segment.Options{FS: vfs.Default, Dir: t.TempDir()}))
	t.Cleanup(func() { testkit.NoErr(t, p.files.Close()) })
}

// fetchOfAll asks for the first partitions of a topic, with the default sizes of Kafka's clients.
func fetchOfAll(topic string, partitions int32) *kmsg.FetchRequest {
	req := fetchOf(topic, 0, 0)
	req.MaxBytes, req.MaxWaitMillis = 50<<20, 60_000
	for n := int32(1); n < partitions; n++ {
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, fetchOf(topic, n, 0).Topics[0].Partitions...)
	}
	return req
}

func TestRecordsInFilesAndOnLoanNeedNoRoom(t *testing.T) {
	for _, kind := range []string{"file", "loan"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, f := newHandler(t)
				size := 0
				for _, part := range f.topic("history", 4, nil) {
					if kind == "loan" {
						part.loans = make(chan struct{}, 100)
					} else {
						withFiles(t, part)
					}
					size += appendNoise(t, part, 50, 16<<10)
				}
				p := exhausted(t, h, f)

				before := p.room.Used()
				for range 10 {
					p.ask(fetchOfAll("history", 4))
				}
				if more := p.room.Used() - before; more != 0 {
					t.Errorf("the responses hold %d bytes", more)
				}
				if got, took := p.fetch(fetchOfAll("history", 4)); got != size || took != 0 {
					t.Errorf("%d of %d bytes after %v", got, size, took)
				}
			})
		})
	}
}

// Clients that do not read their copies leave room for the consumer of another topic.
func TestSlowConsumersDoNotDelayNewRecords(t *testing.T) {
	for _, version := range []int16{3, 12} {
		synctest.Test(t, func(t *testing.T) {
			const limit = 32 << 20
			h, f := newHandler(t)
			for _, part := range f.topic("history", 16, nil) {
				appendNoise(t, part, 60, 16<<10)
			}
			size := appendNoise(t, f.topic("live", 1, nil)[0], 1, 16<<10)
			p := servePipes(t, h, limit)

			slow := fetchOfAll("history", 16)
			slow.Version = version
			for range 100 {
				p.ask(slow)
			}
			if used := p.room.Used(); used < limit/2 || used > limit {
				t.Errorf("version %d: the slow clients hold %d bytes of %d", version, used, limit)
			}
			if got, took := p.fetch(fetchOfAll("live", 1)); got != size || took != 0 {
				t.Errorf("version %d: %d of %d bytes after %v", version, got, size, took)
			}
		})
	}
}

func TestFetchWaitsForRoomWithoutATurnToRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		appendRecords(t, f.topic("orders", 1, nil)[0], 1, 2)
		receive, began := exhausted(t, h, f).ask(fetchOf("orders", 0, 0)), time.Now()
		if n := len(h.fetch.reads); n != 0 {
			t.Errorf("%d reads run", n)
		}
		got := values(t, receive().(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches)
		if len(got) != 2 || time.Since(began) == 0 {
			t.Errorf("%v after %v", got, time.Since(began))
		}
	})
}

// A response waits for MinBytes, unless it can get no more room.
func TestMinBytesBeyondTheRoom(t *testing.T) {
	for room, want := range map[int64]time.Duration{1 << 30: time.Minute, 4 << 20: 0} {
		synctest.Test(t, func(t *testing.T) {
			h, f := newHandler(t)
			appendNoise(t, f.topic("orders", 1, nil)[0], 50, 16<<10)
			req := fetchOfAll("orders", 1)
			req.MinBytes = 2 << 20
			if got, took := servePipes(t, h, room).fetch(req); got == 0 || took != want {
				t.Errorf("with a budget of %d bytes: %d bytes after %v, want %v", room, got, took, want)
			}
		})
	}
}

// A member that waits for room keeps no other one from the records.
func TestShareFetchWaitsForRoomAlone(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(2)
		a, b := r.join("a"), r.join("b") // b has no socket, and so needs no room
		receive := exhausted(t, r.h, r.f).ask(a.request(time.Minute))
		r.want(b.fetch(), "0-1x1")
		r.produce(1)
		r.want(shareWords(t, receive()), "2-2x1")
	})
}

func TestReadsGrowWithTheCores(t *testing.T) {
	for cores, want := range map[int][2]int{1: {8, 6}, 4: {8, 6}, 32: {64, 48}} {
		if all, ofBacklogs := readLimits(cores); [2]int{all, ofBacklogs} != want {
			t.Errorf("%d cores: %d reads and %d of backlogs, want %v", cores, all, ofBacklogs, want)
		}
	}
}
