package transport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/ident"
)

// This file tries new connections beside the open ones, which it does not disturb.

// Path says at which address a new connection has reached a peer.
type Path string

const (
	// AtKnownAddress is one that the peer has advertised.
	AtKnownAddress Path = "known"
	// AtSource is the address from which the peer has connected. It is lost with that connection.
	AtSource Path = "source"
)

// The beginnings of the refusals that admit gives before it reads the Hello. Released nodes send them without a code.
const (
	otherNode        = "this is node "
	ownID            = "node id "
	otherCertificate = "the certificate is for node "
)

// Probe connects to a peer as a new link would if this node had the TLS s, which may be nil. It sends an empty Hello,
// which each release refuses after all other checks. So the peer keeps its streams, and learns nothing.
func (t *Transport) Probe(ctx context.Context, node ident.NodeID, s *TLS) (Path, error) {
	p := t.peer(node)
	if p == nil {
		return "", fmt.Errorf("%w: node %d is not known", ErrUnreachable, node)
	}

	// The link needs a transport of its own, because that has the TLS.
	next := &Transport{opt: Options{Node: t.opt.Node, Dial: t.opt.Dial, TLS: s}, log: slog.New(slog.DiscardHandler)}
	l := &link{p: &peer{t: next, node: node}, class: Control}
	return tryInTurn(p.status().Addrs, p.source(), func(addr string) error { return l.probe(ctx, addr) })
}

// Reach opens and closes a connection to a peer that advertises addr. It sends nothing.
func (t *Transport) Reach(ctx context.Context, node ident.NodeID, addr string) (Path, error) {
	p := t.peer(node)
	from := p.remoteAddr()
	if from == nil {
		return "", fmt.Errorf("%w: node %d is not connected", ErrUnreachable, node)
	}

	known := []string{dialAddr(addr, from)}
	if now := p.status(); now.Info.Addr == addr { // otherwise the peer will register the new address
		known = now.Addrs
	}
	return tryInTurn(known, sourceAddr(addr, from), func(addr string) error {
		ctx, cancel := context.WithTimeout(ctx, dialTimeout)
		defer cancel()
		conn, err := t.opt.Dial(ctx, addr)
		if err == nil {
			_ = conn.Close() // it has reached the peer
		}
		return err
	})
}

// tryInTurn tries the addresses that a link would. The error is that of the first one.
func tryInTurn(known []string, source string, try func(addr string) error) (Path, error) {
	first := errNoAddress
	for i, addr := range known {
		err := try(addr)
		if err == nil {
			return AtKnownAddress, nil
		}
		if i == 0 {
			first = err
		}
	}

	if source != "" && !slices.Contains(known, source) && try(source) == nil {
		return AtSource, nil
	}
	return "", first
}

// remoteAddr returns the address from which the peer's Control stream comes. It is nil if there is none, or p is.
func (p *peer) remoteAddr() net.Addr {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if in := p.in[Control]; in != nil {
		return in.conn.RemoteAddr()
	}
	return nil
}

func (l *link) probe(ctx context.Context, addr string) error {
	conn, err := l.dial(ctx, addr)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	_ = conn.SetDeadline(time.Now().Add(helloTimeout)) // if it fails, the next call on conn fails too

	_, err = exchangeHellos(conn, preamble{version: protocolVersion, from: l.p.t.opt.Node, to: l.p.node}.encode())
	if r, refused := errors.AsType[Refusal](err); refused && r.concernsHello() {
		return nil
	}
	return err
}

func (r Refusal) concernsHello() bool {
	return !strings.HasPrefix(r.Text, otherNode) && !strings.HasPrefix(r.Text, otherCertificate) &&
		!strings.HasPrefix(r.Text, ownID)
}
