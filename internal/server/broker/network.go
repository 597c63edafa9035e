package broker

import (
	"context"
	"log/slog"
	"net"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/membership"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
)

// network is the transport to the other nodes. As its transport.Handler, it passes each event on to the components that
// have registered for it, in the order of the list.
type network struct {
	transport *transport.Transport
	lateness  task.Lateness

	log       *slog.Logger
	methods   transport.Methods
	snapshots *snapshot.Server
	changed   *task.Signal

	// member writes and checks the Hellos. It needs the transport to join the cluster.
	member *late[*membership.Member]
	// unmarkedFrames takes the frames that no entry of frameHandlers recognizes.
	unmarkedFrames *late[func(from ident.NodeID, frame []byte) error]

	frameHandlers    []frameHandler
	frameWatchers    []func(from ident.NodeID, class transport.Class, bytes int)
	snapshotWatchers []func(from ident.NodeID, requestBytes, answerBytes int)
	peerWatchers     []peerWatcher
}

type frameHandler struct {
	recognizes func(frame []byte) bool
	handle     func(from transport.PeerInfo, frame []byte) error
}

// peerWatcher learns of the connections with other nodes. Each field may be nil.
type peerWatcher struct {
	up   func(transport.PeerInfo)
	down func(ident.NodeID)
	// closed is called when the transport has closed, and no answer can come any more.
	closed func()
}

// addNetwork makes the transport. The join starts it.
func addNetwork(n *node, port net.Listener, meta *metadataState, snapshots *snapshotTransfers) (*network, error) {
	nw := &network{
		log: n.log, methods: n.methods.Methods, snapshots: snapshots.server, changed: &meta.changed,
		member:         newLate[*membership.Member](n, "the Hello"),
		unmarkedFrames: newLate[func(ident.NodeID, []byte) error](n, "the handler of unmarked frames"),
	}
	addrs := map[ident.NodeID]string{}
	for _, p := range n.cfg.Cluster.Peers {
		addrs[p.ID] = p.Addr
	}

	var err error
	nw.transport, err = transport.New(transport.Options{
		Node: n.id, Listen: port, Peers: addrs, Handler: n.process.opt.Net.receive(nw),
		Dial: dialPeers(n.process.opt.Net, meta.Image),
		TLS:  n.process.certs.ForNodes(meta.cache), Logger: n.log, Lateness: &nw.lateness,
	})
	if err != nil {
		return nil, err
	}

	n.Go(func(ctx context.Context) { n.process.certs.WatchNodes(ctx, nw.transport, meta.cache) })
	n.OnStop(func(context.Context) {
		nw.transport.Close()
		for _, w := range nw.peerWatchers {
			if w.closed != nil {
				w.closed()
			}
		}
	})
	return nw, nil
}

// handleFrames registers the handler of a kind of frames.
func (nw *network) handleFrames(recognizes func([]byte) bool, handle func(transport.PeerInfo, []byte) error) {
	nw.frameHandlers = append(nw.frameHandlers, frameHandler{recognizes, handle})
}

// watchFrames registers a function that learns of each frame before its handler.
func (nw *network) watchFrames(watch func(from ident.NodeID, class transport.Class, bytes int)) {
	nw.frameWatchers = append(nw.frameWatchers, watch)
}

// watchSnapshots registers a function that learns of each answered call for the bytes of a snapshot.
func (nw *network) watchSnapshots(watch func(from ident.NodeID, requestBytes, answerBytes int)) {
	nw.snapshotWatchers = append(nw.snapshotWatchers, watch)
}

func (nw *network) watchPeers(w peerWatcher) { nw.peerWatchers = append(nw.peerWatchers, w) }

// Hello implements transport.Handler.
func (nw *network) Hello() []byte {
	b, err := nw.member.get().Hello().Encode()
	if err != nil {
		nw.log.Error("hello not encoded", "err", err)
	}
	return b
}

// AcceptHello implements transport.Handler.
func (nw *network) AcceptHello(b []byte) (transport.PeerInfo, error) {
	return nw.member.get().AcceptHello(b)
}

// Refused implements transport.Handler.
func (nw *network) Refused(node ident.NodeID, reason transport.Refusal) {
	nw.member.get().Refused(node, reason)
}

// Frame implements transport.Handler.
func (nw *network) Frame(from transport.PeerInfo, class transport.Class, frame []byte) {
	for _, watch := range nw.frameWatchers {
		watch(from.Node, class, len(frame))
	}
	if err := nw.dispatchFrame(from, frame); err != nil {
		nw.log.Warn("dropped frame", "peer", int32(from.Node), "bytes", len(frame), "err", err)
	}
}

func (nw *network) dispatchFrame(from transport.PeerInfo, frame []byte) error {
	for _, h := range nw.frameHandlers {
		if h.recognizes(frame) {
			return h.handle(from, frame)
		}
	}
	return nw.unmarkedFrames.get()(from.Node, frame)
}

// Call implements transport.Handler.
func (nw *network) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	// The methods of package snapshot are not in the table, because it uses the memory of its answers again.
	if !strings.HasPrefix(method, snapshot.MethodPrefix) {
		return nw.methods.Call(ctx, from, method, req)
	}

	answer, err := nw.snapshots.Handle(ctx, method, req)
	for _, watch := range nw.snapshotWatchers {
		watch(from.Node, len(req), len(answer))
	}
	return answer, err
}

// Sent implements transport.Recycler.
func (nw *network) Sent(method string, resp []byte) {
	if strings.HasPrefix(method, snapshot.MethodPrefix) {
		nw.snapshots.Sent(method, resp)
	}
}

// PeerUp implements transport.Handler.
func (nw *network) PeerUp(p transport.PeerInfo) {
	for _, w := range nw.peerWatchers {
		if w.up != nil {
			w.up(p)
		}
	}
	nw.changed.Notify()
}

// PeerDown implements transport.Handler.
func (nw *network) PeerDown(node ident.NodeID) {
	for _, w := range nw.peerWatchers {
		if w.down != nil {
			w.down(node)
		}
	}
	nw.changed.Notify()
}
