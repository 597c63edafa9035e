package raftwire

import (
	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/transport"
)

const (
	// MaxEntry bounds an entry's data. An entry is never divided, so a leader must not accept one that no frame can
	// carry: its group would stop permanently.
	MaxEntry = 48 << 20
	// FlushBytes is the size at which a frame is sent at once.
	FlushBytes = 1 << 20
	// frameSlack is ample for the heads of a frame's items and entries.
	frameSlack = 8 << 20
)

// A frame holds at most FlushBytes and then one message, which has MaxSizePerMsg or a single entry. This does not
// compile if the transport would refuse that.
const _ = uint(transport.MaxFrame - (FlushBytes + etcdraft.MaxSizePerMsg + MaxEntry + frameSlack))

// Endpoint is this node as the sender of frames.
type Endpoint struct {
	Node        ident.NodeID
	DirectoryID ident.DirectoryID
	// DurableLSN returns how far this node's raftlog is durable (correctness rule 18).
	DurableLSN func() uint64
	Sender     transport.Sender
}

// Source returns the header of a frame that begins now.
func (e *Endpoint) Source() Source {
	return Source{Node: e.Node, DirectoryID: e.DirectoryID, LSN: e.DurableLSN()}
}

// DropListener learns that the transport has dropped its append or offer to a replica.
type DropListener interface{ Dropped(to ident.ReplicaID) }

// SendMeter learns how many bytes of its entries the transport has got, whether it has dropped them or not.
type SendMeter interface{ NoteSent(bytes int64) }

// Outbox collects the items of one raft worker by node and class, so that those of many groups share a frame. Only that
// worker uses it.
type Outbox struct {
	endpoint *Endpoint
	frames   map[frameKey]*outFrame
}

type frameKey struct {
	node  ident.NodeID
	class transport.Class
}

// outFrame is a frame that is not sent yet.
type outFrame struct {
	builder Builder
	// watched lists the appends and offers in the frame.
	watched []watchedItem
	// metered is the number of bytes of the frame's entries that meter counts.
	meter   SendMeter
	metered int64
}

type watchedItem struct {
	listener DropListener
	to       ident.ReplicaID
}

// NewOutbox returns an empty outbox.
func NewOutbox(e *Endpoint) *Outbox {
	return &Outbox{endpoint: e, frames: make(map[frameKey]*outFrame)}
}

// Control returns the frame for one small item whose loss needs no reaction.
func (o *Outbox) Control(node ident.NodeID) *Builder {
	return &o.frameFor(node, transport.Control).builder
}

// Append is a leader's MsgApp.
type Append struct {
	Group   ident.RaftGroupID
	Message *pb.Message
	OnDrop  DropListener
	// Meter is told of Bytes when the frame is sent, unless Bytes is 0.
	Meter SendMeter
	Bytes int64
}

// AddAppend adds an append to the frame for a stream.
func (o *Outbox) AddAppend(node ident.NodeID, class transport.Class, a Append) {
	f := o.frameFor(node, class)
	f.builder.Message(a.Group, a.Message)
	f.watched = append(f.watched, watchedItem{a.OnDrop, ident.ReplicaID(a.Message.GetTo())})
	if a.Bytes == 0 {
		return
	}

	if f.meter != a.Meter { // these are the first entries, or the node has connected again
		f.meter = a.Meter
		f.metered = 0
	}
	f.metered += a.Bytes
}

// AddOffer adds a leader's offer of a snapshot.
func (o *Outbox) AddOffer(node ident.NodeID, from, to ident.ReplicaID, term ident.Term, m Offer, onDrop DropListener) {
	f := o.frameFor(node, transport.Control)
	f.builder.Offer(m.Snapshot.Group, from, to, term, m.Encode())
	f.watched = append(f.watched, watchedItem{onDrop, to})
}

// frameFor returns the frame to append to. It sends one that is large enough first.
func (o *Outbox) frameFor(node ident.NodeID, class transport.Class) *outFrame {
	k := frameKey{node, class}
	f := o.frames[k]
	if f != nil && f.builder.len() >= FlushBytes {
		o.send(k, f)
		f = nil
	}

	if f == nil {
		f = &outFrame{}
		f.builder.Begin(o.endpoint.Source())
		o.frames[k] = f
	}
	return f
}

// Flush sends all frames.
func (o *Outbox) Flush() {
	for k, f := range o.frames {
		o.send(k, f)
	}
	clear(o.frames)
}

func (o *Outbox) send(k frameKey, f *outFrame) {
	queued := o.endpoint.Sender.Send(k.node, k.class, f.builder.Take()...)
	if f.meter != nil {
		f.meter.NoteSent(f.metered)
	}

	if !queued {
		for _, it := range f.watched {
			it.listener.Dropped(it.to)
		}
	}
}
