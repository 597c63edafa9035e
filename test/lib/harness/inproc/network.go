package inproc

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// Everyone stands for all hosts in Cut, Hang, Heal and Redirect.
const Everyone = "*"

// window is the number of unread bytes from which Write blocks.
const window = 1 << 20

// A way leads from a host to an address.
type way struct{ from, to string }

type fault int

const (
	open fault = iota
	cut
	hanging
)

// Network connects hosts in memory. It must be made and used inside one synctest bubble.
type Network struct {
	mu        sync.Mutex // guards all hosts, listeners and connections, too
	listeners map[string]*listener
	faults    map[way]fault
	redirects map[way]string
	conns     map[*conn]bool
	ips       map[string]net.IP
	ports     int
	changed   chan struct{} // closed and replaced when the faults change
}

// NewNetwork returns a network without hosts.
func NewNetwork() *Network {
	return &Network{
		listeners: map[string]*listener{}, faults: map[way]fault{}, redirects: map[way]string{},
		conns: map[*conn]bool{}, ips: map[string]net.IP{}, changed: make(chan struct{}),
	}
}

// Cut breaks the connections that the host has dialed to the addresses, and lets its dials fail.
func (n *Network) Cut(from string, addrs ...string) { n.setFault(from, addrs, cut) }

// Hang silently holds back the dials from the host to the addresses, and the bytes of both directions.
func (n *Network) Hang(from string, addrs ...string) { n.setFault(from, addrs, hanging) }

// Heal ends a Cut or a Hang. Bytes that were held back arrive. With Everyone, it also ends those of single hosts.
func (n *Network) Heal(from string, addrs ...string) { n.setFault(from, addrs, open) }

func (n *Network) setFault(from string, addrs []string, f fault) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, addr := range addrs {
		for w := range n.faults {
			if from == Everyone && w.to == addr {
				delete(n.faults, w)
			}
		}
		n.faults[way{from, addr}] = f
	}
	for c := range n.conns {
		c.broken = c.broken || n.fault(c.way) == cut
		c.wake.Broadcast()
	}
	close(n.changed)
	n.changed = make(chan struct{})
}

func (n *Network) fault(w way) fault {
	if f, ok := n.faults[w]; ok {
		return f
	}
	return n.faults[way{Everyone, w.to}]
}

// Redirect lets new connections from the host to addr reach the listener at target. Open connections stay, and
// faults still go by addr. An empty target ends the redirection.
func (n *Network) Redirect(from, addr, target string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.redirects[way{from, addr}] = target
}

// Host is one process on the network. It may listen on any address.
type Host struct {
	net  *Network
	name string
	ip   net.IP
	dead bool
}

// Host returns a new process on the machine of that name.
func (n *Network) Host(name string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ips[name] == nil {
		n.ips[name] = net.IPv4(192, 0, 2, byte(len(n.ips)+1))
	}
	return &Host{net: n, name: name, ip: n.ips[name]}
}

// Kill closes the listeners of the process and breaks its connections. It cannot open new ones.
func (h *Host) Kill() { h.net.KillWith([]*Host{h}, func() {}) }

// KillWith kills hosts at once, and calls f before any of their processes can notice it.
func (n *Network) KillWith(hosts []*Host, f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, h := range hosts {
		h.kill()
	}
	f()
}

func (h *Host) kill() {
	h.dead = true
	for _, l := range h.net.listeners {
		if l.host == h {
			l.close()
		}
	}
	for c := range h.net.conns {
		if c.host == h {
			c.reset()
		}
	}
}

// Listen opens an address of the form host:port.
func (h *Host) Listen(addr string) (net.Listener, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	switch {
	case h.dead:
		return nil, opError("listen", syscall.ENETDOWN)
	case h.net.listeners[addr] != nil:
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	l := &listener{host: h, addr: addr, local: h.newAddr(), wake: sync.NewCond(&h.net.mu)}
	h.net.listeners[addr] = l
	return l, nil
}

func (h *Host) newAddr() net.Addr {
	h.net.ports++
	return &net.TCPAddr{IP: h.ip, Port: 1024 + h.net.ports%60000}
}

// DialContext is Dial in the form that HTTP and Kafka clients need.
func (h *Host) DialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return h.Dial(ctx, addr)
}

// Dial connects to a listener. On a hanging way it gives up after two minutes, as Linux does.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	n, w := h.net, way{h.name, addr}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	n.mu.Lock()
	defer n.mu.Unlock()
	for n.fault(w) == hanging && ctx.Err() == nil {
		changed := n.changed
		n.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		n.mu.Lock()
	}
	for _, from := range []string{Everyone, h.name} {
		if target := n.redirects[way{from, w.to}]; target != "" {
			addr = target
		}
	}
	l := n.listeners[addr]
	switch {
	case ctx.Err() != nil:
		return nil, opError("dial", ctx.Err())
	case h.dead || n.fault(w) == cut:
		return nil, opError("dial", syscall.EHOSTUNREACH)
	case l == nil:
		return nil, opError("dial", syscall.ECONNREFUSED)
	}
	wake := sync.NewCond(&n.mu)
	client := &conn{host: h, way: w, local: h.newAddr(), wake: wake}
	server := &conn{host: l.host, way: w, local: l.local, wake: wake, peer: client}
	client.peer = server
	n.conns[client], n.conns[server] = true, true
	l.waiting = append(l.waiting, server)
	l.wake.Broadcast()
	return client, nil
}

func opError(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Err: err} }

type listener struct {
	host    *Host
	addr    string
	local   net.Addr
	wake    *sync.Cond
	waiting []*conn
	closed  bool
}

func (l *listener) Addr() net.Addr { return l.local }

func (l *listener) Accept() (net.Conn, error) {
	l.wake.L.Lock()
	defer l.wake.L.Unlock()
	for len(l.waiting) == 0 && !l.closed {
		l.wake.Wait()
	}
	if l.closed {
		return nil, opError("accept", net.ErrClosed)
	}
	c := l.waiting[0]
	l.waiting = l.waiting[1:]
	return c, nil
}

func (l *listener) Close() error {
	l.wake.L.Lock()
	defer l.wake.L.Unlock()
	l.close()
	return nil
}

func (l *listener) close() {
	if l.closed {
		return
	}
	l.closed = true
	delete(l.host.net.listeners, l.addr)
	for _, c := range l.waiting {
		c.reset()
	}
	l.wake.Broadcast()
}

// conn is one end of a connection.
type conn struct {
	host            *Host
	way             way
	local           net.Addr
	peer            *conn
	wake            *sync.Cond // shared by both ends
	unread          bytes.Buffer
	closed, broken  bool
	readBy, writeBy time.Time
}

func (c *conn) reset() {
	c.broken, c.peer.broken = true, true
	delete(c.host.net.conns, c)
	c.wake.Broadcast()
}

func (c *conn) hangs() bool { return c.host.net.fault(c.way) == hanging }

// await blocks until ready returns true, the connection ends, or the deadline passes.
func (c *conn) await(op string, deadline *time.Time, ready func() bool) error {
	for {
		switch {
		case c.closed:
			return opError(op, net.ErrClosed)
		case !deadline.IsZero() && !time.Now().Before(*deadline):
			return opError(op, os.ErrDeadlineExceeded)
		case c.broken && (c.host.dead || !c.hangs()):
			return opError(op, syscall.ECONNRESET)
		case ready():
			return nil
		case deadline.IsZero():
			c.wake.Wait()
		default:
			timer := time.AfterFunc(time.Until(*deadline), func() { _ = c.change(func() {}) })
			c.wake.Wait()
			timer.Stop()
		}
	}
}

// change runs f under the lock and wakes both ends.
func (c *conn) change(f func()) error {
	c.wake.L.Lock()
	defer c.wake.L.Unlock()
	f()
	c.wake.Broadcast()
	return nil
}

func (c *conn) Read(b []byte) (int, error) {
	c.wake.L.Lock()
	defer c.wake.L.Unlock()
	err := c.await("read", &c.readBy, func() bool { return (c.unread.Len() > 0 || c.peer.closed) && !c.hangs() })
	switch {
	case err != nil:
		return 0, err
	case c.unread.Len() == 0:
		return 0, io.EOF
	case c.unread.Len() >= window:
		c.wake.Broadcast()
	}
	return c.unread.Read(b)
}

func (c *conn) Write(b []byte) (int, error) {
	c.wake.L.Lock()
	defer c.wake.L.Unlock()
	gone := func() bool { return c.peer.closed && !c.hangs() }
	if err := c.await("write", &c.writeBy, func() bool { return c.peer.unread.Len() < window || gone() }); err != nil {
		return 0, err
	}
	if gone() {
		return 0, opError("write", syscall.EPIPE)
	}
	c.wake.Broadcast()
	return c.peer.unread.Write(b)
}

func (c *conn) Close() error {
	return c.change(func() {
		c.closed = true
		delete(c.host.net.conns, c)
	})
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.peer.local }

func (c *conn) SetDeadline(t time.Time) error      { return c.change(func() { c.readBy, c.writeBy = t, t }) }
func (c *conn) SetReadDeadline(t time.Time) error  { return c.change(func() { c.readBy = t }) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.change(func() { c.writeBy = t }) }
