package raftgroup

import (
	"sync"
	"time"
)

// ticking is the set of replicas that are ticked: the released ones that are not idle.
type ticking struct {
	mu  sync.Mutex
	all []*mailbox
}

func (t *ticking) add(b *mailbox) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.tickAt == 0 {
		t.all = append(t.all, b)
		b.tickAt = len(t.all)
	}
}

func (t *ticking) remove(b *mailbox) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if b.tickAt == 0 {
		return
	}
	n := len(t.all) - 1
	last := t.all[n]
	t.all[b.tickAt-1], last.tickAt = last, b.tickAt
	t.all[n] = nil
	t.all = t.all[:n]
	b.tickAt = 0
}

func (t *ticking) tick(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, b := range t.all {
		b.tick(now)
	}
}
