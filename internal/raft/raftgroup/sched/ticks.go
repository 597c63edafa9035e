package sched

import (
	"container/list"
	"sync"
	"time"
)

// TickSet is the set of replicas that are ticked. The zero value is empty.
type TickSet struct {
	mu sync.Mutex
	// budgeted share a budget (rule B3). The first of them has waited longest. priority are ticked every time.
	budgeted, priority list.List // of *Ticker
}

// Ticker is the place of one replica in a TickSet.
type Ticker struct {
	set  *TickSet
	list *list.List
	tick func(now time.Time)
	// element is nil while the replica is not ticked. TickSet.mu guards it.
	element *list.Element
}

// NewTicker returns a stopped ticker. tick must not block or use the set. With priority, the budget does not apply.
func (s *TickSet) NewTicker(priority bool, tick func(now time.Time)) *Ticker {
	t := &Ticker{set: s, list: &s.budgeted, tick: tick}
	if priority {
		t.list = &s.priority
	}
	return t
}

// Start has the replica ticked, unless it is already.
func (t *Ticker) Start() {
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	if t.element == nil {
		t.element = t.list.PushBack(t)
	}
}

// Stop ends the replica's ticks.
func (t *Ticker) Stop() {
	t.set.mu.Lock()
	defer t.set.mu.Unlock()
	if t.element != nil {
		t.list.Remove(t.element)
		t.element = nil
	}
}

// Len returns the number of replicas that are ticked.
func (s *TickSet) Len() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.budgeted.Len() + s.priority.Len()
}

// Tick ticks all replicas with priority, and of the others at most budget: those that have waited longest.
func (s *TickSet) Tick(now time.Time, budget int) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for e := s.priority.Front(); e != nil; e = e.Next() {
		e.Value.(*Ticker).tick(now)
	}

	for range min(budget, s.budgeted.Len()) {
		e := s.budgeted.Front()
		e.Value.(*Ticker).tick(now)
		s.budgeted.MoveToBack(e)
	}
}
