package raftgroup

import (
	"container/list"
	"sync"
	"time"
)

// ticking is the set of replicas that are ticked (updateTicked).
type ticking struct {
	mu sync.Mutex
	// inTurn share a budget (rule B3). The first of them has waited longest. always has the replicas with Priority.
	inTurn, always list.List // of *mailbox
}

func (t *ticking) add(b *mailbox, priority bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case b.ticked != nil:
	case priority:
		b.ticked = t.always.PushBack(b)
	default:
		b.ticked = t.inTurn.PushBack(b)
	}
}

func (t *ticking) remove(b *mailbox) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.ticked != nil { // a list ignores the element of another one
		t.inTurn.Remove(b.ticked)
		t.always.Remove(b.ticked)
		b.ticked = nil
	}
}

func (t *ticking) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.inTurn.Len() + t.always.Len()
}

func (t *ticking) tick(now time.Time, budget int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for e := t.always.Front(); e != nil; e = e.Next() {
		e.Value.(*mailbox).tick(now)
	}
	for range min(budget, t.inTurn.Len()) {
		e := t.inTurn.Front()
		e.Value.(*mailbox).tick(now)
		t.inTurn.MoveToBack(e)
	}
}
