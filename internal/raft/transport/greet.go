package transport

import (
	"context"
	"net"

	"chronik/internal/base/ident"
)

// Greet sends a Hello to whatever answers as node at addr, and closes the connection. The Hello must be one that each
// node refuses, because an accepted stream would replace that of a link. The error is a Refusal if a node has answered.
func (t *Transport) Greet(ctx context.Context, node ident.NodeID, addr string, hello []byte) error {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	l := &link{p: &peer{t: t, node: node}, class: Control}
	conn, err := l.dial(ctx, addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	_, err = exchangeHellos(conn, preamble{version: protocolVersion, from: t.opt.Node, to: node, hello: hello}.encode())
	return err
}

// noteRefused records the host from which a refused Hello has come. p may be nil.
func (p *peer) noteRefused(from net.Addr) {
	if p == nil {
		return
	}
	host, _, _ := net.SplitHostPort(from.String()) // empty after an error
	p.mu.Lock()
	defer p.mu.Unlock()
	p.refusedFrom = host
}
