package harness

import (
	"bytes"
	bigendian "encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"
)

// Class is one of the three connections that a node opens to another, with the numbers of the transport's preamble.
type Class byte

// The classes of connections.
const (
	Control Class = iota
	Append
	Bulk
)

// Fault describes how a link treats the bytes from one node to another. The zero Fault is a healthy link.
type Fault struct {
	// Hole lets nothing through, not even the end of the connection. The bytes
	// arrive once the hole is closed, if the connection still exists, as TCP would send them again.
	Hole bool
	// Each byte arrives later by Delay and by a random time of at most Jitter.
	Delay, Jitter time.Duration
	// Rate is in bytes per second; 0 is without limit.
	Rate int
	// Loss is the share of pieces that are lost once. TCP sends them again after Stall, and later pieces
	// wait for them. Reset is the share of pieces at which the connection breaks.
	Loss, Reset float64
	Stall       time.Duration
	// Classes are the classes that the fault affects; empty means all.
	Classes []Class
}

// Proxy stands between the nodes of a cluster. Each node gives its peers the proxy's
// address instead of its own (its entry in cluster.peers), so every node connects to the
// proxy. The proxy reads the sender from the preamble that begins every stream. A connection that
// node 1 opened to node 2 carries bytes both ways: the fault from 1 to 2 affects its requests,
// and the fault from 2 to 1 affects its answers.
//
// NewClientProxy puts a Proxy between Kafka clients and the nodes instead.
type Proxy struct {
	addrs map[int]string         // the proxy's listener for each node
	watch func(node int) Watcher // set only in a proxy for clients

	mu      sync.Mutex
	faults  map[way]Fault
	changed chan struct{} // each change of faults closes and replaces it
	conns   map[net.Conn]bool
	closed  bool
	wg      sync.WaitGroup
}

type way struct{ from, to int }

// Clients stands for all Kafka clients in Proxy.Set.
const Clients = -1

// Route leads the connections at the address Listen to a node's address Target.
type Route struct{ Listen, Target string }

// Watcher sees the bytes of one connection just before they are delivered. The two directions call it concurrently.
type Watcher func(toNode bool, b []byte)

// NewClientProxy listens for the clients of each node until the test ends. The nodes must advertise the addresses
// Listen. watch is called for each new connection.
func NewClientProxy(tb testing.TB, routes map[int]Route, watch func(node int) Watcher) *Proxy {
	tb.Helper()
	return startProxy(tb, routes, watch)
}

// newProxy listens for the peers of every node until the test ends.
func newProxy(tb testing.TB, nodes []Node) *Proxy {
	tb.Helper()
	routes := map[int]Route{}
	for _, n := range nodes {
		routes[n.ID] = Route{Listen: "127.0.0.1:0", Target: n.Raft}
	}
	return startProxy(tb, routes, nil)
}

func startProxy(tb testing.TB, routes map[int]Route, watch func(node int) Watcher) *Proxy {
	tb.Helper()
	p := &Proxy{
		addrs: map[int]string{}, watch: watch,
		faults: map[way]Fault{}, changed: make(chan struct{}), conns: map[net.Conn]bool{},
	}
	var listeners []net.Listener
	for id, route := range routes {
		l, err := net.Listen("tcp", route.Listen)
		if err != nil {
			tb.Fatal(err)
		}
		listeners = append(listeners, l)
		p.addrs[id] = l.Addr().String()
		p.wg.Go(func() { p.serve(l, id, route.Target) })
	}
	tb.Cleanup(func() {
		for _, l := range listeners {
			_ = l.Close()
		}
		p.close()
	})
	return p
}

// Addr is the proxy's address for node id.
func (p *Proxy) Addr(id int) string { return p.addrs[id] }

// Set makes f the fault from node from to node to, on existing and new connections.
func (p *Proxy) Set(from, to int, f Fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults[way{from, to}] = f
	p.change()
}

// Heal ends every fault.
func (p *Proxy) Heal() {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.faults)
	p.change()
}

func (p *Proxy) change() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// fault returns the current fault for w and class, and a channel that is closed when it changes.
func (p *Proxy) fault(w way, class Class) (Fault, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.faults[w]
	if len(f.Classes) > 0 && !slices.Contains(f.Classes, class) {
		f = Fault{}
	}
	return f, p.changed
}

func (p *Proxy) serve(l net.Listener, node int, addr string) {
	for {
		c, err := l.Accept()
		if err != nil {
			return
		}
		if !p.keep(c) {
			return
		}
		p.wg.Go(func() { p.carry(c, node, addr) })
	}
}

// keep registers a connection, so that it is closed with the proxy.
func (p *Proxy) keep(c net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		_ = c.Close()
		return false
	}
	p.conns[c] = true
	return true
}

func (p *Proxy) close() {
	p.mu.Lock()
	p.closed = true
	clear(p.faults) // otherwise a waiting goroutine would never end
	conns := slices.Collect(maps.Keys(p.conns))
	p.change()
	p.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
	p.wg.Wait()
}

// link is one connection through the proxy.
type link struct {
	p        *Proxy
	near     net.Conn // from the node that connected
	far      net.Conn // to the node
	to       int
	watcher  Watcher // nil between nodes
	mu       sync.Mutex
	from     int // 0 until the preamble has arrived
	class    Class
	done     chan struct{}
	doneOnce sync.Once
}

// carry copies bytes in both directions until one end closes.
func (p *Proxy) carry(near net.Conn, node int, addr string) {
	l := &link{p: p, near: near, to: node, done: make(chan struct{})}
	defer p.drop(near)
	far, err := net.DialTimeout("tcp", addr, 2*time.Second)
	if err != nil {
		return // near receives the end of the stream
	}
	defer p.drop(far)
	if !p.keep(far) {
		return
	}
	l.far = far
	if p.watch != nil { // clients send no preamble
		l.from, l.watcher = Clients, p.watch(node)
	}
	var ways sync.WaitGroup
	ways.Go(func() { l.pump(near, far, true) })
	ways.Go(func() { l.pump(far, near, false) })
	ways.Wait()
}

func (p *Proxy) drop(c net.Conn) {
	p.mu.Lock()
	delete(p.conns, c)
	p.mu.Unlock()
	_ = c.Close()
}

// end closes both sides, with a RST if reset is true.
func (l *link) end(reset bool) {
	l.doneOnce.Do(func() {
		close(l.done)
		for _, c := range []net.Conn{l.near, l.far} {
			if tc, ok := c.(*net.TCPConn); ok && reset {
				_ = tc.SetLinger(0)
			}
			_ = c.Close()
		}
	})
}

// piece holds bytes that arrived together. A piece without bytes is the end of the stream.
type piece struct {
	b  []byte
	at time.Time
}

// inFlight bounds the pieces on the link, like the capacity of a long link.
const inFlight = 64

// pump carries one direction. It reads on while earlier bytes are delayed.
func (l *link) pump(from, to net.Conn, forward bool) {
	pieces := make(chan piece, inFlight)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer close(pieces)
		buf := make([]byte, 32<<10)
		for {
			n, err := from.Read(buf)
			if n > 0 {
				select {
				case pieces <- piece{bytes.Clone(buf[:n]), time.Now()}:
				case <-l.done:
					return
				}
			}
			if err != nil {
				return
			}
		}
	})
	broken := false
	var head []byte // the sender is unknown until its preamble arrives
	for pc := range pieces {
		if forward && l.sender() == 0 && len(head) < maxHead {
			head = append(head, pc.b...)
			l.identify(head)
		}
		if err := l.pass(to, pc, forward); err != nil {
			broken = true
			break
		}
	}
	// A hole also hides that an end has closed: for from's end in this
	// direction, for to's end in the other.
	l.throughHole(forward != broken)
	l.end(false)
	reader.Wait()
}

// maxHead is how much of a stream is searched for the preamble.
const maxHead = 64 << 10

// identify looks for the preamble (transport/doc.go): "CHRN", version, class, node.
func (l *link) identify(head []byte) {
	at := bytes.Index(head, []byte("CHRN"))
	if at < 0 || len(head) < at+10 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.class, l.from = Class(head[at+5]), int(bigendian.BigEndian.Uint32(head[at+6:]))
}

func (l *link) sender() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.from
}

// fault returns the current fault for one direction. Before the preamble there is none: these bytes are
// the handshake of an unknown sender and contain no data.
func (l *link) fault(forward bool) (Fault, <-chan struct{}) {
	l.mu.Lock()
	w, class, known := way{l.from, l.to}, l.class, l.from != 0
	l.mu.Unlock()
	if !known {
		return Fault{}, nil
	}
	if !forward {
		w = way{w.to, w.from}
	}
	return l.p.fault(w, class)
}

// throughHole waits while there is a hole. It returns the fault after it, and false if the connection has ended.
func (l *link) throughHole(forward bool) (Fault, bool) {
	for {
		f, changed := l.fault(forward)
		if !f.Hole {
			return f, true
		}
		select {
		case <-changed:
		case <-l.done:
			return f, false
		}
	}
}

// errOver reports that the connection has ended.
var errOver = errors.New("connection over")

// pass writes a piece after the delay and at the rate of the fault.
func (l *link) pass(to net.Conn, pc piece, forward bool) error {
	for b := pc.b; len(b) > 0; {
		f, ok := l.throughHole(forward)
		if !ok {
			return errOver
		}
		if f.Reset > 0 && rand.Float64() < f.Reset {
			l.end(true)
			return errOver
		}
		wait := time.Until(pc.at.Add(f.Delay))
		if f.Jitter > 0 {
			wait += rand.N(f.Jitter)
		}
		if f.Loss > 0 && rand.Float64() < f.Loss {
			wait = max(wait, 0) + f.Stall
		}
		n := len(b)
		if f.Rate > 0 { // eight pieces per second
			n = min(n, max(1, f.Rate/8))
			wait = max(wait, 0) + time.Second*time.Duration(n)/time.Duration(f.Rate)
		}
		if !l.sleep(wait) {
			return errOver
		}
		if _, ok := l.throughHole(forward); !ok {
			return errOver
		}
		if l.watcher != nil {
			l.watcher(forward, b[:n])
		}
		if _, err := to.Write(b[:n]); err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

func (l *link) sleep(d time.Duration) bool {
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-l.done:
		return false
	}
}

// String describes the fault in one line.
func (f Fault) String() string {
	switch {
	case f.Hole:
		return fmt.Sprintf("hole %v", f.Classes)
	case f.Rate > 0:
		return fmt.Sprintf("%d B/s %v", f.Rate, f.Classes)
	default:
		return fmt.Sprintf("delay %v+%v, loss %.3f for %v, reset %.4f", f.Delay, f.Jitter, f.Loss, f.Stall, f.Reset)
	}
}
