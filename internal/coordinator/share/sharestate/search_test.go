package sharestate

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"chronik/internal/base/ident"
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
}

type message struct {
	update Update
	leader int
	mark   uint64
}

func (w *world) clone() *world {
	c := &world{w.state, slices.Clone(w.leaders), slices.Clone(w.sent), slices.Clone(w.done), w.resets}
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
	b := fmt.Append(nil, *w.state, w.sent, w.done, w.resets)
	for _, q := range w.leaders {
		if q == nil {
			b = append(b, '-')
		} else {
			b = fmt.Append(b, q.number, q.spans, q.next, q.changed, q.stored)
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
	if len(m.update.Runs) == 0 {
		return
	}
	w.sent = slices.DeleteFunc(w.sent, func(o message) bool {
		return o.leader == leader && o.update.Number == q.number
	})
	w.sent = append(w.sent, m)
	slices.SortStableFunc(w.sent, func(a, b message) int { return a.leader - b.leader })
	if m.update.Runs[0].FailedDeliveries == Finished && !slices.Contains(w.done, q.number) {
		w.done = append(w.done, q.number)
		slices.Sort(w.done)
	}
}

// bounds describe a search.
type bounds struct {
	serving      int // so many of the newest leaders serve members
	checksNumber bool
}

// steps calls try with each step that can follow.
func (w *world) steps(b bounds, try func(step func(*world))) {
	if w.resets == 0 {
		try(func(w *world) { w.state, w.resets = w.state.Apply(2, &Update{Kind: Reset}), 1 })
	}
	if len(w.leaders) < 3 {
		try(func(w *world) {
			w.leaders = append(w.leaders, nil)
			clear(w.leaders[:max(0, len(w.leaders)-b.serving)])
		})
	}
	for i := max(0, len(w.leaders)-b.serving); i < len(w.leaders); i++ {
		if w.leaders[i] == nil {
			try(func(w *world) { w.leaders[i] = NewQueue(w.state) })
		} else {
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
			if v := open[0].violation(next); v != "" {
				violation = v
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
func TestNoHistoryLosesARecord(t *testing.T) { expectNoViolation(t, bounds{1, true}) }

// TestNightlyNoHistoryLosesARecord has deposed leaders that go on serving.
func TestNightlyNoHistoryLosesARecord(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_NIGHTLY") == "" {
		t.Skip("make nightly runs it")
	}
	expectNoViolation(t, bounds{2, true})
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
	if states, violation := search(bounds{1, false}); violation != "the record is lost" {
		t.Fatalf("after %d states: %q", states, violation)
	}
}
