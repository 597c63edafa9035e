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
	// headStart is the time for a dial to the known address of a peer that has just connected. Its source address
	// comes next.
	headStart = 500 * time.Millisecond
)

var errNoAddress = errors.New("no address known")

// link keeps the stream of one class to one peer open: it dials, sends the Hello, sends queued frames, and starts
// again when the stream ends. The Control stream is opened first, the others once the peer has accepted it.
type link struct {
	p     *peer
	class Class
	// retry ends the pause before the next attempt.
	retry chan struct{}

	mu sync.Mutex
	// hurried is set from a call of hurry until the next dial. abandon ends the last dial, if it still waits.
	hurried bool
	abandon context.CancelFunc
}

// wake makes the next attempt begin at once.
func (l *link) wake() {
	select {
	case l.retry <- struct{}{}:
	default:
	}
}

// hurry ends a dial that waits, and gives the next one only headStart. Nobody answers at the former address of a pod.
func (l *link) hurry() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hurried = true
	if l.abandon != nil {
		l.abandon()
	}
}

func (l *link) run() {
	delay := minBackoff
	for attempt := 0; ; attempt++ {
		to := route{addr: l.p.addr(attempt)}
		to.isSource = to.addr != "" && to.addr == l.p.source()
		if l.class != Control {
			earlier, err := l.p.await(l.p.ctx, before(l.class))
			if err != nil {
				return
			}
			if earlier.route.isSource {
				to = earlier.route
			}
		}
		if l.connect(to) {
			delay = minBackoff
			attempt-- // the address was right
		}
		if l.p.ctx.Err() != nil || !l.pause(&delay) {
			return
		}
	}
}

// route is an address of a peer.
type route struct {
	addr string
	// isSource marks the result of sourceAddr.
	isSource bool
}

// connect is one attempt. It reports whether the peer has accepted a connection, which has ended by then.
func (l *link) connect(to route) bool {
	accepted, err := l.session(to)
	if accepted || l.p.ctx.Err() != nil || errors.Is(err, context.Canceled) {
		return accepted
	}
	l.report(err)

	// The source may be a proxy or a NAT gateway, so its errors say nothing about the peer.
	if source := l.p.source(); source != "" && source != to.addr {
		accepted, _ = l.session(route{addr: source, isSource: true})
	}
	return accepted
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
func (l *link) session(to route) (accepted bool, err error) {
	if to.addr == "" {
		return false, errNoAddress
	}
	conn, err := l.dial(l.p.ctx, to.addr)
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
	s := &outStream{info: info, end: end, route: to}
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

// dialRaw opens a connection without TLS. It returns context.Canceled if hurry ends it.
func (l *link) dialRaw(ctx context.Context, addr string) (net.Conn, error) {
	l.mu.Lock()
	limit := dialTimeout
	if l.hurried {
		limit = headStart
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	l.hurried, l.abandon = false, cancel
	l.mu.Unlock()

	if l.class == Control {
		ctx = context.WithValue(ctx, segmentKey{}, controlSegmentBytes)
	}
	conn, err := l.p.t.opt.Dial(ctx, addr)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		return nil, context.Canceled
	}
	return conn, err
}

// dial connects to the peer, with TLS if it is configured. If TLS is optional and fails, it connects again without.
func (l *link) dial(ctx context.Context, addr string) (net.Conn, error) {
	t := l.p.t
	raw, err := l.dialRaw(ctx, addr)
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
	return l.dialRaw(ctx, addr)
}
