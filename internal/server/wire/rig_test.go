package wire

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// testHandler calls serve. It serves all versions of some keys that kmsg knows.
type testHandler struct {
	serve func(ctx context.Context, req *Request, reply func(kmsg.Response))
}

func (h *testHandler) Serve(ctx context.Context, _ *ConnState, req *Request, reply func(kmsg.Response)) {
	h.serve(ctx, req, reply)
}

func (h *testHandler) Versions(key int16) (int16, int16, bool) {
	switch key {
	case 0, 1, 3, 10, 12, 17, 18, 36:
		v := kmsg.RequestForKey(key).MaxVersion()
		if key == 18 {
			v = 3
		}
		return 0, v, true
	}
	return 0, 0, false
}

// logs collects the log lines of the server.
type logs struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *logs) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

type rig struct {
	t    testing.TB
	srv  *Server
	addr string
	logs *logs
}

// start runs a server on loopback until the test ends.
func start(t testing.TB, opt Options, serve func(ctx context.Context, req *Request, reply func(kmsg.Response))) *rig {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &rig{t: t, addr: l.Addr().String(), logs: &logs{}}
	opt.Handler = &testHandler{serve}
	opt.Logger = slog.New(slog.NewTextHandler(r.logs, &slog.HandlerOptions{Level: slog.LevelDebug}))
	r.srv = NewServer(opt)
	served := make(chan error, 1)
	go func() { served <- r.srv.Serve(l) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_ = r.srv.Close(ctx)
		if err := <-served; !errors.Is(err, ErrServerClosed) {
			t.Errorf("serve: %v", err)
		}
	})
	return r
}

// client is a raw connection.
type client struct {
	net.Conn
	t testing.TB
}

func (r *rig) dial() *client {
	r.t.Helper()
	c, err := net.Dial("tcp", r.addr)
	if err != nil {
		r.t.Fatal(err)
	}
	_ = c.SetDeadline(time.Now().Add(20 * time.Second))
	r.t.Cleanup(func() { _ = c.Close() })
	return &client{c, r.t}
}

func (c *client) send(id int32, req kmsg.Request) {
	c.t.Helper()
	c.raw(kmsg.NewRequestFormatter(kmsg.FormatterClientID("tester")).AppendRequest(nil, req, id))
}

func (c *client) raw(b []byte) {
	c.t.Helper()
	if _, err := c.Write(b); err != nil {
		c.t.Fatal(err)
	}
}

// recv reads one response and returns its correlation id and the rest.
func (c *client) recv() (int32, []byte) {
	c.t.Helper()
	var head [4]byte
	if _, err := io.ReadFull(c, head[:]); err != nil {
		c.t.Fatalf("reading a response: %v", err)
	}
	b := make([]byte, binary.BigEndian.Uint32(head[:]))
	if _, err := io.ReadFull(c, b); err != nil {
		c.t.Fatal(err)
	}
	return int32(binary.BigEndian.Uint32(b)), b[4:]
}

// expectClosed waits until the server closes the connection without sending a byte.
func (c *client) expectClosed() {
	c.t.Helper()
	var b [1]byte
	n, err := c.Read(b[:])
	var ne net.Error
	if n != 0 || err == nil || (errors.As(err, &ne) && ne.Timeout()) {
		c.t.Fatalf("connection still open: %d bytes, %v", n, err)
	}
}

func metadata(v int16, topic string) kmsg.Request {
	req := kmsg.NewPtrMetadataRequest()
	req.Version = v
	rt := kmsg.NewMetadataRequestTopic()
	rt.Topic = kmsg.StringPtr(topic)
	req.Topics = append(req.Topics, rt)
	return req
}

// echo answers Metadata with the topic of the request.
func echo(req *Request) kmsg.Response {
	resp := req.Body.ResponseKind().(*kmsg.MetadataResponse)
	rt := kmsg.NewMetadataResponseTopic()
	rt.Topic = req.Body.(*kmsg.MetadataRequest).Topics[0].Topic
	resp.Topics = append(resp.Topics, rt)
	return resp
}

func (c *client) recvMetadata(v int16) (int32, string) {
	c.t.Helper()
	id, b := c.recv()
	resp := kmsg.NewPtrMetadataResponse()
	resp.Version = v
	if resp.IsFlexible() {
		b = b[1:]
	}
	if err := resp.ReadFrom(b); err != nil {
		c.t.Fatal(err)
	}
	return id, *resp.Topics[0].Topic
}
