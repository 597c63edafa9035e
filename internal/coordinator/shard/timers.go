package shard

import (
	"container/heap"
	"time"
)

// timer is a call that is due at a time.
type timer struct {
	at time.Time
	fn func(now time.Time)
}

// timerHeap orders timers by time. A Shard has one heap and one time.Timer, however
// many timers it has.
type timerHeap []timer

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h timerHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *timerHeap) Push(x any)        { *h = append(*h, x.(timer)) }
func (h *timerHeap) Pop() any {
	old := *h
	n := len(old) - 1
	t := old[n]
	old[n] = timer{}
	*h = old[:n]
	return t
}

// At calls fn with the lock held at the given time or soon after it, unless the
// leadership ends before. A timer cannot be cancelled: fn checks whether it still applies.
func (s *Shard) At(at time.Time, fn func(now time.Time)) {
	if s.phase != phaseServing {
		return
	}
	heap.Push(&s.timers, timer{at, fn})
	s.setAlarm()
}

// setAlarm makes the alarm ring at the earliest timer.
func (s *Shard) setAlarm() {
	if len(s.timers) == 0 {
		return
	}
	at := s.timers[0].at
	if !s.alarmAt.IsZero() && !at.Before(s.alarmAt) {
		return // it rings early enough and is then set again
	}
	s.alarmAt = at
	d := max(time.Until(at), 0)
	if s.alarm == nil {
		s.alarm = time.AfterFunc(d, s.ring)
	} else {
		s.alarm.Reset(d)
	}
}

// ring runs the timers that are due.
func (s *Shard) ring() {
	s.Do(func() {
		s.alarmAt = time.Time{}
		now := time.Now()
		for len(s.timers) > 0 && !s.timers[0].at.After(now) {
			heap.Pop(&s.timers).(timer).fn(now)
		}
		s.setAlarm()
	})
}
