package txnrpc

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
)

// The kinds of questions.
const (
	questionEnlist = 1
	questionMark   = 2
)

// questionWait bounds the wait for an answer. A coordinator holds a request for up to a second and then waits for a
// commit. Markers are answered after markWait. The next transaction and readers wait for them, so a lost message is
// repeated soon.
const (
	questionWait = 3 * time.Second
	markersWait  = time.Second
)

// errNoAnswer is the result of a question that was lost, or whose answer was lost or late.
var errNoAnswer = errors.New("no response from the node")

// errQuestion is wrapped by the errors of malformed questions and answers.
var errQuestion = errors.New("malformed message about transactions")

// questions sends questions to other nodes and returns their answers. Both are control frames, because release 0.10
// sends and answers only these. Either may be lost, so each caller must be able to repeat the question.
//
//	question   frameQuestion, id (8 bytes), kind (1 byte), body
//	answer     frameAnswer, the question's id (8 bytes), body
type questions struct {
	send func(node ident.NodeID, frame ...[]byte) bool

	mu   sync.Mutex
	last uint64
	open map[uint64]*question
}

type question struct {
	node ident.NodeID
	done func(answer []byte, err error)
	late *time.Timer
}

// newQuestions returns a layer without questions. Its first id is random, because answers to an earlier run of this
// node may still arrive.
func newQuestions(send func(node ident.NodeID, frame ...[]byte) bool) *questions {
	return &questions{send: send, last: rand.Uint64(), open: map[uint64]*question{}}
}

// ask sends a question. done is called once, without a lock held, with the answer or errNoAnswer. It must not block.
func (q *questions) ask(node ident.NodeID, kind byte, body []byte, done func(answer []byte, err error)) {
	wait := questionWait
	if kind == questionMark {
		wait = markersWait
	}
	q.mu.Lock()
	q.last++
	id := q.last
	q.open[id] = &question{
		node: node, done: done, late: time.AfterFunc(wait, func() { q.finish(id, node, nil, errNoAnswer) }),
	}
	q.mu.Unlock()
	head := append(binary.BigEndian.AppendUint64([]byte{FrameQuestion}, id), kind)
	if !q.send(node, head, body) {
		q.finish(id, node, nil, errNoAnswer)
	}
}

// finish ends a question to node, unless it has ended already.
func (q *questions) finish(id uint64, node ident.NodeID, answer []byte, err error) {
	q.mu.Lock()
	asked := q.open[id]
	if asked == nil || asked.node != node {
		q.mu.Unlock()
		return
	}
	delete(q.open, id)
	q.mu.Unlock()
	asked.late.Stop()
	asked.done(answer, err)
}

// answered handles an answer frame without its first byte.
func (q *questions) answered(from ident.NodeID, frame []byte) error {
	r := codec.NewReader(frame, errQuestion)
	id := r.U64("id")
	if r.Failed() {
		return r.Err()
	}
	q.finish(id, from, frame[r.Offset():], nil)
	return nil
}

// lost ends all questions to a node whose connection has ended. Node 0 means all nodes.
func (q *questions) lost(node ident.NodeID) {
	q.mu.Lock()
	var ended []*question
	for id, asked := range q.open {
		if node == 0 || asked.node == node {
			ended = append(ended, asked)
			delete(q.open, id)
		}
	}
	q.mu.Unlock()
	for _, asked := range ended {
		asked.late.Stop()
		asked.done(nil, errNoAnswer)
	}
}

// received is a question of another node.
type received struct {
	kind   byte
	body   []byte
	answer func(body []byte)
}

// decodeQuestion splits a question frame without its first byte. The answer goes to node from.
func (q *questions) decodeQuestion(from ident.NodeID, frame []byte) (received, error) {
	r := codec.NewReader(frame, errQuestion)
	id := r.U64("id")
	kind := r.U8("kind")
	if r.Failed() {
		return received{}, r.Err()
	}
	return received{kind, frame[r.Offset():], func(body []byte) {
		// if it is lost, the question is repeated
		q.send(from, binary.BigEndian.AppendUint64([]byte{FrameAnswer}, id), body)
	}}, nil
}
