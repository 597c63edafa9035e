package records

import (
	"context"
	"time"

	"chronik/internal/base/task"
)

// The share of a node that all its searches get together.
const (
	paceRate = 300e6 // bytes per second
	// paceCredit is how far the searches may catch up after a delay.
	paceCredit = 50 * time.Millisecond
	// paceRest is the pause after a step as a part of the step's time, and maxRest is the longest one.
	paceRest = 0.25
	maxRest  = 250 * time.Millisecond
)

// Pace keeps the searches of a node from slowing its producers. Only one of them compares records at a time, in short
// steps with pauses, so they take less than one processor. A nil Pace limits nothing.
type Pace struct {
	turn chan struct{}
	// due is the time at which the bytes so far are within the rate, and next is the earliest time for the next step.
	// Both belong to the holder of the turn.
	due, next time.Time
}

// NewPace returns a Pace.
func NewPace() *Pace { return &Pace{turn: make(chan struct{}, 1)} }

// step waits for its turn and runs work, which reads so many bytes. It runs nothing if ctx ends first.
func (p *Pace) step(ctx context.Context, bytes int, work func()) {
	if p == nil {
		work()
		return
	}
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
	case <-ctx.Done():
		return
	}
	if pause := time.Until(p.next); pause > 0 && !task.Sleep(ctx, min(pause, maxRest)) {
		return
	}
	began := time.Now()
	work()
	if earliest := began.Add(-paceCredit); p.due.Before(earliest) {
		p.due = earliest
	}
	p.due = p.due.Add(time.Duration(float64(bytes) / paceRate * float64(time.Second)))
	p.next = time.Now().Add(time.Duration(paceRest * float64(time.Since(began))))
	if p.next.Before(p.due) {
		p.next = p.due
	}
}
