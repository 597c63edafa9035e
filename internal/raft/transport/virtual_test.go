package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/proxyproto"
	"chronik/internal/base/testkit"
)

// The tests of this file judge times, so they run in virtual time, without sockets.

// pipePort is a listener whose connections are pipes.
type pipePort struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
	// unplugged makes all connections lose their bytes and their ends, as after a pulled cable.
	unplugged atomic.Bool
}

func newPipePort() *pipePort {
	return &pipePort{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (p *pipePort) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (p *pipePort) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pipePort) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipePort) dial(context.Context, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.conns <- cable{far, p}:
		return cable{near, p}, nil
	case <-p.closed:
		return nil, syscall.ECONNREFUSED
	}
}

// cable is one end of a connection of a pipePort.
type cable struct {
	net.Conn
	port *pipePort
}

func (c cable) Write(b []byte) (int, error) {
	if c.port.unplugged.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// pipePair starts two nodes, and waits until each has the other.
func pipePair(t *testing.T) (a, b *host, unplug func()) {
	a, b = newHost(1), newHost(2)
	return a, b, connectByPipes(t, a, b)
}

// connectByPipes is pipePair for hosts that the test has prepared.
func connectByPipes(t *testing.T, a, b *host) (unplug func()) {
	toA, toB := newPipePort(), newPipePort()
	a.dial, b.dial = toB.dial, toA.dial
	a.start(t, toA, map[ident.NodeID]string{2: "b"})
	b.start(t, toB, map[ident.NodeID]string{1: "a"})
	a.awaitEvents(t, "up 2")
	b.awaitEvents(t, "up 1")
	synctest.Wait()

	return func() {
		toA.unplugged.Store(true)
		toB.unplugged.Store(true)
	}
}

// A call that starts while the first connection is being opened waits for it.
func TestCallWaitsForFirstContact(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, toB := newHost(1), newHost(2), newPipePort()
		b.onCall = func(context.Context, PeerInfo, string, []byte) ([]byte, error) { return nil, nil }
		a.dial = func(ctx context.Context, addr string) (net.Conn, error) {
			time.Sleep(firstContact / 10)
			return toB.dial(ctx, addr)
		}
		toA := newPipePort()
		b.dial = toA.dial
		b.start(t, toB, nil)
		a.start(t, toA, map[ident.NodeID]string{2: "b"})

		if _, err := a.t.Call(t.Context(), 2, "m", nil); err != nil {
			t.Fatal(err)
		}
	})
}

// The end of a process closes its connections and its port. Nobody waits for it.
func TestStoppedPeerCostsNoTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, _ := pipePair(t)
		if a.t.Gone(2, 0) {
			t.Error("a connected node is gone")
		}

		began := time.Now()
		b.t.Close()
		a.awaitEvents(t, "up 2", "down 2")
		_, err := a.t.Call(t.Context(), 2, "echo", nil)
		if took := time.Since(began); !errors.Is(err, ErrNotSent) || took > 0 {
			t.Errorf("%v after %v", err, took)
		}

		time.Sleep(2 * minBackoff)
		if !a.t.Gone(2, time.Hour) {
			t.Error("a node with a closed port is not gone")
		}
	})
}

// A silent peer is disconnected soon, but it may only stall. So it is gone only after the caller's patience.
func TestSilentPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, unplug := pipePair(t)
		began := time.Now()
		unplug()
		a.awaitEvents(t, "up 2", "down 2")
		b.awaitEvents(t, "up 1", "down 1")
		if took := time.Since(began); took < quiet || took > quiet+keepaliveTime {
			t.Errorf("noticed after %v", took)
		}

		time.Sleep(time.Minute)
		if a.t.Gone(2, time.Minute+time.Second) || !a.t.Gone(2, time.Minute) {
			t.Error("the node is not gone exactly after the patience")
		}

		began = time.Now()
		a.t.Close()
		b.t.Close()
		if took := time.Since(began); took > 0 {
			t.Errorf("silent connections delay Close by %v", took)
		}
	})
}

// One stream goes silent. The accepting end sends signs of life, and then closes it.
func TestStreamSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		port := newPipePort()
		newHost(2).start(t, port, nil)
		began, c, hello := time.Now(), testkit.Must(port.dial(t.Context(), "")), helloOf(1, Append)
		head := binary.BigEndian.AppendUint32([]byte(streamPreface), uint32(len(hello)))
		testkit.Must(c.Write(append(head, hello...)))
		if answer := testkit.Must(readPart(c, 1<<20)); answer[0] != helloAccepted {
			t.Fatalf("answered %q", answer)
		}

		signs, err := io.Copy(io.Discard, c) // without answers to the signs of life
		if took := time.Since(began); err != nil || took < quiet || took > quiet+keepaliveTime {
			t.Errorf("given up after %v, %v", took, err)
		}
		if signs < 2 || signs > 4 {
			t.Errorf("%d signs of life", signs)
		}
	})
}

// Other foreign connections get one line a second, and do not use up the line about a PROXY header.
func TestForeignConnectionsHideNoProxyHeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines lockedBuffer
		b, port := newHost(2), newPipePort()
		b.log = slog.New(slog.NewTextHandler(&lines, nil))
		b.start(t, port, nil)

		for _, first := range []string{"GET /metrics", "GET /healthz", "PROXY TCP4", "PROXY TCP6"} {
			c := testkit.Must(port.dial(t.Context(), ""))
			_, _ = c.Write([]byte(first)) // the node may close the connection before it has read all
			_ = c.Close()
			synctest.Wait()
		}
		log := lines.String()
		if strings.Count(log, "\n") != 2 || !strings.Contains(log, "GET /metrics") ||
			!strings.Contains(log, proxyproto.Refusal) {
			t.Errorf("want one line of each kind:\n%s", log)
		}
	})
}
