package raftgroup

import (
	"chronik/internal/base/ident"
	"chronik/internal/raft/transport"
)

// outbox collects one raft worker's messages by node and class, so that those of many groups share a frame.
type outbox struct {
	h      *engine
	frames map[frameKey]*outFrame
	// onDrop takes the appends and offers of a frame that the transport dropped.
	onDrop func(dropNote)
}

type frameKey struct {
	node  ident.NodeID
	class transport.Class
}

type outFrame struct {
	frameBuilder
	// sent lists the appends and offers in the frame, for onDrop.
	sent []dropNote
	// counted is the number of bytes that the frame's entries have taken of window.
	window  *window
	counted int64
}

func (f *outFrame) count(w *window, bytes int64) {
	if f.window != w { // the first entries, or the node has connected again
		f.window = w
		f.counted = 0
	}
	f.counted += bytes
}

// dropNote is an append or an offer within a frame.
type dropNote struct {
	r     *shared
	to    uint64
	offer bool
}

func newOutbox(h *engine, onDrop func(dropNote)) *outbox {
	return &outbox{h: h, frames: make(map[frameKey]*outFrame), onDrop: onDrop}
}

// frame returns the frame to append to.
func (o *outbox) frame(node ident.NodeID, class transport.Class) *outFrame {
	k := frameKey{node, class}
	f := o.frames[k]
	if f != nil && f.len() >= frameBytes {
		o.send(k, f)
		f = nil
	}
	if f == nil {
		f = &outFrame{}
		f.begin(frameSource{node: o.h.opt.Node, dirID: o.h.opt.DirectoryID, lsn: o.h.opt.Log.DurableLSN()})
		o.frames[k] = f
	}
	return f
}

func (o *outbox) flush() {
	for k, f := range o.frames {
		o.send(k, f)
	}
	clear(o.frames)
}

func (o *outbox) send(k frameKey, f *outFrame) {
	queued := o.h.opt.Sender.Send(k.node, k.class, f.take()...)
	if f.window != nil {
		o.h.memory.flow.noteSent(f.window, f.counted)
	}
	if queued {
		return
	}
	for _, d := range f.sent {
		o.onDrop(d)
	}
}

// sendWake asks a replica to wake. One that is awake ignores it.
func (r *raftCore) sendWake(o *outbox, to uint64) {
	node := r.nodeOf(to)
	if node == 0 || node == r.h.opt.Node || !r.h.reachable(node) {
		return
	}
	o.frame(node, transport.Control).status(r.spec.Group, r.spec.Replica, ident.ReplicaID(to), r.hs.Term, r.last,
		wakeAsked)
}
