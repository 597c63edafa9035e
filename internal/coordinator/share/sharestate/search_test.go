package sharestate

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

// world is one state of the search: a partition with one record, two members, up to three leaders one after another,
// and one reset by an operator. Each message may be delayed, repeated or lost.
type world struct {
	state   *State
	leaders []*Queue // nil: the leader has not read the share-partition state
	sent    []message
	// done has the numbers of the share-partition state under which a member has finished the record, or its last try
	// has failed.
	done   []uint64
	resets int
	// deleted: retention has removed the record. archived: its dead-letter record is committed.
	deleted, archived bool
}

type message struct {
	update Update
	leader int
	mark   uint64
}

func (w *world) clone() *world {
	c := new(*w)
	c.leaders, c.sent, c.done = slices.Clone(w.leaders), slices.Clone(w.sent), slices.Clone(w.done)
	for i, q := range c.leaders {
		if q != nil {
			copied := *q
			copied.spans, copied.spare = slices.Clone(q.spans), nil
			c.leaders[i] = &copied
		}
	}
	return c
}

func (w *world) key() string {
	b := fmt.Append(nil, w.state.Append(nil), w.sent, w.done, w.resets, w.deleted, w.archived)
	for _, q := range w.leaders {
		if q == nil {
			b = append(b, '-')
		} else {
			b = fmt.Append(b, q.number, q.spans, q.next, q.floor, q.changed, q.stored)
		}
	}
	return string(b)
}

var searchLimits = Limits{DeliveryLimit: 2, MaxLocks: 10}

// send sends the changes of a leader. It replaces this leader's earlier message of the same share-partition state,
// which it contains or which is stored.
func (w *world) send(leader int) {
	q := w.leaders[leader]
	m := message{q.Change(), leader, q.Mark()}
	if q.IsStored(m.mark) {
		return
	}
	w.sent = slices.DeleteFunc(w.sent, func(o message) bool {
		return o.leader == leader && o.update.Number == q.number
	})
	w.sent = append(w.sent, m)
	slices.SortStableFunc(w.sent, func(a, b message) int { return a.leader - b.leader })
	finishes := len(m.update.Runs) > 0 && m.update.Runs[0].FailedDeliveries == Finished
	if finishes && !slices.Contains(w.done, q.number) {
		w.done = append(w.done, q.number)
		slices.Sort(w.done)
	}
}

// bounds describe a search.
type bounds struct {
	serving      int // so many of the newest leaders serve members
	checksNumber bool
	// deadLetters: one member rejects the record, the group has a dead-letter topic, and retention takes the reset's
	// place.
	deadLetters bool
}

// steps calls try with each step that can follow.
func (w *world) steps(b bounds, try func(step func(*world))) {
	if w.resets == 0 && !b.deadLetters {
		try(func(w *world) { w.state, w.resets = w.state.Apply(2, &Update{Kind: Reset}), 1 })
	}
	if len(w.leaders) < 3 && (!b.deadLetters || len(w.leaders) < 2) {
		try(func(w *world) {
			w.leaders = append(w.leaders, nil)
			clear(w.leaders[:max(0, len(w.leaders)-b.serving)])
		})
	}
	for i := max(0, len(w.leaders)-b.serving); i < len(w.leaders); i++ {
		switch {
		case b.deadLetters:
			w.deadLetterSteps(i, try)
		case w.leaders[i] == nil:
			try(func(w *world) { w.leaders[i] = NewQueue(w.state) })
		default:
			memberSteps(i, try)
		}
	}
	for _, m := range w.sent {
		if !b.checksNumber {
			m.update.Number = w.state.Number
		}
		try(func(w *world) { w.state = w.state.Apply(ident.Index(9), &m.update) }) // the answer is lost
		try(func(w *world) {
			w.state = w.state.Apply(ident.Index(9), &m.update)
			if q := w.leaders[m.leader]; q == nil || q.number != m.update.Number {
				return
			}
			if w.state.Answer(&m.update).Code == Same {
				w.leaders[m.leader].Stored(m.mark, func(Range) {})
			} else {
				w.leaders[m.leader] = nil
			}
		})
	}
}

func memberSteps(leader int, try func(step func(*world))) {
	for _, h := range []Holder{1, 2} {
		try(func(w *world) {
			w.leaders[leader].Acquire(&AcquireRequest{Holder: h, Records: 1, Limits: searchLimits}, 0,
				[]Batch{{First: 0, End: 1}})
		})
		try(func(w *world) {
			if w.leaders[leader].Acknowledge(h, []Range{{0, 1, Accept}}, searchLimits) == nil {
				w.send(leader)
			}
		})
	}
	try(func(w *world) {
		w.leaders[leader].Expire(0, searchLimits)
		w.send(leader)
	})
}

func (w *world) deadLetterSteps(leader int, try func(step func(*world))) {
	try(func(w *world) { w.remind(leader) })
	if w.leaders[leader] == nil {
		return
	}
	for _, step := range []func(*world, *Queue){
		func(_ *world, q *Queue) {
			q.Acquire(&AcquireRequest{Holder: 1, Records: 1, Limits: searchLimits}, 0, []Batch{{First: 0, End: 1}})
		},
		func(_ *world, q *Queue) { _ = q.Acknowledge(1, []Range{{0, 1, Reject}}, searchLimits) },
		func(_ *world, q *Queue) { q.Expire(0, searchLimits) },
		func(w *world, q *Queue) { w.deleted = true; q.SkipTo(1) },
		(*world).writeDeadLetters,
	} {
		try(func(w *world) {
			step(w, w.leaders[leader])
			w.send(leader)
		})
	}
}

// remind lets a leader read the state, as after a reminder (rule Q12). The answers to its messages came before.
func (w *world) remind(leader int) {
	if q := w.leaders[leader]; q == nil || !q.Knows(w.state) {
		w.leaders[leader] = NewQueue(w.state)
		w.leaders[leader].Fate = Archive
		w.sent = slices.DeleteFunc(w.sent, func(m message) bool { return m.leader == leader })
	}
}

func (w *world) writeDeadLetters(q *Queue) {
	if deadLetters := q.DeadLetters(); deadLetters != nil {
		w.archived = true
		q.Archived(deadLetters, 1)
	}
}

// deadLetterStays reports whether a dead-letter record still waits after the newest leader has had its reminders,
// without any member.
func (w *world) deadLetterStays() bool {
	w = w.clone()
	leader := len(w.leaders) - 1
	for range 3 {
		w.remind(leader)
		q := w.leaders[leader]
		q.Expire(0, searchLimits)
		w.writeDeadLetters(q)
		w.state = w.state.Apply(9, new(q.Change()))
		q.Stored(q.Mark(), func(Range) {})
	}
	return w.state.WaitingDeadLetters() > 0
}

// deadLetterViolation checks a step from w to next for rules Q11 and Q12.
func (w *world) deadLetterViolation(next *world) string {
	switch mustHave := w.state.Failed > 0 || !next.deleted; {
	case next.state.Start > 0 && mustHave && !next.archived:
		return "the dead-letter record is lost"
	case next.state.Failed > 1:
		return "the record is counted twice"
	case next.state.WaitingDeadLetters() > 0 && next.deadLetterStays():
		return "nobody writes the dead-letter record"
	}
	return ""
}

// violation checks a step from w to next.
func (w *world) violation(next *world) string {
	p := next.state
	if p.Start > 0 && !slices.Contains(next.done, p.Number) {
		return "the record is lost"
	}
	if p.Number == w.state.Number && (p.Start < w.state.Start || p.End() < w.state.End()) {
		return "the progress goes back"
	}
	for _, q := range next.leaders {
		if q != nil && q.number == p.Number && q.Start() > p.Start {
			return "a leader has finished the record before the shard"
		}
	}
	return ""
}

func search(b bounds) (states int, violation string) {
	first := &world{state: (*State)(nil).Apply(1, &Update{Kind: Open})}
	seen, open := map[string]bool{first.key(): true}, []*world{first}
	for ; len(open) > 0 && violation == ""; open = open[1:] {
		open[0].steps(b, func(step func(*world)) {
			next := open[0].clone()
			step(next)
			if b.deadLetters {
				violation = cmp.Or(violation, open[0].deadLetterViolation(next))
			} else {
				violation = cmp.Or(violation, open[0].violation(next))
			}
			if key := next.key(); !seen[key] {
				seen[key] = true
				open = append(open, next)
			}
		})
	}
	return len(seen), violation
}

// TestNoHistoryLosesARecord tries all histories of the world, for rules Q1 to Q3.
func TestNoHistoryLosesARecord(t *testing.T) { expectNoViolation(t, bounds{1, true, false}) }

// TestNoHistoryLosesADeadLetter has a deposed leader that goes on serving.
func TestNoHistoryLosesADeadLetter(t *testing.T) { expectNoViolation(t, bounds{2, true, true}) }

// TestFull_NoHistoryLosesARecord has deposed leaders that go on serving.
func TestFull_NoHistoryLosesARecord(t *testing.T) {
	testkit.Full(t)
	expectNoViolation(t, bounds{2, true, false})
}

func expectNoViolation(t *testing.T, b bounds) {
	t.Helper()
	states, violation := search(b)
	t.Logf("%d states", states)
	if violation != "" || states < 2500 {
		t.Fatalf("after %d states: %s", states, violation)
	}
}

func TestSearchFindsALostRecordWithoutRuleQ3(t *testing.T) {
	if states, violation := search(bounds{1, false, false}); violation != "the record is lost" {
		t.Fatalf("after %d states: %q", states, violation)
	}
}
