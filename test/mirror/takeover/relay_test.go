package takeover

import (
	"cmp"
	"context"
	"net"
	"sync"
	"testing"

	"chronik/internal/base/testkit"
)

// throughRelay is the flag with which a mirror connects to a relay instead of the brokers.
const throughRelay = "--resolve=127.0.0.1=" + relayHost

const relayHost = "127.0.0.2"

// relay stands before a cluster. It has the brokers' ports at another loopback address.
type relay struct {
	mu      sync.Mutex
	open    context.Context // ends with the next cut
	end     context.CancelFunc
	instead string // the address to which all ports lead; empty: the brokers
}

func startRelay(t *testing.T, addrs []string) *relay {
	r := &relay{}
	r.mend()
	var tasks sync.WaitGroup
	t.Cleanup(func() {
		r.cut()
		tasks.Wait()
	})
	for _, addr := range addrs {
		_, port, err := net.SplitHostPort(addr)
		testkit.NoErr(t, err)
		l, err := net.Listen("tcp", relayHost+":"+port)
		testkit.NoErr(t, err)
		t.Cleanup(func() { _ = l.Close() })
		tasks.Go(func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				tasks.Go(func() { r.serve(conn, addr) })
			}
		})
	}
	return r
}

func (r *relay) serve(client net.Conn, addr string) {
	defer func() { _ = client.Close() }()
	r.mu.Lock()
	ctx, cancel := context.WithCancel(r.open)
	addr = cmp.Or(r.instead, addr)
	r.mu.Unlock()
	defer cancel()
	broker, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	context.AfterFunc(ctx, func() { _, _ = client.Close(), broker.Close() })
	var directions sync.WaitGroup
	for _, ends := range [][2]net.Conn{{client, broker}, {broker, client}} {
		directions.Go(func() {
			defer cancel()
			_, _ = ends[0].(*net.TCPConn).WriteTo(ends[1]) // each error ends the connection
		})
	}
	directions.Wait()
}

// cut ends all connections, and refuses new ones until mend.
func (r *relay) cut() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.end()
}

// redirect ends all connections, and leads new ones to another address.
func (r *relay) redirect(addr string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.end()
	r.instead = addr
	r.open, r.end = context.WithCancel(context.Background())
}

func (r *relay) mend() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.open, r.end = context.WithCancel(context.Background())
}
