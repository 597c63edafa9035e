package transport

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/security/certs/certstest"
)

const (
	nameOfB   = "localhost:9192"
	sourceOfB = "127.0.0.2:9192"
)

// namedPort is the port of a node that has this address in its Hello.
type namedPort struct {
	*pipePort
	addr string
}

func (p namedPort) Addr() net.Addr { return &net.UnixAddr{Name: p.addr} }

// portOfA is a port whose connections come from the host of sourceOfB.
type portOfA struct{ *pipePort }

func (p portOfA) Accept() (net.Conn, error) {
	c, err := p.pipePort.Accept()
	return fromB{c}, err
}

type fromB struct{ net.Conn }

func (fromB) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2), Port: 40000} }

// startAfterA starts a, and later b on the port toB. a finds the given ports, and no answer at other addresses. The
// result returns the addresses that a has dialed. The Hello of b has its addr, or else its name.
func startAfterA(t *testing.T, a, b *host, toB *pipePort, ports map[string]*pipePort) (dialed func() []string) {
	var mu sync.Mutex
	var all []string
	a.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		mu.Lock()
		all = append(all, addr)
		mu.Unlock()
		if port := ports[addr]; port != nil {
			return port.dial(ctx, addr)
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	toA := newPipePort()
	a.start(t, portOfA{toA}, map[ident.NodeID]string{2: nameOfB})

	time.Sleep(dialTimeout / 10)
	b.dial = toA.dial
	b.start(t, namedPort{toB, cmp.Or(b.addr, nameOfB)}, map[ident.NodeID]string{1: "127.0.0.1:9192"})
	return func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(all)
	}
}

// other starts a node that dials nobody, and returns its port.
func other(t *testing.T, h *host) *pipePort {
	port := newPipePort()
	h.dial = func(context.Context, string) (net.Conn, error) { return nil, net.ErrClosed }
	h.start(t, port, nil)
	return port
}

func TestOutdatedName(t *testing.T) {
	for _, variant := range []string{"nobody answers", "another node answers", "the Hello has an IP address"} {
		t.Run(variant, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b, toB := newHost(1), newHost(2), newPipePort()
				ports := map[string]*pipePort{sourceOfB: toB}
				switch variant {
				case "another node answers":
					ports[nameOfB] = other(t, newHost(3))
				case "the Hello has an IP address":
					b.addr = sourceOfB
				}
				startAfterA(t, a, b, toB, ports)

				began := time.Now()
				for c := range classes {
					if _, err := a.t.peer(2).await(t.Context(), c); err != nil || time.Since(began) > headStart {
						t.Errorf("the stream %s is open after %v: %v", c, time.Since(began), err)
					}
				}
				if !a.t.Connected(2) || !a.t.Moved(2) {
					t.Errorf("moved is %v: %+v", a.t.Moved(2), a.t.Peers())
				}

				time.Sleep(NameLifetime)
				if !a.t.Connected(2) || a.t.Moved(2) {
					t.Errorf("later, moved is %v: %+v", a.t.Moved(2), a.t.Peers())
				}
			})
		})
	}
}

// The operator may have chosen the name for its network, or for a proxy.
func TestNameComesBeforeTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, toB := newHost(1), newHost(2), newPipePort()
		dialed := startAfterA(t, a, b, toB, map[string]*pipePort{nameOfB: toB, sourceOfB: toB})
		time.Sleep(time.Minute)
		if !a.t.Connected(2) || slices.Contains(dialed(), sourceOfB) {
			t.Errorf("dialed %v: %+v", dialed(), a.t.Peers())
		}
	})
}

// Behind a NAT gateway, the source address can lead to another node. Its refusal would be wrong advice.
func TestSourceOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newHost(1), newHost(2)
		dialed := startAfterA(t, a, b, newPipePort(), map[string]*pipePort{sourceOfB: other(t, newHost(3))})
		time.Sleep(time.Minute)

		st := a.t.Peers()[0]
		if st.Up || !slices.Contains(dialed(), sourceOfB) || strings.Contains(fmt.Sprint(st), "correct the address") {
			t.Errorf("dialed %v: %+v", dialed(), st)
		}
	})
}

// The node at the source address has the right id, but not the right certificate.
func TestSourceNeedsTheCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := certstest.New(t)
		a, _ := secureHost(t, ca, 1, true)
		b, _ := secureHost(t, ca, 2, true)
		wrong, _ := secureHost(t, ca, 3, true)
		wrong.node, wrong.dirID = b.node, b.dirID
		dialed := startAfterA(t, a, b, newPipePort(), map[string]*pipePort{sourceOfB: other(t, wrong)})
		time.Sleep(time.Minute)

		if a.t.Connected(2) || !slices.Contains(dialed(), sourceOfB) {
			t.Errorf("dialed %v: %+v", dialed(), a.t.Peers())
		}
	})
}

func TestSourceAddr(t *testing.T) {
	from := &net.TCPAddr{IP: net.IPv6loopback, Port: 40000}
	for addr, want := range map[string]string{
		"localhost:1": "[::1]:1", "127.0.0.2:1": "127.0.0.2:1", "0.0.0.0:1": "", "[::]:1": "", ":1": "", "localhost": "",
		"[127.0.0.2]:1": "[127.0.0.2]:1", // as the Helm chart writes it
	} {
		if got := sourceAddr(addr, from); got != want {
			t.Errorf("%q: got %q, want %q", addr, got, want)
		}
	}
}
