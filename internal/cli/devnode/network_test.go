//go:build integration

package devnode

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// connect returns both ends of a connection. The first one belongs to a node without faults.
func connect(t *testing.T, toNode bool) (n *network, own, other net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.NoErr(t, err)
	defer func() { _ = l.Close() }()
	n = &network{}
	n.faults.Store(&Faults{})
	other, err = net.Dial("tcp", l.Addr().String())
	testkit.NoErr(t, err)
	own, err = (&listener{l, n, toNode}).Accept()
	testkit.NoErr(t, err)
	t.Cleanup(func() { _, _ = own.Close(), other.Close() })
	testkit.NoErr(t, other.SetDeadline(time.Now().Add(time.Minute)))
	return n, own, other
}

// TestDelayIsALatency checks that the delay of later bytes runs while earlier ones wait. The sender can only finish if
// the connection takes far more than the sockets hold. After the heal, all bytes come in order, and then the end.
func TestDelayIsALatency(t *testing.T) {
	n, own, other := connect(t, false)
	got := make(chan []byte)
	go func() {
		all, err := io.ReadAll(struct{ io.Reader }{own})
		if err != nil {
			t.Error(err)
		}
		got <- all
	}()
	n.faults.Store(&Faults{DelayMs: time.Hour.Milliseconds()})
	sent := make([]byte, 24<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
	_, err := other.Write(sent)
	if err := errors.Join(err, other.Close()); err != nil {
		t.Error(err)
	}
	select {
	case <-got:
		t.Fatal("the bytes have arrived before their time")
	default:
	}
	n.faults.Store(&Faults{})
	if !bytes.Equal(<-got, sent) {
		t.Error("the bytes have changed")
	}
}

// TestHeldBytes checks for each fault which connections it affects, that deadlines work, and that no byte is lost.
func TestHeldBytes(t *testing.T) {
	for _, c := range []struct {
		faults                Faults
		toNode, reads, writes bool
	}{
		{Faults{CutOff: true}, true, false, false},
		{Faults{CutOff: true}, false, true, true},
		{Faults{CutOff: true, CutOffClients: true}, false, false, true},
		{Faults{DelayMs: time.Hour.Milliseconds()}, true, false, true},
	} {
		n, own, other := connect(t, c.toNode)
		n.faults.Store(&c.faults)
		check := func(what string, passes bool, try func() error) {
			t.Helper()
			limit := 20 * time.Millisecond
			if passes {
				limit = time.Minute
			}
			testkit.NoErr(t, own.SetDeadline(time.Now().Add(limit)))
			if err := try(); (passes && err != nil) || (!passes && !errors.Is(err, os.ErrDeadlineExceeded)) {
				t.Errorf("%+v: %s: %v", c, what, err)
			}
		}
		_, err := other.Write([]byte("x"))
		testkit.NoErr(t, err)
		read := func() error { _, err := own.Read(make([]byte, 1)); return err }
		check("read", c.reads, read)
		check("write", c.writes, func() error { _, err := (&net.Buffers{[]byte("x")}).WriteTo(own); return err })
		if c.toNode {
			check("buffers", c.writes, func() error { return own.(nodeConn).WriteBuffers(net.Buffers{[]byte("x")}) })
		}
		n.faults.Store(&Faults{})
		if !c.reads {
			check("read after the heal", true, read)
		}
	}
}

func TestCloseEndsTheWait(t *testing.T) {
	n, own, other := connect(t, true)
	n.faults.Store(&Faults{CutOff: true})
	own.(nodeConn).conn.hold([]byte("x"), nil)
	testkit.NoErr(t, own.Close())
	_, readErr := own.Read(make([]byte, 1))
	_, writeErr := own.Write([]byte("x"))
	if !errors.Is(readErr, net.ErrClosed) || !errors.Is(writeErr, net.ErrClosed) {
		t.Errorf("read: %v, write: %v", readErr, writeErr)
	}
	if _, err := n.dial(t.Context(), other.LocalAddr().String()); !errors.Is(err, errCutOff) {
		t.Errorf("dial: %v", err)
	}
}
