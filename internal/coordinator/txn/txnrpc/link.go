// Package txnrpc carries messages about transactions between the nodes.
//
//	link.go       questions of participants about transactions that are open for long
//	enlist.go     questions of leaders whether a producer's transaction is open
//	foreign.go    the search for a transaction that a producer of another cluster has committed
//	markers.go    markers from a coordinator to the participants
//	questions.go  the frames of all questions and answers
//	unsettled.go  the transactions that have not ended, for operators
//
// Coordinators are in package txn, participants in partition and group.
package txnrpc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/replicas"
	"chronik/internal/storage/txnmarker"
)

// Options of a Link. All are needed.
type Options struct {
	peers.Self
	Partitions      *replicas.Partitions
	Coordinators    *replicas.Table[*group.Coordinator]
	TxnCoordinators *replicas.Table[*txn.Coordinator]
	Stats           *txn.Stats
	// OwnsProducerID reports whether a producer id is in the range of this cluster.
	OwnsProducerID func(id int64) bool
	// Send sends a control frame to a node. It returns false if it knows that the frame is lost.
	Send func(node ident.NodeID, frame ...[]byte) bool
}

// Link connects the coordinators and participants of this node with those of others.
type Link struct {
	opt       Options
	questions *questions
	marks     *markSender
	late      lateMarks
	foreign   *foreignSearch
}

// New returns a Link. It answers frames at once, and asks questions of its own in Run.
func New(opt Options) *Link {
	q := newQuestions(opt.Send)
	return &Link{opt: opt, questions: q, marks: newMarkSender(q), foreign: newForeignSearch(opt.OwnsProducerID)}
}

// Run repeats messages that may have been lost, until ctx ends.
func (l *Link) Run(ctx context.Context) { task.Run(ctx, l.watchLeaders, l.endForgotten) }

// Lost ends all questions to a node whose connection has ended. Node 0 means all nodes.
func (l *Link) Lost(node ident.NodeID) { l.questions.lost(node) }

// The first byte of frames about transactions. They are sent only after all nodes know them
// (metadata.Image.TxnCoordinators).
const (
	FrameQuestion = 'Q' // see questions
	FrameAnswer   = 'A'
	FrameOpen     = 'O' // see AskAbout
)

// Frame handles a frame of another node. Frames of an unknown kind, and empty ones, are errors.
func (l *Link) Frame(from ident.NodeID, frame []byte) error {
	if len(frame) == 0 {
		return errors.New("empty control frame")
	}
	switch body := frame[1:]; frame[0] {
	case FrameQuestion:
		return l.serveQuestion(from, body)
	case FrameAnswer:
		return l.questions.answered(from, body)
	case FrameOpen:
		return l.serveOpenTxns(body)
	}
	return fmt.Errorf("control frame of unknown kind %#x", frame[0])
}

// serveQuestion answers a question of another node.
func (l *Link) serveQuestion(from ident.NodeID, frame []byte) error {
	q, err := l.questions.decodeQuestion(from, frame)
	switch {
	case err != nil:
		return err
	case q.kind == questionEnlist:
		return l.serveEnlist(q.body, q.answer)
	case q.kind == questionMark:
		return l.serveMarks(q.body, q.answer)
	}
	return fmt.Errorf("%w: kind %d", errQuestion, q.kind)
}

// watchLeaders makes the coordinators repeat markers when leaders have changed.
func (l *Link) watchLeaders(ctx context.Context) {
	for {
		changed := l.opt.Leaders.Changed()
		for _, c := range l.opt.TxnCoordinators.All() {
			c.LeadersChanged()
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
			l.opt.Settle(ctx)
		}
	}
}

// A transaction that is open in a participant for forgottenAfter may be over: its coordinator has no markers left for
// it after one of the two came back from a snapshot. The participant's leader asks the coordinator at every interval.
const (
	forgottenAfter = 30 * time.Second
	forgottenEvery = 10 * time.Second
)

// endForgotten asks the coordinators about transactions that are open for long in the participants that this node
// leads.
func (l *Link) endForgotten(ctx context.Context) {
	for range task.Every(ctx, forgottenEvery) {
		l.AskAbout(ctx, forgottenAfter)
		l.foreign.forgetIfIdle()
	}
}

// AskAbout asks about all transactions that are open for longer than the given time. A question is a frame with the
// coordinator's group (8 bytes) and the orders that takeRequests describes. It has no answer: the coordinator sends the
// markers of transactions that are over.
func (l *Link) AskAbout(ctx context.Context, olderThan time.Duration) {
	open := map[int32][]markRequest{} // by shard
	add := func(g ident.RaftGroupID, m txnmarker.Marker) {
		requests := open[m.Shard]
		if n := len(requests); n > 0 && requests[n-1].group == g {
			requests[n-1].markers = append(requests[n-1].markers, m)
			return
		}
		open[m.Shard] = append(requests, markRequest{group: g, markers: []txnmarker.Marker{m}})
	}
	for _, p := range l.opt.Partitions.Led() {
		for _, o := range p.Open(olderThan) {
			add(p.RaftGroup, txnmarker.Marker{TxnRef: o.TxnRef, ProducerID: o.ProducerID, Epoch: o.Epoch})
		}
	}
	for g, c := range l.opt.Coordinators.All() {
		for _, m := range c.Open(olderThan) {
			add(g, m)
		}
	}
	for shard, requests := range open {
		if shards := l.opt.Metadata.Image().TxnCoordinators; int(shard) < len(shards) {
			l.ask(shards[shard].RaftGroup, requests)
		} else {
			l.abortLost(ctx, shard, requests)
		}
	}
}

// abortLost aborts transactions whose shard does not exist any more. This happens after a recovery that did not find
// the shard. An Image that is too old for a new shard looks the same, so it must be current.
func (l *Link) abortLost(ctx context.Context, shard int32, requests []markRequest) {
	if err := l.opt.ReadMetadata(ctx); err != nil || int(shard) < len(l.opt.Metadata.Image().TxnCoordinators) {
		return // the next interval repeats it
	}
	for _, o := range requests {
		l.opt.Log.Warn("transactions of a lost coordinator are aborted", "group", uint64(o.group), "transactions",
			len(o.markers))
		l.markHere(o.group, o.markers, func(error) {})
	}
}

// ask sends questions to a coordinator, wherever it is. If one is lost, the next interval repeats it.
func (l *Link) ask(coordinator ident.RaftGroupID, requests []markRequest) {
	leader := l.opt.Leaders.Get(coordinator).Node
	for q := (&markQueue{waiting: requests}); len(q.waiting) > 0; {
		_, body := takeRequests(q)
		frame := append(binary.BigEndian.AppendUint64(nil, uint64(coordinator)), body...)
		if leader != l.opt.Node {
			l.opt.Send(leader, []byte{FrameOpen}, frame)
		} else if err := l.serveOpenTxns(frame); err != nil {
			l.opt.Log.Error("request about open transactions", "err", err)
		}
	}
}

// serveOpenTxns gives questions to the coordinator on this node.
func (l *Link) serveOpenTxns(frame []byte) error {
	r := codec.NewReader(frame, errQuestion)
	group := ident.RaftGroupID(r.U64("coordinator"))
	if r.Failed() {
		return r.Err()
	}
	requests, err := decodeRequests(frame[r.Offset():])
	if err != nil {
		return err
	}
	if c := l.opt.TxnCoordinators.Get(group); c != nil {
		asked := make([]txn.Asked, len(requests))
		for i, o := range requests {
			asked[i] = txn.Asked{RaftGroup: o.group, Markers: o.markers}
		}
		c.Ask(l.opt.Life, asked)
	}
	return nil
}
