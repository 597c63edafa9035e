package raftgroup

import (
	"math"
	"sync"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/transport"
)

// Flow control is between nodes, for all their groups together:
//
//	leaders' node                                       followers' node
//	entries, entries, CreditRequest(mark)   ── append ─▶
//	                                    ◀─ control ──   CreditGrant(mark, room)
//
// A mark is the number of bytes of entries that the sender has sent so far. It travels behind them, so all before it
// have arrived or are lost. The sender may go on up to mark + room. The receiver repeats its answer when it has much
// more room, and a sender that waits repeats its question at each tick.
//
// Each answer replaces the one before, and no group has to return anything. So no room is lost with a frame, a replica
// or a leadership. A node of an older release does not answer. It gets one window at each tick.

const (
	// maxWindow bounds the entries on their way to one node. It is half of what the transport queues.
	maxWindow = 32 << 20
	// A node grants room for the bytes that it has stored in the last paceTicks, and at least for leastPace. Its votes
	// and its own entries go through the same log, and would otherwise wait for a minute on a slow disk.
	paceTicks = 10
	leastPace = 8 << 20
)

// flow is a node's flow control in both directions.
type flow struct {
	h *engine
	// scarce: a peer was granted less than half of the room that an empty node grants.
	scarce atomic.Bool
	// stored counts the received bytes that became durable since the last tick.
	stored atomic.Int64

	mu      sync.RWMutex
	windows map[ident.NodeID]*window // of the connected nodes
	recent  [paceTicks]int64
}

// window is the flow control with one peer. flow.mu guards all but the quota.
type window struct {
	// quota counts all bytes for the peer since it has connected. They are never given back: its limit moves on.
	quota
	flow *flow
	node ident.NodeID
	// sent counts the bytes that the transport has got, and arrived is the latest mark that the peer has answered.
	sent, arrived int64
	// askAt is the value of sent at which the next question is due, and size the latest room.
	askAt, size int64
	// answers: the peer takes part in flow control.
	answers bool

	// theirMark is the peer's latest mark, or 0. granted is the room that it got.
	theirMark, granted int64
}

func (f *flow) connect(node ident.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.windows[node] == nil {
		w := &window{flow: f, node: node}
		f.windows[node] = w
		f.moveLocked(w, 0, maxWindow)
	}
}

// disconnect lets all go on that wait for a node. The transport drops what they send.
func (f *flow) disconnect(node ident.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w := f.windows[node]; w != nil {
		delete(f.windows, node)
		w.setLimit(math.MaxInt64)
	}
}

// window returns nil for a node that is not connected.
func (f *flow) window(node ident.NodeID) *window {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.windows[node]
}

// moveLocked lets a window begin at a mark.
func (f *flow) moveLocked(w *window, mark, room int64) {
	w.arrived = mark
	w.size = min(room, maxWindow, f.h.opt.Memory.Sent/int64(len(f.windows)))
	w.askAt = min(w.askAt, mark+w.size/4)
	w.setLimit(mark + w.size)
}

// NoteSent counts bytes of a window that were given to the transport.
func (w *window) NoteSent(n int64) {
	f := w.flow
	f.mu.Lock()
	defer f.mu.Unlock()
	w.sent += n
	if w.sent >= w.askAt && f.windows[w.node] == w {
		f.askLocked(w)
	}
}

// congested reports whether many entries may be on their way to a node.
func (f *flow) congested(node ident.NodeID) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	w := f.windows[node]
	return w != nil && w.sent-w.arrived > w.size/2
}

func (f *flow) askLocked(w *window) {
	w.askAt = w.sent + w.size/4
	f.send(w.node, transport.Append, raftwire.CreditRequest, w.sent, 0)
}

func (f *flow) send(to ident.NodeID, class transport.Class, st raftwire.Code, mark, room int64) {
	o := &f.h.opt
	var b raftwire.Builder
	b.Begin(raftwire.Source{Node: o.Node, DirectoryID: o.DirectoryID, LSN: o.Log.DurableLSN()})
	b.Status(0, 0, 0, ident.Term(mark), ident.Index(room), st)
	o.Sender.Send(to, class, b.Take()...) // if it is lost, the question is repeated
}

// onStatus handles a peer's question or answer.
func (f *flow) onStatus(from ident.NodeID, it *raftwire.Item) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w := f.windows[from]
	mark := int64(it.Term)
	switch {
	case w == nil:
	case it.Code == raftwire.CreditRequest:
		w.theirMark = mark
		f.grantLocked(w)
	case mark <= w.sent && (mark >= w.arrived || !w.answers): // else it is of an earlier connection
		w.answers = true
		f.moveLocked(w, max(mark, 0), int64(min(it.Index, maxWindow)))
	}
}

// roomLocked returns the room for each peer, now and on an empty node. Only half of the share is granted, because peers
// may still use earlier grants.
func (f *flow) roomLocked() (now, most int64) {
	pace := int64(0)
	for _, n := range f.recent {
		pace += n
	}
	all := min(f.h.opt.Memory.Received/2, max(pace, leastPace))
	peers := int64(max(len(f.windows), 1))
	return max(all-f.h.memory.received.Load(), 0) / peers, all / peers
}

func (f *flow) grantLocked(w *window) {
	room, most := f.roomLocked()
	w.granted = room
	if room < most/2 {
		f.scarce.Store(true)
	}
	f.send(w.node, transport.Control, raftwire.CreditGrant, w.theirMark, room)
}

// offer tells the peers that have got little room when there is much more.
func (f *flow) offer() {
	if !f.scarce.Load() {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	room, most := f.roomLocked()
	scarce := false
	for _, w := range f.windows {
		if w.theirMark == 0 {
			continue
		}
		if room > w.granted+most/4 {
			f.grantLocked(w)
		}
		scarce = scarce || w.granted < most/2
	}
	f.scarce.Store(scarce)
}

func (f *flow) tick() {
	f.mu.Lock()
	defer f.mu.Unlock()
	copy(f.recent[1:], f.recent[:])
	f.recent[0] = f.stored.Swap(0)
	for _, w := range f.windows {
		w.tick()
		if !w.answers {
			f.moveLocked(w, w.sent, maxWindow)
		}
		if _, waiting := w.state(); waiting > 0 {
			f.askLocked(w)
		}
	}
}

// state returns the bytes that are not known to have arrived, and the number of followers that wait for room.
func (f *flow) state() (bytes int64, waiting int) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	for _, w := range f.windows {
		used, n := w.state()
		bytes += used - w.arrived
		waiting += n
	}
	return bytes, waiting
}
