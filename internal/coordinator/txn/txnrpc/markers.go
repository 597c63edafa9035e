package txnrpc

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/txnmarker"
)

// Limits of the messages with markers to one node.
const (
	markBytes      = 64 << 10 // a message with this many bytes gets no more orders
	markUnanswered = 4        // further orders wait and are sent together
)

// markWait is how long a node waits for its participants before it answers which of them have applied their markers.
const markWait = 200 * time.Millisecond

var (
	errNoLeader   = errors.New("the participant's leader is unknown")
	errNotHere    = errors.New("the participant is not on this node")
	errNotApplied = errors.New("the participant has not applied the markers yet")
)

// markRequest asks for the markers of one participant. done is called with nil once they are applied.
type markRequest struct {
	group   ident.RaftGroupID
	markers []txnmarker.Marker
	done    func(error)
}

// markSender carries markers to other nodes. Orders that wait for the same node share a message.
type markSender struct {
	ask func(node ident.NodeID, kind byte, body []byte, done func(answer []byte, err error))

	mu    sync.Mutex
	nodes map[ident.NodeID]*markQueue
}

// markQueue has the orders that wait for a node, and the number of messages that it has not answered.
type markQueue struct {
	waiting    []markRequest
	unanswered int
}

func newMarkSender(q *questions) *markSender {
	return &markSender{ask: q.ask, nodes: map[ident.NodeID]*markQueue{}}
}

func (m *markSender) send(node ident.NodeID, o markRequest) {
	m.mu.Lock()
	q := m.nodes[node]
	if q == nil {
		q = &markQueue{}
		m.nodes[node] = q
	}
	q.waiting = append(q.waiting, o)
	m.mu.Unlock()
	m.sendWaiting(node, q)
}

// sendWaiting sends a message with the orders that wait, if the node has answered enough of the earlier ones.
func (m *markSender) sendWaiting(node ident.NodeID, q *markQueue) {
	m.mu.Lock()
	if len(q.waiting) == 0 || q.unanswered == markUnanswered {
		m.mu.Unlock()
		return
	}
	requests, body := takeRequests(q)
	q.unanswered++
	m.mu.Unlock()
	m.ask(node, questionMark, body, func(answer []byte, err error) {
		m.mu.Lock()
		q.unanswered--
		m.mu.Unlock()
		finishRequests(requests, answer, err)
		m.sendWaiting(node, q)
	})
}

// takeRequests removes the first orders of a queue and encodes them:
//
//	for each order   the participant's group (8 bytes), txnmarker.AppendMarkers
func takeRequests(q *markQueue) ([]markRequest, []byte) {
	var body []byte
	n := 0
	for n < len(q.waiting) && len(body) < markBytes {
		o := q.waiting[n]
		body = txnmarker.AppendMarkers(binary.BigEndian.AppendUint64(body, uint64(o.group)), o.markers)
		n++
	}
	requests := q.waiting[:n:n]
	q.waiting = q.waiting[n:]
	return requests, body
}

// finishRequests hands out an answer, which has a byte for each order: 1 if its markers are applied.
func finishRequests(requests []markRequest, answer []byte, err error) {
	for i, o := range requests {
		switch {
		case err != nil:
			o.done(err)
		case i < len(answer) && answer[i] == 1:
			o.done(nil)
		default:
			o.done(errNotApplied)
		}
	}
}

func decodeRequests(body []byte) ([]markRequest, error) {
	r := codec.NewReader(body, errQuestion)
	var requests []markRequest
	for r.Len() > 0 {
		requests = append(requests,
			markRequest{group: ident.RaftGroupID(r.U64("group")), markers: txnmarker.ReadMarkers(&r)})
	}
	return requests, r.End()
}

// markAnswer collects the results of one message.
type markAnswer struct {
	mu      sync.Mutex
	applied []byte
	open    int
	send    func([]byte) // nil: sent
}

// newMarkAnswer returns the answer to a number of orders. It is sent when all are finished, at the latest after
// markWait.
func newMarkAnswer(requests int, send func([]byte)) *markAnswer {
	a := &markAnswer{applied: make([]byte, requests), open: requests, send: send}
	time.AfterFunc(markWait, a.answer)
	return a
}

func (a *markAnswer) finished(request int, err error) {
	a.mu.Lock()
	if err == nil && a.send != nil {
		a.applied[request] = 1
	}
	a.open--
	last := a.open == 0
	a.mu.Unlock()
	if last {
		a.answer()
	}
}

func (a *markAnswer) answer() {
	a.mu.Lock()
	send := a.send
	a.send = nil
	a.mu.Unlock()
	if send != nil {
		send(a.applied)
	}
}

// serveMarks applies markers that another node has sent.
func (l *Link) serveMarks(body []byte, answer func([]byte)) error {
	requests, err := decodeRequests(body)
	if err != nil || len(requests) == 0 {
		return err
	}
	a := newMarkAnswer(len(requests), answer)
	for i, o := range requests {
		o.done = func(err error) { a.finished(i, err) }
		l.late.mark(o, l.markHere)
	}
	return nil
}

// lateMost bounds the participants in lateMarks, and lateEach the orders of one.
const lateMost, lateEach = 1 << 12, 64

// lateMarks remembers the orders that were applied after their answer had left. The repeat of such an order needs no
// entry. On a slow cluster that entry would be late again, and the transactions would never end.
type lateMarks struct {
	mu      sync.Mutex
	applied map[ident.RaftGroupID][][sha256.Size]byte
}

func (o *markRequest) sum() [sha256.Size]byte {
	return sha256.Sum256(txnmarker.AppendMarkers(nil, o.markers))
}

// mark calls apply, unless the same order was applied late.
func (l *lateMarks) mark(o markRequest, apply func(ident.RaftGroupID, []txnmarker.Marker, func(error))) {
	l.mu.Lock()
	sums := l.applied[o.group]
	l.mu.Unlock()
	if len(sums) > 0 && slices.Contains(sums, o.sum()) {
		o.done(nil)
		return
	}
	began := time.Now()
	apply(o.group, o.markers, func(err error) {
		if err == nil && time.Since(began) >= markWait/2 {
			l.add(&o)
		}
		o.done(err)
	})
}

func (l *lateMarks) add(o *markRequest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.applied == nil || len(l.applied) >= lateMost {
		l.applied = map[ident.RaftGroupID][][sha256.Size]byte{}
	}
	if sums, sum := l.applied[o.group], o.sum(); !slices.Contains(sums, sum) {
		l.applied[o.group] = append(sums[max(0, len(sums)-lateEach+1):], sum)
	}
}

// markHere applies markers to a participant whose leader is on this node.
func (l *Link) markHere(g ident.RaftGroupID, ms []txnmarker.Marker, done func(error)) {
	if p := l.opt.Partitions.Get(g); p != nil {
		p.Mark(ms, done)
	} else if c := l.opt.Coordinators.Get(g); c != nil {
		c.Mark(ms, done)
	} else {
		done(errNotHere)
	}
}

// Mark is the txn.Options.Mark of this node's coordinators. Only an Image that is newer than the participant can show
// that it was deleted (rule T15).
func (l *Link) Mark(g ident.RaftGroupID, ms []txnmarker.Marker, done func(error)) {
	if l.opt.Metadata.Image().Deleted(g) {
		done(txn.ErrGone)
		return
	}
	switch leader := l.opt.Leaders.Get(g).Node; leader {
	case 0:
		done(errNoLeader)
	case l.opt.Node:
		l.markHere(g, ms, done)
	default:
		l.marks.send(leader, markRequest{g, ms, done})
	}
}
