package partition

import (
	"context"
	"math"
	"time"

	"chronik/internal/base/codec"
)

// forgetStep is the number of producers that one step of a removal looks at. Batches wait for at most one step.
const forgetStep = 1000

// LeastExpiration is the shortest silence after which a leader may have a producer forgotten.
const LeastExpiration = time.Minute

// forgetting is the payload of a KindForgotten. Of the ids from First to Last, it removes the producers that have
// expired, and those that have been silent since before the leader time Before.
type forgetting struct{ First, Last, Before int64 }

func (s *StateMachine) applyForgotten(payload []byte) error {
	r := codec.NewReader(payload, ErrCorrupt)
	f := forgetting{int64(r.U64("first id")), int64(r.U64("last id")), int64(r.U64("time"))}
	if err := r.End(); err != nil {
		return err
	}
	s.producers.forget(f, s.maxTime)
	return nil
}

// forget removes producers until the next rollback or commit.
func (t *producers) forget(f forgetting, now int64) {
	first := len(t.undo)
	t.table.Ascend(f.First, func(id int64, p *producer) bool {
		if id > f.Last {
			return false
		}
		isSilent := p.lastTime < f.Before && !p.transactions().isOpen()
		if isSilent || t.expired(p, now) {
			t.undo = append(t.undo, undo{id, p})
		}
		return true
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, u := range t.undo[first:] {
		t.table.Delete(u.id)
		if t.own.has(u.id) { // rule M14
			t.forgottenBelow = max(t.forgottenBelow, u.id+1)
		}
	}
}

// step visits up to forgetStep producers from an id on, and returns the last id that it covers. That is the largest
// int64 at the end of the table.
func (t *producers) step(first int64, visit func(*producer)) (last int64) {
	last, left := int64(math.MaxInt64), forgetStep
	t.table.Ascend(first, func(id int64, p *producer) bool {
		if left == 0 {
			last = id - 1
			return false
		}
		left--
		visit(p)
		return true
	})
	return last
}

// ProducerTable is the leader's access to the producers of a partition.
type ProducerTable struct{ p *Partition }

// ProducersOf returns the table of p.
func ProducersOf(p *Partition) ProducerTable { return ProducerTable{p} }

// Len returns the number of producers, with the expired ones that still take memory.
func (t ProducerTable) Len() int { return t.p.sm.view.Load().producers }

// steps yields the first and the last id of each step through the table. It holds the lock only during a step.
func (t ProducerTable) steps(visit func(*producer), yield func(first, last int64) bool) {
	s := t.p.sm
	for first := int64(0); ; {
		s.producersMu.RLock()
		last := s.producers.step(first, visit)
		s.producersMu.RUnlock()
		if !yield(first, last) || last == math.MaxInt64 {
			return
		}
		first = last + 1
	}
}

// Survey returns the number of expired producers, and the longest silence of a producer without an open transaction.
func (t ProducerTable) Survey() (expired int, silence time.Duration) {
	now := t.p.now()
	oldest := now
	t.steps(func(p *producer) {
		if t.p.sm.expired(p, now) {
			expired++
		}
		if !p.transactions().isOpen() {
			oldest = min(oldest, p.lastTime)
		}
	}, func(_, _ int64) bool { return true })
	return expired, time.Duration(now-oldest) * time.Millisecond
}

// Forget removes the expired producers on all replicas, with an entry for each step. Unless silence is 0, it also
// removes those that have been silent for longer, and for at least ShortExpiration. It needs cluster version 14.
func (t ProducerTable) Forget(ctx context.Context, silence time.Duration) (err error) {
	lead := t.p.leading()
	if lead == nil {
		return ErrNotLeader
	}
	before := int64(math.MinInt64)
	if silence > 0 {
		before = lead.stamp(time.Now()) - max(silence, ShortExpiration).Milliseconds()
	}
	t.steps(func(*producer) {}, func(first, last int64) bool {
		err = t.p.commandOf(ctx, lead, KindForgotten, appendFixed(nil, forgetting{first, last, before}))
		return err == nil
	})
	return err
}

// Waiting returns the number of unknown producers whose first batch was refused, or is on its way.
func (t ProducerTable) Waiting() int {
	a := &t.p.sm.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.of)
}

// DropWaiting frees the memory of the producers that Waiting counts.
func (t ProducerTable) DropWaiting() {
	a := &t.p.sm.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	a.of = nil
}
