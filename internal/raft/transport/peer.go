package transport

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"chronik/internal/base/ident"
)

// peer is one other node: the streams of both directions, and whether the node is connected.
//
// It is up while its Control stream to us and ours to it are open and both name one run of a data directory.
// When either ends, every stream of both directions is closed and opened again, so that nothing of a half-dead
// connection is left.
//
// The two streams for calls belong together, because an answer travels on either of them. The one for short messages is
// opened first, and when one of them ends, both do.
type peer struct {
	t    *Transport
	node ident.NodeID
	ctx  context.Context // ends with stop
	end  context.CancelFunc
	// boxes has the frames to send, for Control and Append.
	boxes [calls]*outbox
	links [classes]*link
	stats peerStats
	open  openCalls

	mu    sync.Mutex
	addrs []string // dialed in turn: the configured address, then the one in the peer's Hello
	out   [classes]*outStream
	in    [classes]*inStream
	// accepted counts accepted streams. It orders two streams by age.
	accepted uint64
	up       bool
	info     PeerInfo
	// downSince is when the peer was last up, or became known. portClosed is set if its host has refused the last
	// attempt to connect since then.
	downSince  time.Time
	portClosed bool
	// wasUp is set once the peer has been up.
	wasUp bool
	// movedAt is when a Control stream to the peer was last opened at its source address.
	movedAt time.Time
	// tried is set when the first attempt to connect has ended.
	tried bool
	// refusal is the peer's last refusal, lastError the error of the last attempt to connect,
	// refusedLast whether that was the refusal. An accepted Control stream clears them.
	refusal     Refusal
	lastError   string
	refusedLast bool
	// refusedFrom is PeerStatus.RefusedFrom.
	refusedFrom string
	// certificate is the cause if the last attempt to connect failed because of a certificate.
	certificate *CertificateError
	// tls is set if the last connection to the peer has TLS.
	tls bool
	// noTLS is the reason why the last connection to the peer has no TLS.
	noTLS string
	// changed is closed and replaced when out or tried changes.
	changed chan struct{}
	// events are calls to the Handler that are still to be made, in order. notifying is set while a goroutine makes
	// them.
	events    []func(Handler)
	notifying bool
}

type peerStats struct {
	framesSent, dropped                    atomic.Uint64
	messagesSent, bytesSent, bytesReceived atomic.Uint64
}

// outStream is an accepted stream to the peer.
type outStream struct {
	info  PeerInfo
	route route
	end   func()
	// calls is the stream if it carries calls.
	calls  *talkTo
	serial uint64
	opened time.Time
}

// inStream is an accepted stream from the peer.
type inStream struct {
	info PeerInfo
	conn *conn
	// source is the result of sourceAddr.
	source string
	// talk sends the answers of a stream for calls.
	talk *talk
	// done is closed when the last frame of the stream was delivered.
	done   chan struct{}
	live   bool // our Hello is being sent back
	serial uint64
}

func newPeer(t *Transport, node ident.NodeID) *peer {
	p := &peer{t: t, node: node, changed: make(chan struct{}), downSince: time.Now()}
	p.ctx, p.end = context.WithCancel(t.ctx)
	p.boxes[Control] = newOutbox(max(t.opt.MaxQueueBytes/8, 1))
	p.boxes[Append] = newOutbox(t.opt.MaxQueueBytes)
	for c := range classes {
		p.links[c] = &link{p: p, class: c, retry: make(chan struct{}, 1)}
	}
	return p
}

func (p *peer) run() {
	p.t.links.Add(len(p.links))
	for _, l := range p.links {
		go func() {
			defer p.t.links.Done()
			l.run()
		}()
	}
}

// stop ends the peer permanently.
func (p *peer) stop() {
	p.end()
	p.disconnect()
}

// disconnect ends every stream. The links open new ones unless the peer is stopped.
func (p *peer) disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.disconnectLocked()
	p.updateUp()
}

func (p *peer) disconnectLocked() {
	for c := range classes {
		p.endOut(c)
		if in := p.in[c]; in != nil {
			in.live = false
			in.conn.close()
		}
	}
}

// endOut ends the stream to the peer, and those that need it. For Control, it also drops all queued frames.
func (p *peer) endOut(c Class) {
	if c == Control {
		p.boxes[Control].setOpen(false)
		p.boxes[Append].setOpen(false)
	}
	s := p.out[c]
	if s == nil {
		return
	}
	s.end()
	p.out[c] = nil
	p.signal()
	switch c {
	case Control:
		p.endOut(Append)
		p.endOut(calls)
	case calls:
		p.endOut(bulk)
		p.open.lost()
	case bulk:
		p.endOut(calls)
	case Append, classes: // no other stream needs it
	}
}

func (p *peer) signal() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// setAddr makes addr the configured address.
func (p *peer) setAddr(addr string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.addrs) > 0 && p.addrs[0] == addr {
		return
	}
	p.addrs = []string{addr}
	p.endOut(Control)
	p.updateUp()
	p.links[Control].wake()
}

// learnAddr adds the address in the peer's Hello. It is tried after the configured address.
func (p *peer) learnAddr(addr string) {
	if addr == "" {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case slices.Index(p.addrs, addr) == 0: // the other one may have been that of a copy
		p.addrs = p.addrs[:1]
	case len(p.addrs) < 2:
		p.addrs = append(p.addrs, addr)
	default:
		p.addrs[1] = addr
	}
}

// addr returns the address for the n-th attempt, "" if none is known.
func (p *peer) addr(n int) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.addrs) == 0 {
		return ""
	}
	return p.addrs[n%len(p.addrs)]
}

// source returns the source address of the peer's open Control stream, "" if it is the configured one or there is none.
func (p *peer) source() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.sourceLocked()
}

func (p *peer) sourceLocked() string {
	if in := p.in[Control]; in != nil && in.live && slices.Index(p.addrs, in.source) != 0 {
		return in.source
	}
	return ""
}

// before returns the class of the stream that is opened before one of class c.
func before(c Class) Class {
	if c == bulk {
		return calls
	}
	return Control
}

// setOut records an accepted stream to the peer. It returns false if the peer is stopped, or if a stream has ended
// without which this one may not exist.
func (p *peer) setOut(c Class, s *outStream) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ctx.Err() != nil || (c != Control && p.out[before(c)] == nil) {
		return false
	}
	p.accepted++
	s.serial, s.opened = p.accepted, time.Now()
	p.out[c] = s
	if c == Control {
		p.boxes[Control].setOpen(true)
		p.boxes[Append].setOpen(true)
		p.refusal = Refusal{}
		p.lastError = ""
		p.refusedLast = false
		p.tried = true
		p.certificate = nil
	}
	if c == Control && s.route.isSource {
		p.movedAt = s.opened
		p.notify(func(Handler) {
			p.t.log.Info("reached node only at the address from which it has connected", "peer", p.node, "addr", s.route.addr)
		})
	}
	p.signal()
	p.updateUp()
	return true
}

// clearOut records that the stream has ended.
func (p *peer) clearOut(c Class, s *outStream) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.out[c] != s {
		return
	}
	p.endOut(c)
	p.updateUp()
}

// withTLS records whether a connection to the peer has TLS, or the reason why not. It reports whether the reason is
// new.
func (p *peer) withTLS(reason error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tls = reason == nil
	if reason == nil {
		p.noTLS = ""
		return false
	}
	changed := p.noTLS != reason.Error()
	p.noTLS = reason.Error()
	return changed
}

// failed records why an attempt to connect has failed. It reports whether the text differs
// from that of the attempt before.
func (p *peer) failed(err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	changed := p.lastError != err.Error()
	p.lastError = err.Error()
	p.portClosed = errors.Is(err, syscall.ECONNREFUSED)
	p.certificate = nil
	errors.As(err, &p.certificate)
	var refusal Refusal
	p.refusedLast = errors.As(err, &refusal)
	if p.refusedLast && p.refusal != refusal {
		p.refusal = refusal
		p.notify(func(h Handler) { h.Refused(p.node, refusal) })
	}
	if !p.tried {
		p.tried = true
		p.signal()
	}
	return changed
}

// enter makes s the peer's stream of its class, after the previous stream has delivered its last frame.
func (p *peer) enter(c Class, s *inStream) {
	p.mu.Lock()
	for p.in[c] != nil {
		old := p.in[c]
		old.live = false
		p.updateUp()
		p.mu.Unlock()
		old.conn.close()
		<-old.done
		p.mu.Lock()
	}
	p.in[c] = s
	if long := p.in[bulk]; c == calls && long != nil { // it belongs to the previous stream
		long.live = false
		long.conn.close()
	}
	p.mu.Unlock()
}

// setLive counts s as open, because the peer is about to learn that it is accepted.
func (p *peer) setLive(c Class, s *inStream) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.accepted++
	s.live, s.serial = true, p.accepted
	if p.ctx.Err() != nil {
		s.live = false
		s.conn.close()
	}
	p.updateUp()
	if c == Control && p.out[Control] == nil {
		if p.sourceLocked() != "" {
			p.links[Control].hurry()
		}
		p.links[Control].wake()
	}
}

// leave records that s has ended.
func (p *peer) leave(c Class, s *inStream) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.live = false
	p.in[c] = nil
	close(s.done)
	p.updateUp()
}

// updateUp updates up from the state of the streams and reports a change to the Handler.
func (p *peer) updateUp() {
	out, in := p.out[Control], p.in[Control]
	both := out != nil && in != nil && in.live
	if both && (out.info.DirectoryID != in.info.DirectoryID || out.info.Run != in.info.Run) {
		// One of the two streams is that of an earlier process.
		both = false
		if out.serial < in.serial {
			p.endOut(Control)
		} else {
			in.live = false
			in.conn.close()
		}
	}
	switch {
	case both && !p.up:
		p.up, p.wasUp, p.info = true, true, in.info
		info := in.info
		p.notify(func(h Handler) {
			p.t.log.Info("connected with node", "peer", p.node, "store", info.DirectoryID)
			h.PeerUp(info)
		})
	case !both && p.up:
		p.up, p.downSince, p.portClosed = false, time.Now(), false
		p.notify(func(h Handler) {
			p.t.log.Info("lost connection with node", "peer", p.node)
			h.PeerDown(p.node)
		})
		p.disconnectLocked()
	}
}

// notify queues a call to the Handler. The caller holds p.mu.
func (p *peer) notify(event func(Handler)) {
	p.events = append(p.events, event)
	if p.notifying {
		return
	}
	p.notifying = true
	p.t.callbacks.Go(func() {
		for {
			p.mu.Lock()
			if len(p.events) == 0 {
				p.events, p.notifying = nil, false
				p.mu.Unlock()
				return
			}
			next := p.events[0]
			p.events = p.events[1:]
			p.mu.Unlock()
			next(p.t.opt.Handler)
		}
	})
}

func (p *peer) isUp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.up
}

func (p *peer) isGone(patience time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.up && (p.portClosed || time.Since(p.downSince) >= patience)
}

func (p *peer) hasMoved() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.movedAt.IsZero() && time.Since(p.movedAt) < NameLifetime
}

// await blocks until the peer has accepted our stream of class c.
func (p *peer) await(ctx context.Context, c Class) (*outStream, error) {
	for {
		p.mu.Lock()
		s, changed := p.out[c], p.changed
		p.mu.Unlock()
		if s != nil {
			return s, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (p *peer) status() PeerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	var oneWay time.Duration
	if out, in := p.out[Control], p.in[Control]; out != nil && (in == nil || !in.live) {
		oneWay = time.Since(out.opened)
	}
	return PeerStatus{
		OneWay:        oneWay,
		Node:          p.node,
		Addrs:         slices.Clone(p.addrs),
		Up:            p.up,
		DownSince:     p.downSince,
		WasUp:         p.wasUp,
		TLS:           p.tls,
		Info:          p.info,
		Refusal:       p.refusal,
		LastError:     p.lastError,
		RefusedLast:   p.refusedLast,
		RefusedFrom:   p.refusedFrom,
		Certificate:   p.certificate,
		FramesSent:    p.stats.framesSent.Load(),
		FramesDropped: p.stats.dropped.Load(),
		MessagesSent:  p.stats.messagesSent.Load(),
		BytesSent:     p.stats.bytesSent.Load(),
		BytesReceived: p.stats.bytesReceived.Load(),
	}
}
