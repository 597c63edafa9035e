package txnrpc

import (
	"encoding/binary"
	"errors"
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

const (
	// markWait is how long a node waits for its participants before it answers which of them have applied their markers.
	// So one that stands still does not hold up the others.
	markWait = 200 * time.Millisecond
	// markWaitMost bounds that time while participants are slow. markSlowLasts is how long a slow one counts.
	markWaitMost  = markersWait * 9 / 10
	markSlowLasts = 30 * time.Second
)

// markPatience makes the wait longer while participants are slow. A repeated order takes as long as the first one, so
// with a fixed wait no transaction would ever end.
type markPatience struct {
	mu     sync.Mutex
	longer time.Duration
	until  time.Time
}

func (p *markPatience) wait() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().After(p.until) {
		p.longer = 0
	}
	return max(markWait, p.longer)
}

// applied takes the time that a participant has needed for its markers.
func (p *markPatience) applied(took time.Duration) {
	if took < markWait {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.longer, p.until = max(p.longer, min(2*took, markWaitMost)), time.Now().Add(markSlowLasts)
}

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
	patience *markPatience
	began    time.Time

	mu      sync.Mutex
	applied []byte
	open    int
	send    func([]byte) // nil: sent
}

// newMarkAnswer returns the answer to a number of orders. It is sent when all are finished, at the latest after
// the wait of p.
func newMarkAnswer(p *markPatience, requests int, send func([]byte)) *markAnswer {
	a := &markAnswer{patience: p, began: time.Now(), applied: make([]byte, requests), open: requests, send: send}
	time.AfterFunc(p.wait(), a.answer)
	return a
}

func (a *markAnswer) finished(request int, err error) {
	if err == nil {
		a.patience.applied(time.Since(a.began))
	}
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
	a := newMarkAnswer(&l.patience, len(requests), answer)
	for i, o := range requests {
		l.markHere(o.group, o.markers, func(err error) { a.finished(i, err) })
	}
	return nil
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
	if img := l.opt.Metadata.Image(); img.Partition(g) == nil && g < img.NextRaftGroup {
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
