package task

import (
	"math"
	"sync"
	"time"
)

const (
	// halfLife is the time after which a late tick counts half.
	halfLife = 2 * time.Second
	// lostHalfLife is the same for the sum of all delays. On an overloaded machine, many short delays announce the
	// rare long ones, also those of other processes.
	lostHalfLife = 10 * time.Second
	// graceFactor turns lateness into patience. A message passes several goroutines on both nodes, and
	// each of them may be as late as the ticker.
	graceFactor = 8
	// graceMost is the longest patience.
	graceMost = 10 * time.Second
)

// Lateness measures how late the ticks of a ticker come, and so whether the process is short of processor time. The
// zero value is on time, and so is nil. A node that is late itself must not conclude that its peers are dead (rule B6).
type Lateness struct {
	mu sync.Mutex
	// worst is the lateness at the last tick, and lost the sum of the delays. The next tick is late after due.
	worst, lost time.Duration
	ticked, due time.Time
}

// Tick records a tick. Half an interval of delay is normal on a busy machine, and does not count.
func (l *Lateness) Tick(interval time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	l.worst = min(l.at(now), graceMost/graceFactor)
	if !l.ticked.IsZero() {
		l.lost = fade(l.lost, now.Sub(l.ticked), lostHalfLife) + min(max(now.Sub(l.due), 0), l.worst)
	}
	l.ticked = now
	l.due = now.Add(interval + interval/2)
}

func (l *Lateness) at(now time.Time) time.Duration {
	if l.ticked.IsZero() {
		return 0
	}
	return max(fade(l.worst, now.Sub(l.ticked), halfLife), now.Sub(l.due))
}

func fade(d, age, halfLife time.Duration) time.Duration {
	return time.Duration(float64(d) * math.Exp2(-float64(age)/float64(halfLife)))
}

// Recent returns the longest delay of the last seconds. It includes a tick that is overdue now.
func (l *Lateness) Recent() time.Duration {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.at(time.Now()).Truncate(time.Millisecond)
}

// Grace returns the time that this process adds to its timeouts, because it is late itself.
func (l *Lateness) Grace() time.Duration {
	if l == nil {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(max(graceFactor*l.at(time.Now()), l.lost), graceMost).Truncate(10 * time.Millisecond)
}
