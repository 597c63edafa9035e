package txnrpc

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/replicas"
	"chronik/internal/storage/txnmarker"
)

// line connects the questions of node 1 with node 2, which the test plays.
type line struct {
	*questions
	mu     sync.Mutex
	down   bool
	frames [][]byte // that node 2 has received
}

func newLine() *line {
	l := &line{}
	l.questions = newQuestions(func(_ ident.NodeID, frame ...[]byte) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if !l.down {
			l.frames = append(l.frames, slices.Concat(frame...))
		}
		return !l.down
	})
	return l
}

// next returns the next question that node 2 has received, and a function that answers it.
func (l *line) next(t *testing.T) (kind byte, body []byte, answer func(body ...byte)) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.frames) == 0 {
		t.Fatal("no question")
	}
	frame := l.frames[0]
	l.frames = l.frames[1:]
	if frame[0] != FrameQuestion {
		t.Fatalf("frame of kind %q", frame[0])
	}
	var sent []byte
	back := &questions{send: func(_ ident.NodeID, frame ...[]byte) bool { sent = slices.Concat(frame...); return true }}
	q, err := back.decodeQuestion(1, frame[1:])
	if err != nil {
		t.Fatal(err)
	}
	return q.kind, q.body, func(body ...byte) {
		q.answer(body)
		if err := l.answered(2, sent[1:]); err != nil || sent[0] != FrameAnswer {
			t.Errorf("answer %q: %v", sent, err)
		}
	}
}

func TestQuestions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine()
		var got []string
		ask := func(body string) {
			l.ask(2, questionMark, []byte(body), func(answer []byte, err error) {
				if err != nil && !errors.Is(err, errNoAnswer) {
					t.Error(err)
				}
				l.mu.Lock()
				defer l.mu.Unlock()
				got = append(got, body+": "+string(answer))
			})
		}
		expect := func(want ...string) {
			t.Helper()
			synctest.Wait()
			l.mu.Lock()
			defer l.mu.Unlock()
			if !slices.Equal(got, want) {
				t.Errorf("answers %q, want %q", got, want)
			}
			got = nil
		}
		ask("a")
		ask("b")
		kind, body, answerA := l.next(t)
		_, _, answerB := l.next(t)
		if kind != questionMark || string(body) != "a" {
			t.Errorf("question %d, %q", kind, body)
		}
		answerB([]byte("yes")...)
		answerB([]byte("again")...)
		expect("b: yes")
		time.Sleep(markersWait)
		expect("a: ")
		answerA([]byte("late")...)
		expect()
		ask("c")
		l.lost(3)
		expect()
		l.lost(2)
		expect("c: ")
		l.down = true
		ask("d")
		expect("d: ")
	})
}

func markers(n int, index ident.Index) []txnmarker.Marker {
	ms := make([]txnmarker.Marker, n)
	for i := range ms {
		ms[i] = txnmarker.Marker{
			TxnRef: txnmarker.TxnRef{Shard: 1, Number: txnmarker.Number{Term: 2, Index: index}}, ProducerID: int64(i),
		}
	}
	return ms
}

// markBody is the body of a message with markers for two participants.
func markBody() []byte {
	_, body := takeRequests(&markQueue{
		waiting: []markRequest{{group: 4, markers: markers(2, 3)}, {group: 5, markers: markers(1, 3)}},
	})
	return body
}

// Markers that wait for a node share a message. An answer names those that are applied.
func TestMarkersShareMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine()
		m := newMarkSender(l.questions)
		applied := map[ident.RaftGroupID]bool{}
		send := func(g ident.RaftGroupID, n int) {
			m.send(2, markRequest{g, markers(n, ident.Index(g)), func(err error) { applied[g] = err == nil }})
		}
		for g := range ident.RaftGroupID(markUnanswered + 3) {
			send(g+1, 1)
		}
		var answers []func(...byte)
		for range markUnanswered {
			_, _, answer := l.next(t)
			answers = append(answers, answer)
		}
		if len(l.frames) != 0 {
			t.Error("too many messages at once")
		}
		answers[1](1)
		_, body, answer := l.next(t)
		requests, err := decodeRequests(body)
		if err != nil || len(requests) != 3 || requests[2].group != markUnanswered+3 ||
			!slices.Equal(requests[2].markers, markers(1, markUnanswered+3)) {
			t.Errorf("%+v, %v", requests, err)
		}
		answer(1, 0, 1)
		answers[0](0)
		l.lost(2)
		want := map[ident.RaftGroupID]bool{1: false, 2: true, 3: false, 4: false, 5: true, 6: false, 7: true}
		for g, ok := range want {
			if got, answered := applied[g]; !answered || got != ok {
				t.Errorf("participant %d: %v, answered %v", g, got, answered)
			}
		}
		for range markUnanswered {
			send(1, 1000)
		}
		for range 3 {
			send(1, 1000)
		}
		for range markUnanswered {
			_, _, answer := l.next(t)
			defer answer(1)
		}
		l.lost(2)
		if _, body, _ := l.next(t); len(body) < markBytes || len(body) > 2*markBytes {
			t.Errorf("message of %d bytes", len(body))
		}
	})
}

// A node answers after markWait, even if a participant has not applied its markers.
func TestMarkAnswerIsNotLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := make(chan []byte, 2)
		a := newMarkAnswer(3, func(applied []byte) { answers <- applied })
		a.finished(0, nil)
		a.finished(1, errNotHere)
		time.Sleep(markWait - time.Millisecond)
		if len(answers) > 0 {
			t.Error("answered early")
		}
		got := <-answers
		a.finished(2, nil)
		if !slices.Equal(got, []byte{1, 0, 0}) || len(answers) > 0 {
			t.Errorf("%v, and %d more answers", got, len(answers))
		}
	})
}

// Only the repeat of an order that has succeeded late needs no entry.
func TestRepeatOfALateOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var late lateMarks
		for i, step := range []struct {
			group    ident.RaftGroupID
			producer int64
			err      error
			entry    bool
		}{{1, 1, errNotHere, true}, {1, 1, nil, true}, {2, 1, nil, true}, {1, 2, nil, true}, {1, 1, nil, false}} {
			entry, got := false, errNotApplied
			o := markRequest{step.group, []txnmarker.Marker{{ProducerID: step.producer}}, func(err error) { got = err }}
			late.mark(o, func(_ ident.RaftGroupID, _ []txnmarker.Marker, done func(error)) {
				entry = true
				time.Sleep(time.Minute)
				done(step.err)
			})
			if entry != step.entry || !errors.Is(got, step.err) {
				t.Errorf("step %d: entry %v, error %v", i, entry, got)
			}
		}
	})
}

// FuzzTxnMessages decodes messages between nodes about transactions.
func FuzzTxnMessages(f *testing.F) {
	testkit.AddCorpus(f)
	e := txn.Enlist{TransactionalID: "a", ProducerID: 7, Epoch: 1, RaftGroups: []ident.RaftGroupID{4, 9}, Add: true}
	f.Add(encodeEnlist(5, e))
	f.Add(encodeEnlisted(enlisted{txnRef: txnmarker.TxnRef{Shard: 1, Number: txnmarker.Number{Term: 2, Index: 3}}}))
	f.Add(encodeEnlisted(enlisted{err: kerr.ProducerFenced}))
	f.Add(markBody())
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if g, e, err := decodeEnlist(b); err == nil && len(encodeEnlist(g, e)) > len(b) {
			t.Error("a request grows")
		}
		if a := decodeEnlisted(b); a.err == nil && !slices.Equal(encodeEnlisted(a), b) {
			t.Error("an answer changes")
		}
		if requests, err := decodeRequests(b); err == nil {
			if _, again := takeRequests(&markQueue{waiting: requests}); len(again) < markBytes &&
				!slices.Equal(again, b) {
				t.Error("orders change")
			}
		}
		q := newQuestions(nil)
		if got, err := q.decodeQuestion(2, b); err == nil && len(got.body) >= len(b) {
			t.Error("a question without an id")
		}
		if err := q.answered(2, b); err == nil && len(b) < 8 {
			t.Error("an answer without an id")
		}
	})
}

// FuzzFrame handles frames of another node. This one coordinates nothing.
func FuzzFrame(f *testing.F) {
	testkit.AddCorpus(f)
	for _, kind := range []byte{questionEnlist, questionMark, 0} {
		f.Add(append([]byte{FrameQuestion, 0, 0, 0, 0, 0, 0, 0, 1, kind}, markBody()...))
	}
	f.Add(append([]byte{FrameOpen, 0, 0, 0, 0, 0, 0, 0, 1}, markBody()...))
	f.Add([]byte{FrameAnswer, 0, 0, 0, 0, 0, 0, 0, 1, 1})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		l := New(Options{
			Partitions:      &replicas.Partitions{},
			Coordinators:    &replicas.Table[*group.Coordinator]{},
			TxnCoordinators: &replicas.Table[*txn.Coordinator]{},
			Send:            func(ident.NodeID, ...[]byte) bool { return true }, Self: peers.Self{Life: t.Context()},
		})
		if err := l.Frame(2, b); err == nil && len(b) < 9 {
			t.Error("a frame without an id passes")
		}
	})
}
