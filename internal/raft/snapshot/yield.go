package snapshot

import (
	"context"
	"math"
	"sync"
	"time"
)

// Waits returns how long producers of this node have waited for answers since the last call: the time that nine of ten
// answers did not exceed. It returns 0 if there were too few answers.
type Waits func() time.Duration

const (
	// yieldEvery is the time between two changes of the rate.
	yieldEvery = 100 * time.Millisecond
	// yieldStart is the first rate in bytes a second. From yieldMost on, nothing waits.
	yieldStart, yieldMost = 64 << 20, 8 << 30
	// yieldSlower is the factor by which a step reduces the rate.
	yieldSlower = 0.7
	// calmStart is how long transfers are calm. This is enough for a node that returns with little data, and delays one
	// with much data only a little.
	calmStart = 10 * time.Second
	// yieldRest is the time without such work after which the rate begins anew.
	yieldRest = 10 * time.Second
	// yieldForget is the number of steps after which a new load counts as usual, about a minute.
	yieldForget = 600
	// yieldSilence is the number of steps without answers after which the node counts as one without producers.
	yieldSilence = 10
	// aheadFactor is how much faster than its producers a node may always send snapshots.
	aheadFactor = 3
)

// care has the limits within which work may delay producers.
type care struct {
	// The rate falls if producers wait longer than this factor of the usual time and this time more.
	factor float64
	more   time.Duration
	// faster is the factor by which a step increases the rate.
	faster float64
	// reply is added to the size of each reply of a transfer, because small files cost processor time and syncs, too.
	reply int
}

// With calm instead of quick, the p99 of producers was 1.3 instead of 3 to 5 times the usual one beside compaction,
// which took ten times as long. While 100 partitions returned, it was 1.8 instead of 4 times the usual one, for 8 s
// instead of 1.3 s.
var (
	quick = care{factor: 2, more: 500 * time.Microsecond, faster: 1.2, reply: 64 << 10}
	calm  = care{factor: 1.25, more: 25 * time.Microsecond, faster: 1.03, reply: 512 << 10}
)

// Yield slows down background work, such as snapshots and compaction, while producers wait longer than usual for their
// answers. So this work disturbs them little, and administrators need not choose a rate. The rate changes as in TCP: it
// grows step by step, and it falls at once when the waits grow. All methods may be called from any goroutine.
type Yield struct {
	waits Waits
	least float64 // the rate never falls below
	first float64 // the rate at the beginning
	// calmFor is how long the work is calm. After that, it is quick.
	calmFor time.Duration
	// doubles is the time after which the least rate doubles, again and again, so that endless work does not fall
	// behind. 0: never.
	doubles time.Duration
	pace    pace

	mu     sync.Mutex
	began  time.Time     // when the work began
	at     time.Time     // of the last step
	usual  time.Duration // how long producers wait beside little such work; 0: unknown
	rate   float64       // bytes a second
	silent int           // steps in a row without answers
	// heard: producers have got answers since the work began.
	heard    bool
	produced rateMeter
}

// rateMeter turns a number of bytes that grows into its rate.
type rateMeter struct {
	total func() int64 // nil: the rate is 0
	last  int64
	at    time.Time
	rate  float64
}

func (m *rateMeter) read() float64 {
	if past := time.Since(m.at); m.total != nil && past >= time.Second {
		now := m.total()
		m.rate = float64(now-m.last) / past.Seconds()
		m.last, m.at = now, time.Now()
	}
	return m.rate
}

// NewYield returns a Yield for urgent work, whose rate never falls below least bytes a second. Only in the first
// seconds does it yield to small delays of producers.
func NewYield(waits Waits, least int64) *Yield {
	return &Yield{waits: waits, least: float64(max(least, leastThrottle)), first: yieldStart, calmFor: calmStart}
}

// NewEagerYield returns a Yield for work that a client waits for. It begins without a limit, and yields only to large
// delays of producers.
func NewEagerYield(waits Waits, least int64) *Yield {
	y := NewYield(waits, least)
	y.first, y.calmFor = yieldMost, 0
	return y
}

// NewCalmYield returns a Yield for work that has time. It always yields to small delays of producers. While the work
// does not end, its least rate doubles every ten minutes.
func NewCalmYield(waits Waits, least int64) *Yield {
	y := NewYield(waits, least)
	y.calmFor, y.doubles = math.MaxInt64, 10*time.Minute
	return y
}

// care returns how much the work considers producers now. mu is held.
func (y *Yield) care() *care {
	if y.at.Sub(y.began) < y.calmFor {
		return &calm
	}
	return &quick
}

// Wait returns when n more bytes may be read, written or sent, or when ctx ends.
func (y *Yield) Wait(ctx context.Context, n int) error {
	return y.pace.wait(n, y.limit, sleeper(ctx))
}

// limit returns the rate; 0 is no limit.
func (y *Yield) limit() int64 {
	y.mu.Lock()
	defer y.mu.Unlock()
	now := time.Now()
	switch since := now.Sub(y.at); {
	case since > yieldRest:
		y.began = now
		y.at = now
		y.usual = y.waits()
		y.rate = max(y.first, y.least)
		y.silent = 0
		y.heard = false
		if y.usual == 0 {
			y.rate = yieldMost // there were no producers
		}
	case since >= yieldEvery:
		y.at = now
		y.step(y.waits())
	}
	if y.rate >= yieldMost {
		return 0
	}
	return int64(y.rate)
}

// step changes the rate after producers have waited for w.
func (y *Yield) step(w time.Duration) {
	care := y.care()
	factor := care.faster
	if w > 0 && !y.heard {
		y.heard = true
		if y.usual > 0 {
			y.rate = min(y.rate, y.first) // the producers were taken for gone, but they only write seldom
		}
	}
	switch {
	case w == 0:
		y.silent++
		if y.silent < yieldSilence {
			return // perhaps all of them wait
		}
		if !y.heard && y.doubles == 0 {
			y.rate = yieldMost // the producers had ended before the work began
		}
	case y.usual == 0 || w < y.usual:
		y.usual, y.silent = w, 0
	default:
		if w > time.Duration(care.factor*float64(y.usual))+care.more {
			factor = yieldSlower
		}
		y.usual, y.silent = y.usual+(w-y.usual)/yieldForget, 0
	}
	least := max(y.least, aheadFactor*y.produced.read())
	if y.doubles > 0 {
		least *= math.Exp2(float64(y.at.Sub(y.began) / y.doubles))
	}
	y.rate = min(max(y.rate*factor, least), yieldMost)
}

// reply returns the bytes to add to the size of a reply.
func (y *Yield) reply() int {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.care().reply
}

// yieldTo waits while producers need the node more than transfers do. Its result is like that of throttle.
func (s *Server) yieldTo(ctx context.Context, n int) int {
	if s.yield == nil || n <= 0 {
		return n
	}
	if r := s.yield.limit(); r > 0 {
		n = min(n, int(max(r/burstPart, leastReply)))
	}
	if s.yield.Wait(ctx, n+s.yield.reply()) != nil {
		return -1
	}
	return n
}

// sleeper returns a function that waits for a time, or until ctx ends.
func sleeper(ctx context.Context) func(time.Duration) error {
	return func(d time.Duration) error {
		timer := time.NewTimer(d)
		defer timer.Stop()
		select {
		case <-timer.C:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
