package wire

import (
	"bufio"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/proxyproto"
	"chronik/internal/security/acl"
)

// handshakeRecord is the first byte of a TLS connection. A Kafka request of at most 100 MiB begins with 0 to 6.
const handshakeRecord = 0x16

// secure finds out whether the client uses TLS, and completes its handshake. The reader calls it before the first
// request.
func (c *Conn) secure() error {
	if c.listener.TLS == nil {
		return nil // readFrame refuses a client with TLS
	}
	if !c.listener.Plaintext {
		c.expectLogin() // A1 also limits half-open handshakes
	}
	first, err := c.firstByte()
	switch {
	case err != nil:
		return err
	case first == handshakeRecord:
		return c.handshake()
	case c.listener.Plaintext:
		return nil
	}

	head, _ := c.br.Peek(min(proxyproto.HeadBytes, c.br.Buffered())) // it cannot fail: these bytes are in the buffer
	proxied := proxyproto.Begins(head)

	// A TLS alert would look like a response of 352 MB to the client. Clients understand a connection that ends.
	c.awaitEnd()
	if proxied {
		return breach(proxyproto.Refusal)
	}
	return breach("a connection without TLS on listener %s, which needs it; the client's security.protocol must be "+
		"SSL or SASL_SSL", c.listener.Name)
}

// firstByte waits for the first byte and leaves it in c.br. On an address for TLS alone, the client must send it soon.
func (c *Conn) firstByte() (byte, error) {
	wait := c.srv.opt.IdleTimeout
	if !c.listener.Plaintext {
		wait = handshakeTimeout
	}
	if err := c.readWithin(wait); err != nil {
		return 0, err
	}
	b, err := c.br.Peek(1)
	if err != nil {
		return 0, err
	}
	return b[0], nil
}

// handshake makes the connection a TLS connection.
func (c *Conn) handshake() error {
	c.expectLogin()
	below := &belowTLS{Conn: c.nc, progress: c.newProgress(time.Now()), early: c.br}
	secured := tls.Server(below, c.listener.TLS)
	if err := c.readWithin(handshakeTimeout); err != nil {
		return err
	}
	if err := secured.Handshake(); err != nil {
		if c.isDraining() {
			return err
		}
		c.srv.handshakesFailed.Add(1)
		reason := c.listener.explain(err)
		if lost := (*net.OpError)(nil); !errors.Is(err, io.EOF) &&
			(!errors.As(err, &lost) || lost.Op == "local error") {
			c.awaitEnd() // the client must be able to read the alert
		}
		return breach("the TLS handshake on listener %s failed: %s", c.listener.Name, reason)
	}
	client := *c.client.Load()
	client.TLS = true
	if err := c.identify(&client, secured.ConnectionState()); err != nil {
		_ = secured.Close()
		return breach("listener %s: %v", c.listener.Name, err)
	}
	c.client.Store(&client)
	below.early = nil
	c.br = bufio.NewReaderSize(secured, 4<<10)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.secured, c.below = secured, below
	return nil
}

// identify stores the identity that the client's certificate gives.
func (c *Conn) identify(client *acl.Client, state tls.ConnectionState) (err error) {
	if len(state.PeerCertificates) == 0 {
		return nil
	}
	leaf := state.PeerCertificates[0]
	client.Certificate = leaf.SerialNumber.Text(16)
	if c.listener.User == nil {
		return nil
	}
	client.Until = leaf.NotAfter
	client.User, err = c.listener.User(leaf)
	return err
}

// CloseUntrusted ends the TLS connections that trusts does not accept, and returns their number.
func (s *Server) CloseUntrusted(trusts func(*tls.ConnectionState) bool) (closed int) {
	for _, c := range s.open() {
		c.mu.Lock()
		secured := c.secured
		c.mu.Unlock()
		if secured != nil && !trusts(new(secured.ConnectionState())) {
			c.Close()
			closed++
		}
	}
	return closed
}

// awaitEnd waits a moment until the client has closed the connection. Unread bytes at the end would reset it, and the
// client might lose the last message.
func (c *Conn) awaitEnd() {
	if err := c.nc.SetDeadline(time.Now().Add(refusalTimeout)); err == nil {
		if tcp, ok := tcpOf(c.nc); ok {
			_ = tcp.CloseWrite()
		}
		_, _ = io.CopyN(io.Discard, c.br, growthStep)
	}
}

// belowTLS is the connection below a TLS connection. TLS never sees a write deadline, because it cannot continue after
// one (A26): Write waits for a slow client and measures its progress. TLS makes one call at a time.
type belowTLS struct {
	net.Conn
	progress progress
	early    *bufio.Reader // bytes that were read before the handshake; nil after it
	closing  atomic.Bool
	// more is the size of a piece while another Write for it follows at once, or 0. Until then, the bytes wait in held.
	more atomic.Int64
	held []byte
}

// Read implements net.Conn.
func (b *belowTLS) Read(p []byte) (int, error) {
	if b.early != nil && b.early.Buffered() > 0 {
		return b.early.Read(p[:min(len(p), b.early.Buffered())])
	}
	return b.Conn.Read(p)
}

// Write implements net.Conn.
func (b *belowTLS) Write(p []byte) (int, error) {
	more := b.more.Load()
	if b.held == nil {
		if more == 0 {
			return b.write(p)
		}
		b.held = bytepool.Get(int(more) + recordSize)[:0] // with room for the headers of the records
	}
	b.held = append(b.held, p...)
	if more > 0 {
		return len(p), nil
	}
	all := b.held
	b.held = nil
	if _, err := b.write(all); err != nil {
		return 0, err
	}
	bytepool.Put(all)
	return len(p), nil
}

func (b *belowTLS) write(p []byte) (done int, err error) {
	if b.closing.Load() { // the last alert of a connection; its loss is harmless
		if err := b.Conn.SetWriteDeadline(time.Now().Add(lastAlertTimeout)); err != nil {
			return 0, err
		}
		return b.Conn.Write(p)
	}
	b.progress.now = time.Now()
	b.progress.moved = b.progress.now
	for done < len(p) && err == nil {
		var n int
		n, err = b.progress.turn(func() (int, error) { return b.Conn.Write(p[done:]) })
		done += n
	}
	return done, err
}

// SetWriteDeadline implements net.Conn. TLS calls it for the last alert, which has its own deadline.
func (b *belowTLS) SetWriteDeadline(time.Time) error { return nil }

// writeSecured writes g to the TLS connection, in pieces of up to securedPiece bytes. The TLS records of a piece leave
// in one system call.
func (c *Conn) writeSecured(g *gather) error {
	left := g.size()
	pieceBytes, room := c.copyBytes(min(left, securedPiece))
	defer c.endCopy(room)
	piece := bytepool.Get(pieceBytes)
	have := 0
	// add appends size bytes to the pieces. fill copies those from at on.
	add := func(size int, fill func(b []byte, at int) error) error {
		for at := 0; at < size; {
			n := min(size-at, len(piece)-have)
			if err := fill(piece[have:have+n], at); err != nil {
				return err
			}
			at, have, left = at+n, have+n, left-n
			if have == len(piece) || left == 0 {
				if err := c.writePiece(piece[:have]); err != nil {
					return err
				}
				have = 0
			}
		}
		return nil
	}
	defer bytepool.Put(piece) // TLS has encrypted its bytes into another buffer
	return g.each(func(parts [][]byte, then Extent) error {
		for _, part := range parts {
			if err := add(len(part), func(b []byte, at int) error { copy(b, part[at:]); return nil }); err != nil {
				return err
			}
		}
		if then == nil {
			return nil
		}
		return add(then.Len(), func(b []byte, at int) error { return readExtent(then, b, at) })
	})
}

// writePiece writes b. The write of its last TLS record takes the others along.
func (c *Conn) writePiece(b []byte) error {
	last := (len(b) - 1) / recordSize * recordSize
	if last > 0 {
		c.below.more.Store(int64(len(b)))
		_, err := c.secured.Write(b[:last])
		c.below.more.Store(0)
		if err != nil {
			return err
		}
	}
	_, err := c.secured.Write(b[last:])
	return err
}
