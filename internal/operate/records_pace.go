package operate

import (
	"context"
	"time"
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
	// due is the time at which the bytes so far are within the rate. It belongs to the holder of the turn.
	due time.Time
}

// NewPace returns a Pace.
func NewPace() *Pace { return &Pace{turn: make(chan struct{}, 1)} }

// step runs work, which reads so many bytes, and pauses. It runs nothing if ctx ends first.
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
	began := time.Now()
	work()
	if earliest := began.Add(-paceCredit); p.due.Before(earliest) {
		p.due = earliest
	}
	p.due = p.due.Add(time.Duration(float64(bytes) / paceRate * float64(time.Second)))
	rest := time.Duration(paceRest * float64(time.Since(began)))
	// The pause also follows a canceled request. Otherwise a client could go around it.
	time.Sleep(min(max(rest, time.Until(p.due)), maxRest))
}
