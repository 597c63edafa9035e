package flow

import (
	"math"
	"sync"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

const (
	// maxWindow bounds the entries on their way to one node. It is half of what the transport queues.
	maxWindow = 32 << 20
	// A node grants credit for the bytes that it has stored in the last rateTicks, and at least for minCredit. Its
	// votes and its own entries go through the same log, and would otherwise wait for a minute on a slow disk.
	rateTicks = 10
	minCredit = 8 << 20
)

// windows is a node's flow control in both directions. The package comment describes the protocol.
type windows struct {
	limits   Memory
	received *atomic.Int64 // the Controller's
	endpoint *raftwire.Endpoint

	// scarce: a peer was granted less than half of the credit that an empty node grants.
	scarce atomic.Bool
	// stored counts the received bytes that became durable since the last tick.
	stored atomic.Int64

	mu     sync.RWMutex
	byNode map[ident.NodeID]*window // of the connected nodes
	// storedByTick has the values of stored at the last ticks.
	storedByTick [rateTicks]int64
	// senders is the number of windows whose peers are sending.
	senders int64
}

// window is the flow control with one peer. windows.mu guards all but the quota and express.
type window struct {
	all  *windows
	node ident.NodeID
	// quota counts all bytes for the peer since it has connected. They are never given back: its limit moves on.
	quota quota

	// sent counts the bytes that the transport has got, and arrived is the latest mark that the peer has answered.
	sent, arrived int64
	// requestAt is the value of sent at which the next request is due, and size the latest credit.
	requestAt, size int64

	// peerMark is the peer's latest mark, or 0. granted is the credit that it got.
	peerMark, granted int64
	// askedFor is the number of ticks for which the peer's latest request is recent. A peer that asks again within them
	// is sending: it has used a quarter of its credit, or waits for more.
	askedFor int
	sending  bool

	// express is what is left of expressBudget. busyFor is in ticks, and sentAtTick is sent at the last one.
	express             atomic.Int64
	busyFor, sentAtTick int64
}

func (ws *windows) connect(node ident.NodeID) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byNode[node] == nil {
		w := &window{all: ws, node: node}
		ws.byNode[node] = w
		ws.moveLocked(w, 0, maxWindow)
	}
}

func (ws *windows) disconnect(node ident.NodeID) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w := ws.byNode[node]; w != nil {
		delete(ws.byNode, node)
		ws.setSendingLocked(w, false)
		w.quota.setLimit(math.MaxInt64)
	}
}

// find returns nil for a node that is not connected.
func (ws *windows) find(node ident.NodeID) *window {
	ws.mu.RLock()
	defer ws.mu.RUnlock()
	return ws.byNode[node]
}

// moveLocked lets a window begin at a mark.
func (ws *windows) moveLocked(w *window, mark, credit int64) {
	w.arrived = mark
	w.size = min(credit, maxWindow, ws.limits.Sent/int64(len(ws.byNode)))
	w.requestAt = min(w.requestAt, mark+w.size/4)
	w.quota.setLimit(mark + w.size)
}

// NoteSent implements raftwire.SendMeter. A request follows each quarter of the window, so that the grant arrives
// before the window is used up.
func (w *window) NoteSent(n int64) {
	ws := w.all
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w.sent += n
	if w.sent >= w.requestAt && ws.byNode[w.node] == w {
		ws.requestLocked(w)
	}
}

// isCongested reports whether many entries may be on their way to a node.
func (ws *windows) isCongested(node ident.NodeID) bool {
	ws.mu.RLock()
	defer ws.mu.RUnlock()
	w := ws.byNode[node]
	return w != nil && w.isCongested()
}

func (w *window) isCongested() bool { return w.sent-w.arrived > w.size/2 }

func (ws *windows) requestLocked(w *window) {
	w.requestAt = w.sent + w.size/4
	ws.sendStatus(w.node, transport.Append, raftwire.CreditRequest, w.sent, 0)
}

func (ws *windows) sendStatus(to ident.NodeID, class transport.Class, code raftwire.Code, mark, credit int64) {
	var b raftwire.Builder
	b.Begin(ws.endpoint.Source())
	b.Status(0, 0, 0, ident.Term(mark), ident.Index(credit), code)
	ws.endpoint.Sender.Send(to, class, b.Take()...) // if it is lost, the request is repeated
}

func (ws *windows) onRequest(from ident.NodeID, mark int64) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w := ws.byNode[from]; w != nil {
		ws.setSendingLocked(w, w.askedFor > 0)
		w.peerMark, w.askedFor = mark, rateTicks
		ws.grantLocked(w)
	}
}

func (ws *windows) setSendingLocked(w *window, sending bool) {
	switch {
	case sending && !w.sending:
		ws.senders++
	case !sending && w.sending:
		ws.senders--
	}
	w.sending = sending
}

func (ws *windows) onGrant(from ident.NodeID, mark, credit int64) {
	ws.mu.Lock()
	defer ws.mu.Unlock()

	// A mark that does not fit is of an earlier connection.
	w := ws.byNode[from]
	if w == nil || mark > w.sent || mark < w.arrived {
		return
	}

	ws.moveLocked(w, mark, credit)
}

// creditLocked returns the credit for a peer, now and on an empty node. The peers that are sending divide it among
// themselves. Any other gets only its share among all peers, because it may keep its grant for long.
func (ws *windows) creditLocked(w *window) (now, most int64) {
	rate := int64(0)
	for _, n := range ws.storedByTick {
		rate += n
	}

	// Only half of the budget is granted, because peers may still use earlier grants.
	all := min(ws.limits.Received/2, max(rate, minCredit))
	peers := int64(len(ws.byNode))
	if w.sending {
		peers = ws.senders
	}
	return max(all-ws.received.Load(), 0) / peers, all / peers
}

func (ws *windows) grantLocked(w *window) {
	credit, most := ws.creditLocked(w)
	w.granted = credit
	if credit < most/2 {
		ws.scarce.Store(true)
	}
	ws.sendStatus(w.node, transport.Control, raftwire.CreditGrant, w.peerMark, credit)
}

// raiseGrants tells the peers that have got little credit when there is much more.
func (ws *windows) raiseGrants() {
	if !ws.scarce.Load() {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()

	scarce := false
	for _, w := range ws.byNode {
		if w.peerMark == 0 {
			continue
		}
		credit, most := ws.creditLocked(w)
		if credit > w.granted+most/4 {
			ws.grantLocked(w)
		}
		scarce = scarce || w.granted < most/2
	}
	ws.scarce.Store(scarce)
}

func (ws *windows) tick() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	copy(ws.storedByTick[1:], ws.storedByTick[:])
	ws.storedByTick[0] = ws.stored.Swap(0)

	for _, w := range ws.byNode {
		w.quota.tick()
		w.renewExpress()
		w.askedFor = max(w.askedFor-1, 0)
		if w.askedFor == 0 {
			ws.setSendingLocked(w, false)
		}
		if _, waiting := w.quota.state(); waiting > 0 { // the request or its grant may be lost
			ws.requestLocked(w)
		}
	}
}

// state returns the bytes that are not known to have arrived, and the number of followers that wait for credit.
func (ws *windows) state() (bytes int64, waiting int) {
	ws.mu.RLock()
	defer ws.mu.RUnlock()
	for _, w := range ws.byNode {
		used, n := w.quota.state()
		bytes += used - w.arrived
		waiting += n
	}
	return bytes, waiting
}
