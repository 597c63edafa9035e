//go:build integration

package hosts

import (
	"errors"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
)

// listenIn opens a UDP socket in a namespace. The socket stays there, and the thread that
// opened it ends.
func listenIn(t *testing.T, namespace, addr string) *net.UDPConn {
	t.Helper()
	type result struct {
		c   *net.UDPConn
		err error
	}
	ch := make(chan result)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		f, err := os.Open(namespaces + namespace)
		if err != nil {
			ch <- result{nil, err}
			return
		}
		defer func() { _ = f.Close() }()
		if err := unix.Setns(int(f.Fd()), unix.CLONE_NEWNET); err != nil {
			ch <- result{nil, err}
			return
		}
		c, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.ParseIP(addr)})
		ch <- result{c, err}
	}()
	r := <-ch
	if r.err != nil {
		t.Fatal(r.err)
	}
	t.Cleanup(func() { _ = r.c.Close() })
	return r.c
}

func TestNetCutsOneWay(t *testing.T) {
	nt, err := NewNet(2)
	keep(t, nt, err)
	socks := []*net.UDPConn{nil, listenIn(t, nt.namespace(1), nt.Addr(1)), listenIn(t, nt.namespace(2), nt.Addr(2))}
	sent := byte(0)
	// arrives reports whether datagrams reach a socket. An expected one is sent until it arrives, because a link that
	// comes up loses the first ones.
	arrives := func(from, to int, expected bool) bool {
		t.Helper()
		limit := 300 * time.Millisecond
		if expected {
			limit = 10 * time.Second // a busy machine may be slow
		}
		sent++
		b := make([]byte, 10)
		for end := time.Now().Add(limit); time.Now().Before(end); {
			if _, err := socks[from].WriteTo([]byte{sent}, socks[to].LocalAddr()); err != nil {
				t.Fatal(err)
			}
			_ = socks[to].SetReadDeadline(time.Now().Add(100 * time.Millisecond))
			_, _, err := socks[to].ReadFrom(b)
			if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatal(err)
			}
			if err == nil && b[0] == sent { // others are late ones, of an earlier call
				return true
			}
		}
		return false
	}
	look := func(what string, there, back bool) {
		t.Helper()
		if a, b := arrives(1, 2, there), arrives(2, 1, back); a != there || b != back {
			t.Errorf("%s: 1 to 2 %v, 2 to 1 %v, want %v, %v", what, a, b, there, back)
		}
	}
	look("healthy", true, true)
	testkit.NoErr(t, nt.CutOneWay(1, 2))
	look("cut one way", false, true)
	testkit.NoErr(t, nt.CutOneWay(2, 1))
	look("cut", false, false)
	testkit.NoErr(t, nt.Connect())
	look("healed", true, true)
	testkit.NoErr(t, nt.Unplug(2))
	look("unplugged", false, false)
	testkit.NoErr(t, nt.Connect())
	look("plugged in", true, true)
}

func TestNetDelaysPackets(t *testing.T) {
	const delay = 50 * time.Millisecond
	nt, err := NewNet(2)
	keep(t, nt, err)
	a, b := listenIn(t, nt.namespace(1), nt.Addr(1)), listenIn(t, nt.namespace(2), nt.Addr(2))
	end, err := nt.Delay(delay)
	if errors.Is(err, ErrMissing) {
		t.Skip(err)
	}
	testkit.NoErr(t, err)
	defer func() { testkit.NoErr(t, end()) }()
	for from, to := range map[*net.UDPConn]*net.UDPConn{a: b, b: a} {
		began := time.Now()
		testkit.Must(from.WriteTo([]byte("x"), to.LocalAddr()))
		testkit.NoErr(t, to.SetReadDeadline(began.Add(time.Minute)))
		testkit.Must(to.Read(make([]byte, 1)))
		if took := time.Since(began); took < delay {
			t.Errorf("a packet to %v took only %v", to.LocalAddr(), took)
		}
	}
}
