package wire

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

func TestRequestsOfBothHeaders(t *testing.T) {
	got := make(chan *Request, 2)
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		got <- req
		reply(echo(req))
	})
	c := r.dial()
	for i, v := range []int16{1, 12} {
		c.send(int32(40+i), metadata(v, "topic-x"))
		if id, topic := c.recvMetadata(v); id != int32(40+i) || topic != "topic-x" {
			t.Errorf("version %d: %d, %q", v, id, topic)
		}
		req := <-got
		if req.Key != 3 || req.Version != v || req.CorrelationID != int32(40+i) {
			t.Errorf("request %+v", req)
		}
		if req.ClientID != "tester" || req.Size < 20 || req.Received.IsZero() {
			t.Errorf("request %+v", req)
		}
	}
}

// Answers come in any order and leave in the order of the requests.
func TestPipeliningKeepsOrder(t *testing.T) {
	const n = 50
	var mu sync.Mutex
	var held []func()
	all := make(chan struct{})
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		mu.Lock()
		defer mu.Unlock()
		held = append(held, func() { reply(echo(req)) })
		if len(held) == n {
			close(all)
		}
	})
	c := r.dial()
	for i := range n {
		c.send(int32(i), metadata(1, fmt.Sprint("t", i)))
	}
	<-all
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(held[(i*37+11)%n]) // 37 and 50 have no common divisor: each once
	}
	for i := range n {
		if id, topic := c.recvMetadata(1); id != int32(i) || topic != fmt.Sprint("t", i) {
			t.Fatalf("response %d: id %d, topic %s", i, id, topic)
		}
	}
	wg.Wait()
}

func TestNoResponseReleasesTheSlot(t *testing.T) {
	q := NewBudget(1 << 20)
	r := start(t, Options{MaxInflight: 2, Memory: q}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		if req.Key == 0 {
			reply(nil)
			return
		}
		reply(echo(req))
	})
	c := r.dial()
	produce := kmsg.NewPtrProduceRequest()
	produce.Version = 7
	for i := range 20 {
		c.send(int32(i), produce)
	}
	c.send(99, metadata(1, "after"))
	if id, _ := c.recvMetadata(1); id != 99 {
		t.Errorf("response to %d", id)
	}
	awaitBudget(t, q, 0)
}

func TestApiVersions(t *testing.T) {
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		reply(req.Body.ResponseKind())
	})
	c := r.dial()
	// An unknown version with a body that cannot be decoded.
	c.raw([]byte{0, 0, 0, 14, 0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff, 1, 2, 3, 4})
	id, b := c.recv()
	resp := kmsg.NewPtrApiVersionsResponse()
	if err := resp.ReadFrom(b); err != nil || id != 7 || resp.ErrorCode != 35 || len(resp.ApiKeys) != 1 {
		t.Fatalf("id %d, %+v, %v", id, resp, err)
	}
	if k := resp.ApiKeys[0]; k.ApiKey != 18 || k.MaxVersion != 3 {
		t.Errorf("%+v", k)
	}
	// A known flexible version: the response header has no tags.
	req := kmsg.NewPtrApiVersionsRequest()
	req.Version = 3
	c.send(8, req)
	id, b = c.recv()
	resp = kmsg.NewPtrApiVersionsResponse()
	resp.Version = 3
	if err := resp.ReadFrom(b); err != nil || id != 8 || b[0] != 0 || b[1] != 0 {
		t.Errorf("id %d, %x, %v", id, b, err)
	}
}

// maskLog removes the times and the ports from lines of the log.
func maskLog(lines string) string { return testkit.MaskPorts(testkit.MaskTimes(lines)) }

func TestHostileInput(t *testing.T) {
	frame := func(body ...byte) []byte {
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)
	}
	tests := []struct {
		name string
		send []byte
	}{
		{"http", []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n")},
		{"ssh", []byte("SSH-2.0-OpenSSH_9\r\n")},
		{"proxy protocol 1", []byte(proxyV1)},
		{"proxy protocol 2", []byte(proxyV2)},
		{"negative length", []byte{0xff, 0xff, 0xff, 0xff}},
		{"zero length", []byte{0, 0, 0, 0}},
		{"short", []byte{0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0}},
		{"over the limit", []byte{0x00, 0x0f, 0x42, 0x41}},
		{"2 GiB", []byte{0x7f, 0xff, 0xff, 0xff}},
		{"unknown key", frame(0x03, 0xe7, 0, 0, 0, 0, 0, 1, 0, 0)},
		{"negative key", frame(0xff, 0xff, 0, 0, 0, 0, 0, 1, 0, 0)},
		{"key not served", frame(0, 4, 0, 0, 0, 0, 0, 1, 0, 0)},
		{"version not served", frame(0, 3, 0, 99, 0, 0, 0, 1, 0, 0)},
		{"negative version", frame(0, 3, 0xff, 0xff, 0, 0, 0, 1, 0, 0)},
		{"client id beyond the frame", frame(0, 3, 0, 1, 0, 0, 0, 1, 0, 50, 'x')},
		{"no client id", frame(0, 3, 0, 1, 0, 0, 0, 1)},
		{"header tags", frame(0, 3, 0, 9, 0, 0, 0, 1, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x0f)},
		{"array length", frame(0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0x7f, 0xff, 0xff, 0xff)},
		{
			"body tags",
			frame(0, 18, 0, 3, 0, 0, 0, 1, 0, 0, 0, 2, 'a', 2, 'b', 0xff, 0xff, 0xff, 0xff, 0x0f),
		},
		{"body missing", frame(0, 3, 0, 1, 0, 0, 0, 1, 0, 0)},
		{"null where none is", frame(0, 10, 0, 0, 0, 0, 0, 1, 0, 0, 0xff, 0xff)},
		{
			"decodes to too much",
			frame(append([]byte{0, 3, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0}, make([]byte, 2<<16)...)...),
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			r := start(t, Options{MaxFrame: 1_000_000, Memory: NewBudget(1 << 30)},
				func(context.Context, *Request, func(kmsg.Response)) {
					t.Error("the handler saw it")
				})
			c := r.dial()
			c.raw(tc.send)
			c.expectClosed()
			out := r.logs.String()
			if strings.Count(out, "\n") != 1 || !strings.Contains(out, c.LocalAddr().String()) {
				t.Errorf("logged %q, want one line with %s", out, c.LocalAddr())
			}
			testkit.Golden(t, "", out, maskLog, testkit.MaskPattern(`\b[1-9]\d{6},`, "<size in memory>,"))
			if s := r.srv.Stats(); s.ProtocolErrors != 1 || s.Accepted != 1 {
				t.Errorf("%+v", s)
			}
			awaitBudget(t, r.srv.opt.Memory, 0)
		})
	}
}

// TestTLSIsRefused: a client of TLS gets an alert, so that it fails at once and does not connect again and again.
func TestTLSIsRefused(t *testing.T) {
	r := start(t, Options{}, func(context.Context, *Request, func(kmsg.Response)) { t.Error("the handler saw it") })
	c := r.dial()
	err := tls.Client(c.Conn, &tls.Config{
		ServerName: "localhost",
		MinVersion: tls.VersionTLS12,
	}).HandshakeContext(t.Context())
	if err == nil || err.Error() != "remote error: tls: handshake failure" {
		t.Errorf("handshake: %v", err)
	}
	if err := c.Conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	c.expectClosed()
	testkit.Golden(t, "log", r.logs.String(), maskLog)
}

func TestMaxInflight(t *testing.T) {
	in := make(chan func(), 100)
	r := start(t, Options{MaxInflight: 3}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		in <- func() { reply(echo(req)) }
	})
	c := r.dial()
	for i := range 10 {
		c.send(int32(i), metadata(1, "t"))
	}
	for i := range 10 {
		answer := <-in
		if len(in) > 2 {
			t.Fatalf("%d requests beside one in flight, the limit is 3", len(in))
		}
		answer()
		if id, _ := c.recvMetadata(1); id != int32(i) {
			t.Fatalf("id %d", id)
		}
	}
}

// A franz-go client connects and works.
func TestFranzClient(t *testing.T) {
	var r *rig
	r = start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		resp := req.Body.ResponseKind()
		switch resp := resp.(type) {
		case *kmsg.ApiVersionsResponse:
			for _, key := range []int16{0, 1, 3, 18} {
				k := kmsg.NewApiVersionsResponseApiKey()
				k.ApiKey = key
				_, k.MaxVersion, _ = (&testHandler{}).Versions(key)
				resp.ApiKeys = append(resp.ApiKeys, k)
			}
		case *kmsg.MetadataResponse:
			host, port, _ := net.SplitHostPort(r.addr)
			b := kmsg.NewMetadataResponseBroker()
			b.NodeID, b.Host = 1, host
			_, _ = fmt.Sscan(port, &b.Port)
			resp.Brokers = append(resp.Brokers, b)
		}
		reply(resp)
	})
	cl, err := kgo.NewClient(kgo.SeedBrokers(r.addr))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := cl.Ping(ctx); err != nil {
		t.Fatal(err)
	}
}

func TestAnsweringTwiceStops(t *testing.T) {
	panicked := make(chan any, 1)
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		reply(echo(req))
		defer func() { panicked <- recover() }()
		reply(echo(req))
	})
	c := r.dial()
	c.send(1, metadata(1, "t"))
	testkit.Golden(t, "panic", fmt.Sprint(<-panicked), testkit.MaskPorts)
}

// FuzzConn sends arbitrary bytes to a served connection. The connection must end and
// release its memory.
func FuzzConn(f *testing.F) {
	testkit.AddCorpus(f)
	form := kmsg.NewRequestFormatter()
	for _, v := range []int16{0, 1, 9, 12} {
		f.Add(form.AppendRequest(nil, metadata(v, "t"), 1))
	}
	f.Add(form.AppendRequest(nil, produceOf(100), 1))
	f.Add([]byte("GET / HTTP/1.1"))
	f.Add([]byte{0, 0, 0, 14, 0, 18, 0, 99, 0, 0, 0, 7, 0xff, 0xff, 1, 2, 3, 4})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		q := NewBudget(1 << 20)
		s := NewServer(Options{
			MaxFrame: 1 << 16, Memory: q, Logger: slog.New(slog.DiscardHandler),
			Handler: &testHandler{func(_ context.Context, req *Request, reply func(kmsg.Response)) {
				reply(req.Body.ResponseKind())
			}},
		})
		mine, theirs := net.Pipe()
		s.add(theirs, plaintext)
		drained := make(chan struct{})
		go func() {
			_, _ = io.Copy(io.Discard, mine)
			close(drained)
		}()
		_, _ = mine.Write(b)
		_ = mine.Close()
		<-drained
		if err := s.Close(context.Background()); err != nil {
			t.Fatal(err)
		}
		if n := q.Used(); n != 0 {
			t.Fatalf("%d bytes still held", n)
		}
	})
}
