package fetch

import (
	"context"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
)

// Throttle returns the highest rate in bytes a second at which this node may send, or receive, snapshots of a group; 0
// is no limit. Administrators may change it at any time.
type Throttle func(group ident.RaftGroupID) int64

const (
	// LeastThrottle is the lowest rate that counts. With less, transfers would end because of no progress.
	LeastThrottle = 64 << 10
	// throttlePause is the time after which a waiting transfer looks at the limit again.
	throttlePause = time.Second
)

// Pace lets the bytes of all throttled transfers of one direction pass at a common rate, in the order in which they
// were asked for. It counts bytes and not time, so that another rate holds at once, also for those that wait already.
type Pace struct {
	mu            sync.Mutex
	asked, passed float64 // bytes since the start
	at            time.Time
}

// Wait returns when n bytes of a group may pass. limit may be nil.
func (p *Pace) Wait(ctx context.Context, n int, limit Throttle, group ident.RaftGroupID) error {
	if limit == nil || limit(group) <= 0 {
		return nil
	}
	turn := p.ask(n)
	for rate := limit(group); rate > 0; rate = limit(group) {
		left := p.left(turn, float64(max(rate, LeastThrottle)))
		if left <= 0 {
			return nil
		}
		if !task.Sleep(ctx, min(left, throttlePause)) {
			break
		}
	}
	p.skip(n) // the transfer has ended, or there is no limit any more
	return context.Cause(ctx)
}

// ask adds n bytes and returns their end in the order of all bytes.
func (p *Pace) ask(n int) float64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.passed >= p.asked {
		p.at = time.Now() // no transfer has waited until now
	}
	p.asked += float64(n)
	return p.asked
}

// left returns the time until the bytes up to turn have passed.
func (p *Pace) left(turn, rate float64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.passed = min(p.asked, p.passed+rate*now.Sub(p.at).Seconds())
	p.at = now
	return time.Duration((turn - p.passed) / rate * float64(time.Second))
}

// skip lets n bytes pass at once, because the transfer that asked for them does not wait any more.
func (p *Pace) skip(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.passed = min(p.asked, p.passed+float64(n))
}
