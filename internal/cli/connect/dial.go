package connect

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"
)

// dialTimeout limits the time to connect to a broker, and the time until its first answer.
const dialTimeout = 3 * time.Second

// dialWith returns a dialer for connections to brokers, with TLS unless the configuration is nil. Its errors let a
// Kafka client try another broker, also if the certificate of one is wrong.
func dialWith(config *tls.Config) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		dialed, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		conn := &newConn{Conn: dialed}
		if config == nil {
			return conn, nil
		}
		own := config.Clone()
		if own.ServerName == "" {
			own.ServerName, _, _ = net.SplitHostPort(addr) // DialContext has accepted the address
		}
		secure := tls.Client(conn, own)
		err = cmp.Or(dialed.SetDeadline(time.Now().Add(dialTimeout)), secure.HandshakeContext(ctx),
			dialed.SetDeadline(time.Time{}))
		if err != nil {
			_ = dialed.Close()
			return nil, &net.OpError{Op: "dial", Net: network, Addr: dialed.RemoteAddr(), Err: err}
		}
		return secure, nil
	}
}

// newConn is a connection whose other end must answer soon the first time. The system of a frozen process accepts
// connections, too. Later answers may take as long as the client allows.
type newConn struct {
	net.Conn
	heard atomic.Bool
}

func (c *newConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.heard.Store(true)
	}
	return n, err
}

func (c *newConn) SetReadDeadline(t time.Time) error {
	if first := time.Now().Add(dialTimeout); !c.heard.Load() && (t.IsZero() || t.After(first)) {
		t = first
	}
	return c.Conn.SetReadDeadline(t)
}
