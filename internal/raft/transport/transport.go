package transport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

// Class selects the connection of a frame. Frames of one class to one peer keep their order. Classes never wait for
// each other.
type Class uint8

// The classes of streams. calls and bulk carry calls and answers, bulk the long ones.
const (
	// Control is for short frames that must never wait: heartbeats, votes, gossip.
	Control Class = iota
	// Append is for log entries.
	Append
	calls
	bulk
	classes
)

// String returns the class's name.
func (c Class) String() string {
	switch c {
	case Control:
		return "control"
	case Append:
		return "append"
	case calls:
		return "calls"
	case bulk:
		return "bulk"
	default:
		return fmt.Sprintf("class %d", uint8(c))
	}
}

var (
	// ErrUnreachable means that a call did not reach the peer, or the connection ended before the answer came. It is
	// unknown whether the call ran.
	ErrUnreachable = errors.New("node unreachable")
	// ErrNotSent is the ErrUnreachable of a call that certainly did not run.
	ErrNotSent = fmt.Errorf("%w: not sent", ErrUnreachable)
	// ErrTooLarge means that a request or response is larger than MaxFrame.
	ErrTooLarge = errors.New("message too large")
	// ErrRemote matches every error that a peer's Handler.Call returned.
	ErrRemote = errors.New("remote error")
	// ErrClosed means that the transport is closed.
	ErrClosed = errors.New("transport closed")
)

// RemoteError is an error that the peer's Handler.Call returned, as text. It matches ErrRemote.
type RemoteError struct {
	Node   ident.NodeID
	Method string
	Text   string
}

// Error implements error.
func (e *RemoteError) Error() string {
	return fmt.Sprintf("node %d: %s: %s", e.Node, e.Method, e.Text)
}

// Unwrap returns ErrRemote.
func (e *RemoteError) Unwrap() error { return ErrRemote }

// Refusal is the reason why a node does not accept a peer's Hello. It is sent to the peer. An error of
// Handler.AcceptHello can be a Refusal or wrap one, to have its code sent too.
type Refusal struct {
	// Code is for programs. The Handlers define its values; 0 means that there is none.
	Code uint8
	// Text is for people.
	Text string
}

// Error implements error.
func (r Refusal) Error() string { return r.Text }

// WantsGRPC reports whether the refusal is that of a node of release 0.4 or 0.5. It has no code, and no Hello comes.
func (r Refusal) WantsGRPC() bool { return r.Text == "a plain stream carries entries only" }

// PeerInfo identifies a peer. AcceptHello reads it from the peer's Hello.
type PeerInfo struct {
	Node        ident.NodeID
	DirectoryID ident.DirectoryID
	// Run is another one after each start of the peer.
	Run uint64
	// Addr is the address at which the peer can be dialed, "" if its Hello has none.
	Addr string
}

// Handler receives the transport's events. Calls for different peers run at the same time. A Handler must not call
// Close.
type Handler interface {
	// Hello returns this node's introduction, at most MaxHello bytes. The transport does not read it.
	Hello() []byte
	// AcceptHello checks a peer's introduction. It is called for every stream of either direction, so several times
	// for one peer, and must give the same answer each time. An error refuses the stream. The error's text, and its
	// code if it is a Refusal, are sent to the peer.
	AcceptHello(hello []byte) (PeerInfo, error)
	// Refused is called when node refuses this node's Hello: once for each distinct
	// reason until node accepts one.
	Refused(node ident.NodeID, reason Refusal)
	// Frame takes one frame and owns it. Frames of one peer and class come in the order in which they were sent. Some
	// may be missing, and some may come before PeerUp or after PeerDown. While Frame blocks, frames of the same peer
	// and class wait.
	Frame(from PeerInfo, class Class, frame []byte)
	// Call answers a peer's call, on a goroutine of its own, and owns req. ctx ends with the caller's context or with
	// the connection.
	Call(ctx context.Context, from PeerInfo, method string, req []byte) ([]byte, error)
	// PeerUp is called when the Control streams of both directions are open, PeerDown when one of them has ended. For
	// one peer they alternate strictly, beginning with PeerUp. They do not overlap each other or Refused.
	PeerUp(p PeerInfo)
	PeerDown(node ident.NodeID)
}

// Recycler is an optional interface of a Handler that uses the memory of responses again. Sent is called once a
// Call's response has been written or given up. It may not be called for short responses. The in-memory network of
// transporttest never calls it.
type Recycler interface {
	Sent(method string, resp []byte)
}

// Caller makes calls. A Sender is one, and wrappers can add limits.
type Caller interface {
	// Call calls node's Handler.Call. req must not be modified any more. Errors: ErrUnreachable (ErrNotSent if the call
	// certainly did not run), ErrTooLarge, ErrRemote, and those of ctx.
	Call(ctx context.Context, node ident.NodeID, method string, req []byte) ([]byte, error)
}

// Sender is the sending half of a Transport.
type Sender interface {
	Caller
	// Send queues one frame, the concatenation of bufs, which must not be modified any more. It never blocks. It
	// returns false if the frame was dropped: the node is unknown or not connected, its queue is full, or the frame
	// is larger than MaxFrame.
	Send(node ident.NodeID, class Class, bufs ...[]byte) bool
	// Connected reports whether node is connected: between PeerUp and PeerDown.
	Connected(node ident.NodeID) bool
}

// Options configure a Transport.
type Options struct {
	Node ident.NodeID
	// Listen accepts connections of peers. The transport closes it.
	Listen net.Listener
	// Peers has the addresses that are known at the start. This node itself is ignored.
	Peers   map[ident.NodeID]string
	Handler Handler
	// Dial opens connections to peers. nil means DialTCP.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Logger *slog.Logger
	// TLS protects the connections. nil: it is off.
	TLS *TLS
	// Lateness, if set, makes a node that is late itself wait longer for a silent peer.
	Lateness *task.Lateness
	// MaxQueueBytes bounds the Append frames queued for one peer; Control
	// frames have an eighth of it. 0 means 64 MiB.
	MaxQueueBytes int
}

// Transport connects this node with its peers.
type Transport struct {
	opt Options
	log *slog.Logger
	// ctx ends with Close.
	ctx    context.Context
	cancel context.CancelFunc
	// foreignLines limits the log lines about connections that do not come from nodes. errProxyHeader has its own.
	foreignLines, proxyLines rate.Sometimes

	secured   registry       // the connections with TLS
	waiting   room           // accepted connections without an accepted Hello
	links     sync.WaitGroup // outgoing links and the listener
	callbacks sync.WaitGroup // goroutines that call the Handler's PeerUp, PeerDown and Refused

	mu      sync.RWMutex
	peers   map[ident.NodeID]*peer
	started bool
	closed  bool
	done    chan struct{} // closed when Close is done
}

var _ Sender = (*Transport)(nil)

// New returns a transport that does nothing before Start. So a Handler can keep the Transport and use it in its
// methods.
func New(opt Options) (*Transport, error) {
	if opt.Node <= 0 || opt.Listen == nil || opt.Handler == nil {
		return nil, errors.New("transport: node id, listener and handler are needed")
	}
	opt.MaxQueueBytes = cmp.Or(opt.MaxQueueBytes, 64<<20)
	opt.Logger = cmp.Or(opt.Logger, slog.Default())
	if opt.Dial == nil {
		opt.Dial = DialTCP
	}
	t := &Transport{
		opt:          opt,
		log:          opt.Logger,
		foreignLines: rate.Sometimes{Interval: time.Second},
		proxyLines:   rate.Sometimes{Interval: time.Second},
		peers:        make(map[ident.NodeID]*peer),
		done:         make(chan struct{}),
	}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t, nil
}

// Start begins to listen and to dial.
func (t *Transport) Start() {
	t.mu.Lock()
	if t.started || t.closed {
		t.mu.Unlock()
		return
	}
	t.started = true
	t.links.Go(t.accept)
	t.mu.Unlock()
	for node, addr := range t.opt.Peers {
		t.SetPeer(node, addr)
	}
}

// SetPeer sets the address of node and keeps a connection to it from now on. An empty address removes the node and
// closes its connections.
func (t *Transport) SetPeer(node ident.NodeID, addr string) {
	if addr == "" {
		t.mu.Lock()
		p := t.peers[node]
		delete(t.peers, node)
		t.mu.Unlock()
		if p != nil {
			p.stop()
		}
		return
	}
	if p := t.ensure(node, addr); p != nil {
		p.setAddr(addr)
	}
}

// ensure returns node's peer. A new peer gets addr, which may be empty, before its links start. ensure returns nil
// for this node itself and after Close.
func (t *Transport) ensure(node ident.NodeID, addr string) *peer {
	if node == t.opt.Node || node <= 0 {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil
	}
	p := t.peers[node]
	if p == nil {
		p = newPeer(t, node)
		p.learnAddr(addr)
		t.peers[node] = p
		p.run()
	}
	return p
}

func (t *Transport) peer(node ident.NodeID) *peer {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.peers[node]
}

// Send implements Sender. Frames are accepted as soon as the peer has accepted this node's Control stream, which is
// before PeerUp.
func (t *Transport) Send(node ident.NodeID, class Class, bufs ...[]byte) bool {
	p := t.peer(node)
	if p == nil || class >= calls {
		return false
	}
	if !p.boxes[class].push(bufs) {
		p.stats.dropped.Add(1)
		return false
	}
	return true
}

// Connected implements Sender.
func (t *Transport) Connected(node ident.NodeID) bool {
	p := t.peer(node)
	return p != nil && p.isUp()
}

// Gone tells a node that has stopped from one that stalls. A node is gone if nothing listens at its address, or if it
// has not been connected for patience.
func (t *Transport) Gone(node ident.NodeID, patience time.Duration) bool {
	p := t.peer(node)
	return p == nil || p.isGone(patience)
}

// NameLifetime is how long a DNS cache is expected to answer with a former address. It is the default of Kubernetes.
const NameLifetime = 30 * time.Second

// Moved reports whether a node was found at another address than the known one, less than NameLifetime ago. Its
// clients probably do not reach it yet.
func (t *Transport) Moved(node ident.NodeID) bool {
	p := t.peer(node)
	return p != nil && p.hasMoved()
}

// Rehello ends all streams, so that every peer receives this node's current Hello. Handlers see PeerDown and PeerUp.
func (t *Transport) Rehello() {
	for _, p := range t.all() {
		p.disconnect()
	}
}

// PeerStatus is the state of the connection to one peer.
type PeerStatus struct {
	Node ident.NodeID
	// Addrs are the addresses dialed in turn, the configured one first.
	Addrs []string
	// Up is set between PeerUp and PeerDown.
	Up bool
	// DownSince is the time of the last PeerDown. Unless WasUp is set, it is when the peer became known.
	DownSince time.Time
	WasUp     bool
	// TLS reports whether the Control stream to the peer is encrypted, or was when it was open last.
	TLS bool
	// OneWay is how long that stream has been open while the one from the peer is not, or 0.
	OneWay time.Duration
	// Info is from the peer's last accepted Hello.
	Info PeerInfo
	// Refusal is the peer's last refusal of this node, LastError the error of the last attempt to connect. Both are
	// empty when connected.
	Refusal   Refusal
	LastError string
	// RefusedLast reports whether the last attempt to connect ended with Refusal.
	RefusedLast bool
	// RefusedFrom is the host whose Hello with the peer's id the Handler has last refused with a code.
	RefusedFrom string
	// Certificate is the cause if the last attempt to connect failed because of a certificate; otherwise nil.
	Certificate *CertificateError
	// The counters count since the start.
	FramesSent, FramesDropped              uint64
	MessagesSent, BytesSent, BytesReceived uint64
}

// Peers returns the state of every peer, by node id.
func (t *Transport) Peers() []PeerStatus {
	ps := t.all()
	out := make([]PeerStatus, 0, len(ps))
	for _, p := range ps {
		out = append(out, p.status())
	}
	slices.SortFunc(out, func(a, b PeerStatus) int { return cmp.Compare(a.Node, b.Node) })
	return out
}

func (t *Transport) all() []*peer {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.AppendSeq(make([]*peer, 0, len(t.peers)), maps.Values(t.peers))
}

// Close ends every connection, calls PeerDown for each connected peer, and returns when no method of the Handler runs
// any more.
func (t *Transport) Close() {
	t.mu.Lock()
	if t.closed {
		t.mu.Unlock()
		<-t.done
		return
	}
	t.closed = true
	t.mu.Unlock()
	t.cancel()
	_ = t.opt.Listen.Close() // the end of accept
	for _, p := range t.all() {
		p.stop()
	}
	t.links.Wait()
	t.callbacks.Wait()
	close(t.done)
}
