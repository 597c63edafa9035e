package transport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"chronik/internal/base/task"
)

const (
	dialTimeout  = 2 * time.Second
	helloTimeout = 5 * time.Second
	minBackoff   = 50 * time.Millisecond
	maxBackoff   = time.Second
)

// link keeps the stream of one class to one peer open: it dials, sends the Hello, sends queued frames, and starts
// again when the stream ends. The Control stream is opened first, the others once the peer has accepted it.
type link struct {
	p     *peer
	class Class
	// retry ends the pause before the next attempt.
	retry chan struct{}
}

// wake makes the next attempt begin at once.
func (l *link) wake() {
	select {
	case l.retry <- struct{}{}:
	default:
	}
}

func (l *link) run() {
	delay := minBackoff
	for attempt := 0; ; attempt++ {
		if l.class != Control {
			if _, err := l.p.await(l.p.ctx, before(l.class)); err != nil {
				return
			}
		}
		accepted, err := l.session(l.p.addr(attempt))
		if l.p.ctx.Err() != nil {
			return
		}
		if accepted {
			delay = minBackoff
			attempt-- // the address was right
		} else {
			l.report(err)
		}
		if !l.pause(&delay) {
			return
		}
	}
}

// pause waits before the next attempt. It returns false when the peer is stopped.
func (l *link) pause(delay *time.Duration) bool {
	pause := time.NewTimer(*delay/2 + rand.N(*delay/2))
	defer pause.Stop()
	select {
	case <-pause.C:
		*delay = task.NextBackoff(*delay, minBackoff, maxBackoff)
	case <-l.retry:
		*delay = minBackoff
	case <-l.p.ctx.Done():
		return false
	}
	return true
}

func (l *link) report(err error) {
	if !l.p.failed(err) {
		return
	}
	if errors.As(err, new(Refusal)) {
		l.p.t.log.Warn("refused by node", "peer", l.p.node, "class", l.class.String(), "err", err)
		return
	}
	l.p.t.log.Info("failed to connect to node", "peer", l.p.node, "class", l.class.String(), "err", err)
}

// session is one connection, from the dial to its end. It reports whether the peer accepted it, and if not, why.
func (l *link) session(addr string) (accepted bool, err error) {
	if addr == "" {
		return false, errors.New("no address known")
	}
	conn, err := l.dial(l.p.ctx, addr)
	if err != nil {
		return false, err
	}
	end := sync.OnceFunc(func() { _ = conn.Close() })
	defer end()
	defer context.AfterFunc(l.p.ctx, end)()
	_ = conn.SetDeadline(time.Now().Add(helloTimeout)) // if it fails, the next call on conn fails too
	info, err := l.greet(conn)
	if err != nil {
		return false, err
	}
	_ = conn.SetDeadline(time.Time{})
	s := &outStream{info: info, end: end}
	talk := newTalk(conn, l.p.t.opt.Lateness)
	if l.class >= calls {
		s.calls = &talkTo{talk, &l.p.open}
	}
	if !l.p.setOut(l.class, s) {
		return false, errors.New("connection abandoned")
	}
	if l.class >= calls {
		_ = talk.listen(l.p.open.receive) // the error ends the stream, and the next one begins
	} else {
		l.sendFrames(conn, end)
	}
	l.p.clearOut(l.class, s)
	return true, nil
}

// hello is the first message of a stream to the peer.
func (l *link) hello() []byte {
	t := l.p.t
	return preamble{
		version: protocolVersion, class: l.class, from: t.opt.Node, to: l.p.node,
		hello: t.opt.Handler.Hello(),
	}.encode()
}

// checkReply checks the answer to our Hello and returns the peer's identity.
func (l *link) checkReply(b []byte) (PeerInfo, error) {
	reply, err := decodePreamble(b)
	if err != nil {
		return PeerInfo{}, err
	}
	if reply.from != l.p.node {
		return PeerInfo{}, fmt.Errorf("node %d answers there", reply.from)
	}
	info, err := l.p.t.opt.Handler.AcceptHello(reply.hello)
	if err != nil {
		// Not wrapped: this node refuses the peer, and a Refusal in the error means that the peer refuses this node.
		return PeerInfo{}, errors.New("its hello is not acceptable: " + err.Error())
	}
	if info.Node != l.p.node {
		return PeerInfo{}, fmt.Errorf("its hello is node %d's", info.Node)
	}
	return info, nil
}

func dialTCP(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}

// dialFor dials for dialTimeout at most.
func dialFor(ctx context.Context, dial func(context.Context, string) (net.Conn, error), addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return dial(ctx, addr)
}

// dial connects to the peer, with TLS if it is configured. If TLS is optional and fails, it connects again without.
func (l *link) dial(ctx context.Context, addr string) (net.Conn, error) {
	t := l.p.t
	raw, err := dialFor(ctx, t.opt.Dial, addr)
	if err != nil || t.opt.TLS == nil {
		return raw, err
	}
	c, err := t.secure(ctx, raw, l.p.node)
	if err == nil {
		l.p.withTLS(nil)
		return c, nil
	}
	_ = raw.Close()
	if t.opt.TLS.Required || ctx.Err() != nil {
		return nil, err
	}
	if l.p.withTLS(err) {
		t.log.Warn("connects to a node without TLS, because raft.tls is optional", "peer", l.p.node, "addr", addr,
			"err", err)
	}
	return dialFor(ctx, t.opt.Dial, addr)
}
