package transport

import (
	"cmp"
	"container/list"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"chronik/internal/base/ident"
)

// This file wraps connections in TLS, before the preface. The dialer checks the certificate of the accepting node in
// the handshake. The accepting node checks the dialer's directly after the handshake, because it can then send the
// reason of a refusal. Its answer is the first data of the connection: admitted, or rejected and the reason as text.

// TLS protects the connections between nodes. Its functions are called for each connection, so certificates can change
// while the node runs.
type TLS struct {
	// Required: connections without TLS are refused. Otherwise TLS is tried first when connecting, and both are
	// accepted.
	Required bool
	// Certificate returns this node's certificate.
	Certificate func() *tls.Certificate
	// Verify checks the certificates of the other end of a connection. The first one must allow use. at is the time of
	// the handshake. The first one belongs to the nodes that Verify returns; none means that any node may have it.
	Verify func(chain []*x509.Certificate, use x509.ExtKeyUsage, at time.Time) ([]ident.NodeID, error)
	// Explain returns the cause of a failed handshake in words for an operator. nil: the error stays as it is.
	Explain func(error) string
}

// CertificateError means that one end of a connection refuses the certificate of the other.
type CertificateError struct {
	// ByPeer: the peer refuses the certificate of this node. Otherwise this node refuses that of the peer.
	ByPeer bool
	Reason string
}

// Error implements error.
func (e *CertificateError) Error() string {
	if e.ByPeer {
		return fmt.Sprintf("TLS: the other node refuses this node's certificate: %q", e.Reason)
	}
	return "TLS: " + e.Reason
}

const (
	tlsHandshake = 0x16 // the first byte of a TLS connection
	admitted     = 0
	rejected     = 1
)

// secured is a connection with TLS.
type secured struct {
	*tls.Conn
	t   *Transport
	raw net.Conn
	use x509.ExtKeyUsage // of the other end's certificate
	at  time.Time        // of the handshake
	// nodes are those to which the certificate belongs; empty: any.
	nodes []ident.NodeID
}

// Close implements net.Conn. It does not wait until the other end has received the end of the stream, because callers
// hold locks. Frames have lengths, so a cut stream is noticed.
func (c *secured) Close() error {
	c.t.secured.remove(c)
	return c.raw.Close()
}

// is returns an error if the certificate of the other end does not belong to node.
func (c *secured) is(node ident.NodeID) error {
	if len(c.nodes) == 0 || slices.Contains(c.nodes, node) {
		return nil
	}
	return fmt.Errorf(otherCertificate+"%v, not for node %d", c.nodes, node)
}

// config returns the settings of one handshake.
func (s *TLS) config(verify func(tls.ConnectionState) error) *tls.Config {
	cert := s.Certificate()
	return &tls.Config{
		MinVersion:                  tls.VersionTLS13,
		Certificates:                []tls.Certificate{*cert},
		ClientAuth:                  tls.RequireAnyClientCert,
		InsecureSkipVerify:          true, // verify checks the chain, and a node's id instead of its host name
		VerifyConnection:            verify,
		SessionTicketsDisabled:      true, // a resumed session would not check the certificate again (A21)
		DynamicRecordSizingDisabled: true,
	}
}

func (s *TLS) explain(err error) string {
	if s.Explain == nil {
		return err.Error()
	}
	return s.Explain(err)
}

// verify checks the certificates of the other end.
func (c *secured) verify() (err error) {
	c.nodes, err = c.t.opt.TLS.Verify(c.ConnectionState().PeerCertificates, c.use, c.at)
	return err
}

// secure begins TLS on a connection to node.
func (t *Transport) secure(ctx context.Context, raw net.Conn, node ident.NodeID) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	s := t.opt.TLS
	c := &secured{t: t, raw: raw, use: x509.ExtKeyUsageServerAuth, at: time.Now()}
	var refused error // by this node
	c.Conn = tls.Client(raw, s.config(func(state tls.ConnectionState) error {
		if c.nodes, refused = s.Verify(state.PeerCertificates, c.use, c.at); refused == nil {
			refused = c.is(node)
		}
		return refused
	}))
	err := c.HandshakeContext(ctx)
	if refused != nil {
		return nil, &CertificateError{Reason: s.explain(refused)}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return nil, errors.New("TLS: the other end closed the connection; raft.tls may be off there, and its log has " +
			"the cause")
	}
	if err != nil {
		return nil, fmt.Errorf("TLS: %s", s.explain(err))
	}
	defer context.AfterFunc(ctx, func() { _ = raw.Close() })()
	var verdict [1]byte
	if _, err := io.ReadFull(c, verdict[:]); err != nil {
		return nil, fmt.Errorf("TLS: %s", s.explain(err))
	}
	if verdict[0] != admitted {
		reason, _ := io.ReadAll(io.LimitReader(c, maxRefusal)) // a shorter text still helps
		return nil, &CertificateError{ByPeer: true, Reason: string(reason)}
	}
	return c, t.secured.add(c)
}

// Accepted begins TLS on a connection to a node, and closes it. It returns an error if one end refuses the
// certificate of the other.
func Accepted(ctx context.Context, raw net.Conn, node ident.NodeID, s *TLS) error {
	t := &Transport{opt: Options{TLS: s}}
	c, err := t.secure(ctx, raw, node)
	if err != nil {
		return errors.Join(err, raw.Close())
	}
	return c.Close()
}

// acceptTLS begins TLS on an accepted connection.
func (t *Transport) acceptTLS(raw net.Conn) (*secured, error) {
	s := t.opt.TLS
	c := &secured{t: t, raw: raw, use: x509.ExtKeyUsageClientAuth, at: time.Now()}
	c.Conn = tls.Server(raw, s.config(nil))
	if err := c.HandshakeContext(t.ctx); err != nil {
		return nil, fmt.Errorf("TLS: %s", s.explain(err))
	}
	verdict := []byte{admitted}
	err := t.secured.add(c)
	if err != nil {
		text := s.explain(err)
		verdict = append([]byte{rejected}, text[:min(len(text), maxRefusal)]...)
		err = fmt.Errorf("TLS: %s", text)
	}
	_, failed := c.Write(verdict)
	err = cmp.Or(err, failed)
	if err != nil {
		_ = c.CloseWrite() // so that the other end receives the reason
		t.secured.remove(c)
		return nil, err
	}
	return c, nil
}

// registry has the open connections with TLS.
type registry struct {
	mu    sync.Mutex
	conns map[*secured]struct{}
}

// add records c and then checks its certificates, so that no change of the accepted ones is missed.
func (r *registry) add(c *secured) error {
	r.mu.Lock()
	if r.conns == nil {
		r.conns = map[*secured]struct{}{}
	}
	r.conns[c] = struct{}{}
	r.mu.Unlock()
	return c.verify()
}

func (r *registry) remove(c *secured) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.conns, c)
}

// CheckCertificates checks the certificates of all connections again, and closes those that are no longer accepted. It
// is called when certificates are revoked and when the CAs change. Certificates that have expired since the handshake
// stay.
func (t *Transport) CheckCertificates() {
	if t.opt.TLS == nil {
		return
	}
	t.secured.mu.Lock()
	all := slices.Collect(maps.Keys(t.secured.conns))
	t.secured.mu.Unlock()
	for _, c := range all {
		chain := c.ConnectionState().PeerCertificates
		if _, err := t.opt.TLS.Verify(chain, c.use, c.at); err != nil {
			t.log.Warn("closed a connection between nodes: the certificate is not accepted any more",
				"remote", c.RemoteAddr().String(), "certificate", chain[0].Subject.String(), "err",
				t.opt.TLS.explain(err))
			_ = c.Close()
		}
	}
}

// maxWaiting limits the connections without an accepted Hello.
const maxWaiting = 1000

// room has the accepted connections without an accepted Hello, the oldest first. A new one always finds a place: the
// oldest loses its own. So connections that are not from nodes can use only little memory, and they keep no node out,
// because a node needs a place only for a moment.
type room struct {
	mu    sync.Mutex
	conns list.List
}

// enter returns the function that gives the place back. It may be called again.
func (r *room) enter(c net.Conn) (leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns.Len() >= maxWaiting {
		oldest := r.conns.Remove(r.conns.Front()).(net.Conn)
		_ = oldest.Close() // its handshake fails
	}
	e := r.conns.PushBack(c)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.conns.Remove(e)
	}
}
