package wire

import (
	"bufio"
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

func TestCloseWaitsForRequests(t *testing.T) {
	in := make(chan func(), 1)
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		in <- func() { reply(echo(req)) }
	})
	busy, idle := r.dial(), r.dial()
	busy.send(1, metadata(1, "t"))
	answer := <-in
	closed := make(chan error, 1)
	go func() { closed <- r.srv.Close(context.Background()) }()
	idle.expectClosed() // at once: it owes nothing
	select {
	case err := <-closed:
		t.Fatalf("closed with a request in flight: %v", err)
	default:
	}
	answer()
	if id, _ := busy.recvMetadata(1); id != 1 {
		t.Errorf("id %d", id)
	}
	busy.expectClosed()
	if err := <-closed; err != nil {
		t.Error(err)
	}
	if c, err := net.Dial("tcp", r.addr); err == nil {
		_ = c.Close()
		t.Error("still listening")
	}
}

func TestCloseGivesUp(t *testing.T) {
	in := make(chan func(), 1)
	gone := make(chan struct{})
	q := NewBudget(1 << 20)
	r := start(t, Options{Memory: q}, func(ctx context.Context, req *Request, reply func(kmsg.Response)) {
		in <- func() { reply(echo(req)) }
		go func() { <-ctx.Done(); close(gone) }()
	})
	c := r.dial()
	c.send(1, metadata(1, "t"))
	answer := <-in
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if err := r.srv.Close(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("close: %v", err)
	}
	c.expectClosed()
	<-gone
	if q.Used() == 0 {
		t.Error("the request's bytes were given back while its handler had them")
	}
	answer() // too late, and harmless
	awaitBudget(t, q, 0)
}

// The reader of a kept connection goes on after a timeout. It must not do so if the connection has ended.
func TestKeptConnectionEndsWithTheServer(t *testing.T) {
	c := &Conn{srv: NewServer(Options{}), br: bufio.NewReader(nil), draining: true, dead: true}
	c.KeepFor(10 * time.Second)
	err := c.readIdle(make([]byte, 4))
	if kept := time.Now().UnixNano() < c.keptUntil.Load(); !kept || !errors.Is(err, net.ErrClosed) {
		t.Errorf("the read ends with %v; the connection is still kept: %t", err, kept)
	}
}

func TestClosedTellsTheHandler(t *testing.T) {
	gone := make(chan struct{})
	r := start(t, Options{}, func(ctx context.Context, _ *Request, reply func(kmsg.Response)) {
		go func() {
			<-ctx.Done()
			reply(nil)
			close(gone)
		}()
	})
	c := r.dial()
	c.send(1, metadata(1, "t"))
	_ = c.Close()
	<-gone
}

func TestIdleTimeout(t *testing.T) {
	in := make(chan func(), 1)
	r := start(t, Options{IdleTimeout: 30 * time.Millisecond},
		func(_ context.Context, req *Request, reply func(kmsg.Response)) {
			in <- func() { reply(echo(req)) }
		})
	idle := r.dial()
	idle.expectClosed()
	half := r.dial()
	half.raw([]byte{0, 0})
	half.expectClosed()
	// With a request in flight a connection outlives any number of timeouts.
	busy := r.dial()
	busy.send(1, metadata(1, "t"))
	answer := <-in
	other := r.dial()
	other.expectClosed() // one timeout has passed, at least
	answer()
	if id, _ := busy.recvMetadata(1); id != 1 {
		t.Errorf("id %d", id)
	}
	if n := r.srv.Stats().IdleClosed; n < 3 {
		t.Errorf("%d idle connections closed", n)
	}
}

func TestMaxConns(t *testing.T) {
	r := start(t, Options{MaxConns: 1},
		func(_ context.Context, req *Request, reply func(kmsg.Response)) { reply(echo(req)) })
	a := r.dial()
	a.send(1, metadata(1, "t"))
	a.recvMetadata(1)
	b := r.dial()
	b.send(1, metadata(1, "t"))
	b.expectClosed()
	if s := r.srv.Stats(); s.Refused != 1 || r.srv.ConnectionUsage().Used != 1 {
		t.Errorf("%+v", s)
	}
	testkit.Golden(t, "log", r.logs.String(), maskLog, testkit.MaskPattern(`client_id=\S+`, "client_id=<id>"))
}

// TestResponseWithALongStringClosesItsConnection: the node goes on serving other connections.
func TestResponseWithALongStringClosesItsConnection(t *testing.T) {
	r := start(t, Options{}, func(_ context.Context, req *Request, reply func(kmsg.Response)) {
		resp := echo(req).(*kmsg.MetadataResponse)
		if *resp.Topics[0].Topic == "long" {
			resp.Topics[0].Topic = new(strings.Repeat("x", 32768))
		}
		reply(resp)
	})
	bad, good := r.dial(), r.dial()

	bad.send(1, metadata(1, "long"))
	bad.expectClosed()

	good.send(1, metadata(1, "t"))
	if _, topic := good.recvMetadata(1); topic != "t" {
		t.Errorf("topic %q", topic)
	}
}
