package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"chronik/internal/base/proxyproto"
)

// This file accepts connections: TLS, the preface, and the peer's Hello.

// maxRefusal bounds a refusal's text.
const maxRefusal = 1 << 10

// conn is one accepted connection.
type conn struct {
	net.Conn
	// tls has the certificate of the other end; nil without TLS.
	tls *secured
	// hello closes the connection if no Hello is accepted in time.
	hello *time.Timer
	// leave ends the connection's place among those without an accepted Hello.
	leave func()
}

// close ends the connection and with it every stream on it.
func (c *conn) close() { _ = c.Close() }

// Close implements net.Conn.
func (c *conn) Close() error {
	c.hello.Stop()
	c.leave()
	return c.Conn.Close()
}

// greeted records that the Hello is accepted. It returns false if the connection was given up before.
func (c *conn) greeted() bool {
	c.leave()
	return c.hello.Stop()
}

// accept serves the connections of other nodes until Close.
func (t *Transport) accept() {
	for {
		raw, err := t.opt.Listen.Accept()
		if err == nil {
			t.links.Go(func() { t.serve(raw) })
			continue
		}
		if t.ctx.Err() != nil {
			return
		}
		t.log.Error("failed to accept a connection", "addr", t.opt.Listen.Addr().String(), "err", err)
		select {
		case <-t.ctx.Done():
			return
		case <-time.After(time.Second): // for example until a file descriptor is free
		}
	}
}

// serve serves one accepted connection until its end.
func (t *Transport) serve(raw net.Conn) {
	leave := t.waiting.enter(raw)
	defer context.AfterFunc(t.ctx, func() { _ = raw.Close() })()
	_ = raw.SetDeadline(time.Now().Add(helloTimeout)) // if it fails, the next call on raw fails too
	c, err := t.open(raw)
	if err != nil {
		leave()
		_ = raw.Close()
		return
	}
	_ = raw.SetDeadline(time.Time{})
	c.leave = leave
	c.hello = time.AfterFunc(helloTimeout, c.close)
	defer c.close()
	t.serveStream(c)
}

// open begins TLS on an accepted connection, if the other end does, and reads the preface.
func (t *Transport) open(raw net.Conn) (c *conn, err error) {
	head := make([]byte, len(streamPreface))
	if _, err := io.ReadFull(raw, head[:1]); err != nil {
		// a test whether the port is open, or a connection that was closed because there are too many
		return nil, err
	}
	c = &conn{Conn: raw}
	n := 1
	if head[0] != tlsHandshake {
		more, _ := io.ReadFull(raw, head[n:proxyproto.HeadBytes]) // after an error, the next read fails too
		n += more
	}
	switch encrypted := head[0] == tlsHandshake; {
	case proxyproto.Begins(head[:n]):
		err = errProxyHeader
	case encrypted && t.opt.TLS == nil:
		err = errors.New("it uses TLS, and raft.tls is off on this node")
	case encrypted:
		n = 0
		if c.tls, err = t.acceptTLS(&rewound{Conn: raw, head: head[:1:1]}); err == nil {
			c.Conn = c.tls
		}
	case t.opt.TLS != nil && t.opt.TLS.Required:
		err = errors.New("it does not use TLS, and raft.tls is required on this node")
	}
	if err == nil {
		more, failed := io.ReadFull(c.Conn, head[n:])
		if failed != nil || string(head) != streamPreface {
			err = fmt.Errorf("it begins with %q", head[:n+more])
		}
	}
	if err != nil {
		t.logForeign(raw.RemoteAddr(), err)
		if c.tls != nil {
			_ = c.tls.Close()
		}
		return nil, err
	}
	return c, nil
}

// rewound is a connection whose first bytes are read again. Only the reader uses head.
type rewound struct {
	net.Conn
	head []byte
}

// Read implements net.Conn.
func (c *rewound) Read(b []byte) (int, error) {
	if len(c.head) > 0 {
		n := copy(b, c.head)
		c.head = c.head[n:]
		return n, nil
	}
	return c.Conn.Read(b)
}

var errProxyHeader = errors.New(proxyproto.Refusal)

// logForeign logs a connection that does not come from a chronik node, at most one line a second. PROXY headers have
// their own limit: their line names the setting to correct, and a broken handshake or a probe must not hide it.
func (t *Transport) logForeign(from net.Addr, err error) {
	lines := &t.foreignLines
	if errors.Is(err, errProxyHeader) {
		lines = &t.proxyLines
	}
	lines.Do(func() {
		t.log.Warn("refused a connection that is not a chronik node's", "remote", from.String(), "err", err)
	})
}

// refusal returns err in the form that is sent to the peer: with its code, if it has one, and at most maxRefusal
// bytes of its text.
func refusal(err error) Refusal {
	var r Refusal
	errors.As(err, &r)
	r.Text = err.Error()
	r.Text = r.Text[:min(len(r.Text), maxRefusal)]
	return r
}

// errLate: a Hello came after the connection was given up.
var errLate = errors.New("hello came too late")

// admission is a stream from a peer whose Hello was accepted.
type admission struct {
	p     *peer
	class Class
	in    *inStream
	reply []byte // our Hello
}

// leave records that the stream has ended.
func (a *admission) leave() { a.p.leave(a.class, a.in) }

// admit checks the first message of a stream on c. Errors: a Refusal, ErrClosed, errLate.
func (t *Transport) admit(c *conn, first []byte) (*admission, error) {
	pre, err := decodePreamble(first)
	if err != nil {
		t.logForeign(c.RemoteAddr(), err)
		return nil, refusal(err)
	}
	if pre.to != t.opt.Node {
		return nil, refusal(fmt.Errorf(otherNode+"%d, not node %d: correct the address", t.opt.Node, pre.to))
	}
	if pre.from == t.opt.Node {
		return nil, refusal(fmt.Errorf(ownID+"%d is this node's own: two nodes have the same id, or one dials itself",
			pre.from))
	}
	if c.tls != nil {
		if err := c.tls.is(pre.from); err != nil { // before the Handler, which remembers Hellos (A20)
			t.log.Warn("refused a node with the certificate of another", "peer", pre.from, "remote",
				c.RemoteAddr().String(), "err", err)
			return nil, refusal(err)
		}
	}
	info, err := t.opt.Handler.AcceptHello(pre.hello)
	if err != nil {
		t.peer(pre.from).noteRefused(c.RemoteAddr(), refusal(err))
		return nil, refusal(err)
	}
	if info.Node != pre.from {
		return nil, refusal(fmt.Errorf("the hello is node %d's, the stream node %d's", info.Node, pre.from))
	}
	addr := dialAddr(info.Addr, c.RemoteAddr())
	p := t.ensure(info.Node, addr)
	if p == nil {
		return nil, ErrClosed
	}
	p.learnAddr(addr)
	in := &inStream{info: info, conn: c, source: sourceAddr(info.Addr, c.RemoteAddr()), done: make(chan struct{})}
	a := &admission{p: p, class: pre.class, in: in}
	p.enter(a.class, a.in)
	// This must happen before the answer, because the peer may call as soon as it has the answer.
	if !c.greeted() {
		a.leave()
		return nil, errLate
	}
	a.reply = preamble{
		version: protocolVersion, class: a.class, from: t.opt.Node, to: info.Node,
		hello: t.opt.Handler.Hello(),
	}.encode()
	return a, nil
}

// dialAddr returns the address at which a peer can be dialed that has addr in its Hello. If the peer listens on all
// addresses of its machine, it is the one that the connection comes from.
func dialAddr(addr string, from net.Addr) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return ""
	}
	if ip := net.ParseIP(host); host != "" && (ip == nil || !ip.IsUnspecified()) {
		return addr
	}
	return withPort(from, port)
}

// sourceAddr returns where a peer probably listens now that has addr in its Hello. A name may be outdated, so the host
// from which the peer has connected takes its place. The result is "" for a wildcard, which dialAddr handles.
func sourceAddr(addr string, from net.Addr) string {
	host, port, _ := net.SplitHostPort(addr) // empty after an error
	if IsName(addr) {
		return withPort(from, port)
	}
	if ip, err := netip.ParseAddr(host); err != nil || ip.IsUnspecified() {
		return ""
	}
	return addr
}

// IsName reports whether the host of an address is a name, and not an IP address.
func IsName(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // empty after an error
	_, err := netip.ParseAddr(host)
	return host != "" && err != nil
}

func withPort(from net.Addr, port string) string {
	host, _, err := net.SplitHostPort(from.String())
	if err != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}
