package transport

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

// guard is the TLS of a node in a test. Its certificate and the revoked ones can change.
type guard struct {
	TLS
	cert    atomic.Pointer[tls.Certificate]
	revoked atomic.Pointer[map[string]bool]
	ca      *x509.CertPool
}

func newGuard(tb testing.TB, ca *certstest.CA, required bool, cert, key string) *guard {
	tb.Helper()
	g := &guard{ca: x509.NewCertPool()}
	data, err := os.ReadFile(ca.File)
	if err != nil || !g.ca.AppendCertsFromPEM(data) {
		tb.Fatal(err)
	}
	g.use(tb, cert, key)
	g.revoked.Store(&map[string]bool{})
	g.TLS = TLS{
		Required: required, Certificate: g.cert.Load,
		Verify: func(chain []*x509.Certificate, use x509.ExtKeyUsage, at time.Time) ([]ident.NodeID, error) {
			check := certs.NodeCheck{CAs: g.ca, Revoked: *g.revoked.Load()}
			return check.Verify(chain, use, at)
		},
	}
	return g
}

func (g *guard) use(tb testing.TB, cert, key string) {
	tb.Helper()
	pair, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		tb.Fatal(err)
	}
	g.cert.Store(&pair)
}

// serial returns the serial number of the certificate in use.
func (g *guard) serial() string { return certs.Serial(g.cert.Load().Leaf) }

func secureHost(tb testing.TB, ca *certstest.CA, node ident.NodeID, required bool) (*host, *guard) {
	tb.Helper()
	cert, key := ca.Node(node)
	h, g := newHost(node), newGuard(tb, ca, required, cert, key)
	h.tls = &g.TLS
	return h, g
}

// TestTLS sends frames of all sizes and calls over TLS, and checks that none of it is readable on the way.
func TestTLS(t *testing.T) {
	t.Parallel()
	a, b := newHost(1), newHost(2)
	ca := certstest.New(t)
	secureA, _ := secureHost(t, ca, 1, true)
	secureB, _ := secureHost(t, ca, 2, true)
	a.tls, b.tls = secureA.tls, secureB.tls
	pairOf(t, a, b)
	want := []string{"", "secret", strings.Repeat("m", 20<<10), strings.Repeat("l", 3<<20)}
	for _, class := range []Class{Control, Append} {
		for _, f := range want {
			if !a.t.Send(2, class, []byte(f)) {
				t.Fatal("not sent")
			}
		}
		b.await(t, "all frames", func() bool { return len(b.frames[class]) == len(want) })
		for i, f := range b.frames[class] {
			if f != want[i] {
				t.Errorf("%s frame %d: %d bytes, want %d", class, i, len(f), len(want[i]))
			}
		}
	}
	if _, err := a.t.Call(t.Context(), 2, "m", nil); err == nil || !strings.Contains(err.Error(), "no calls here") {
		t.Errorf("call: %v", err)
	}
	for _, c := range a.t.Peers() {
		if !c.TLS {
			t.Errorf("node %d is connected without TLS", c.Node)
		}
	}
}

// TestWrongCertificates checks that a node with the certificate of a client, of another node, of another CA, or with an
// expired one never connects (A20), that the node which it dials logs the cause with the names (A28), and that the node
// itself learns it.
func TestWrongCertificates(t *testing.T) {
	t.Parallel()
	ca, foreign := certstest.New(t), certstest.New(t)
	pair := func(cert, key string) [2]string { return [2]string{cert, key} }
	good := pair(ca.Node(1))
	for want, files := range map[string][2]string{
		"(CN=billing) is not a node's":    pair(ca.Client("billing")),
		"is for node [3], not for node 2": pair(ca.Node(3)),
		"signed by unknown authority":     pair(foreign.Node(2)),
		"certificate has expired or is not yet valid": pair(ca.Issue("old",
			certs.Request{Node: 2, From: time.Now().Add(-48 * time.Hour)})),
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			var lines syncBuffer
			a := newHost(1)
			a.tls = &newGuard(t, ca, true, good[0], good[1]).TLS
			a.log = slog.New(slog.NewTextHandler(&lines, nil))
			a.start(t, nil, nil)
			b := newHost(2)
			b.tls = &newGuard(t, ca, true, files[0], files[1]).TLS
			b.start(t, nil, map[ident.NodeID]string{1: a.addr})
			eventually(t, "the cause at both ends", func() bool {
				status := b.t.Peers()[0]
				return strings.Contains(lines.String(), want) &&
					strings.Contains(status.LastError+status.Refusal.Text, want)
			})
			if len(a.events) > 0 {
				t.Errorf("connected: %v", a.events)
			}
			if s := b.t.Peers()[0]; s.Refusal.Text == "" &&
				(s.Certificate == nil || !s.Certificate.ByPeer || !strings.Contains(s.Certificate.Reason, want)) {
				t.Errorf("the node does not know that its certificate is refused: %+v", s)
			}
		})
	}
}

// TestRevoked checks that a revoked certificate closes the open connections, on both nodes' initiative, and opens none
// (A21).
func TestRevoked(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	a, ga := secureHost(t, ca, 1, true)
	b, gb := secureHost(t, ca, 2, true)
	pairOf(t, a, b)
	a.t.CheckCertificates()
	if !a.t.Connected(2) {
		t.Fatal("a good certificate is refused")
	}
	ga.revoked.Store(&map[string]bool{gb.serial(): true})
	a.t.CheckCertificates()
	a.awaitEvents(t, "up 2", "down 2")
	eventually(t, "the refusal", func() bool {
		return strings.Contains(b.t.Peers()[0].LastError, "is revoked")
	})
	cert, key := ca.Node(2)
	gb.use(t, cert, key) // a new certificate is used without a restart
	a.awaitEvents(t, "up 2", "down 2", "up 2")
}

// TestChangeToTLS restarts two nodes one by one: from off over optional to required. They are connected at each step.
func TestChangeToTLS(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	modes := []string{"off", "off", "optional", "optional", "required", "required"}
	addrs := map[ident.NodeID]string{}
	for id := range ident.NodeID(2) {
		l := listen(t, "127.0.0.1:0")
		addrs[id+1] = l.Addr().String()
		_ = l.Close()
	}
	running := map[ident.NodeID]*host{}
	for i, mode := range modes {
		id := ident.NodeID(1 + i%2)
		if old := running[id]; old != nil {
			old.t.Close()
		}
		h, _ := secureHost(t, ca, id, mode == "required")
		if mode == "off" {
			h.tls = nil
		}
		running[id] = h.start(t, listen(t, addrs[id]), addrs)
		if i == 0 {
			continue
		}
		h.awaitEvents(t, fmt.Sprintf("up %d", 3-id))
		if got, want := h.t.Peers()[0].TLS, i > 2; got != want {
			t.Errorf("step %d, %s: with TLS %v, want %v", i, mode, got, want)
		}
	}
}

// TestWithoutTLS checks that a node which requires TLS refuses others, and that both logs name the cause (A28).
func TestWithoutTLS(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	var secureLog, plainLog syncBuffer
	a, _ := secureHost(t, ca, 1, true)
	a.log = slog.New(slog.NewTextHandler(&secureLog, nil))
	b := newHost(2)
	b.log = slog.New(slog.NewTextHandler(&plainLog, nil))
	la, lb := listen(t, "127.0.0.1:0"), listen(t, "127.0.0.1:0")
	a.start(t, la, map[ident.NodeID]string{2: lb.Addr().String()})
	b.start(t, lb, map[ident.NodeID]string{1: la.Addr().String()})
	eventually(t, "the causes", func() bool {
		return strings.Contains(secureLog.String(), "raft.tls is required on this node") &&
			strings.Contains(plainLog.String(), "raft.tls is off on this node") &&
			strings.Contains(b.t.Peers()[0].LastError, "raft.tls")
	})
	if len(a.events)+len(b.events) > 0 {
		t.Errorf("connected: %v %v", a.events, b.events)
	}
}

// TestHalfOpen checks that connections without a Hello keep no node out, however many there are.
func TestHalfOpen(t *testing.T) {
	t.Parallel()
	var r room
	closed := 0
	leave := func() {}
	for i := range 2 * maxWaiting {
		in, out := net.Pipe()
		defer func() { _ = out.Close() }()
		leave = r.enter(counted{in, &closed})
		if i == 0 {
			leave()
		}
	}
	if closed != maxWaiting-1 || r.conns.Len() != maxWaiting {
		t.Errorf("%d closed, %d left", closed, r.conns.Len())
	}
	leave()
	leave()
	if r.conns.Len() != maxWaiting-1 {
		t.Errorf("%d left", r.conns.Len())
	}
}

type counted struct {
	net.Conn
	closed *int
}

func (c counted) Close() error {
	*c.closed++
	return c.Conn.Close()
}

// syncBuffer collects log lines.
type syncBuffer struct {
	mu sync.Mutex
	b  strings.Builder
}

func (s *syncBuffer) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(b)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

var _ io.Writer = (*syncBuffer)(nil)

// eventually waits until cond is true.
func eventually(tb testing.TB, what string, cond func() bool) {
	tb.Helper()
	for deadline := time.Now().Add(30 * time.Second); !cond(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			tb.Fatalf("waited in vain for %s", what)
		}
	}
}
