package fairshare

import (
	"context"
	"sync"
	"time"
)

// Cost is what a request asks of the node.
type Cost struct {
	// Bytes is the size of the request, and Partitions the number of partitions that it names.
	Bytes, Partitions int
}

// The unit of cost is one produced byte. The other weights are rough ratios of CPU time.
const (
	requestCost = 16 << 10
	// batchCost is for each partition of a write, and partitionCost for each one of a read.
	batchCost, partitionCost = 8 << 10, 256
	// readCost is for a byte that a client reads.
	readCost = 1.0 / 16
	// harmlessRate is the cost a second that is too little to delay anybody, about 150 small writes.
	harmlessRate = 4 << 20
)

func (c Cost) ofWrite() float64 { return float64(requestCost + c.Bytes + c.Partitions*batchCost) }

// Options configure a Scheduler.
type Options struct {
	// BacklogFloor is the rate in bytes a second that the readers of a backlog get in any case.
	BacklogFloor int64
}

// Scheduler decides when the requests of clients and background work begin. It is safe for concurrent use. A nil
// Scheduler admits everything at once, and has no state to report or change.
type Scheduler struct {
	mu sync.Mutex
	// clients has the flows of writes, requests and backlog, senders those of refused, and works those of background.
	clients, senders, works *tree
	writes                  *window
	// requests has the flows of all other requests. They never wait, and count only for the Report.
	requests                     *node
	refused, backlog, background *throttle
	// clientsExempt: no client waits, and none is light.
	clientsExempt bool

	delay delayMeter
	// steppedAt is the last call of control, and lockedAt that of lock.
	steppedAt, lockedAt time.Time
	// produced measures the bytes of all writes.
	produced meter

	kinds []*Work
	// workClock is the virtual time of background work: the highest use at which a piece has begun.
	workClock    float64
	speedUpUntil time.Time
}

// New returns a Scheduler. It has no goroutine, and needs no stop.
func New(opt Options) *Scheduler {
	now := time.Now()
	s := &Scheduler{clients: newTree(now), senders: newTree(now), works: newTree(now), steppedAt: now}
	below := func(t *tree, name string) *node { return t.child(&t.root, key{name: name}) }

	s.writes = newWindow(s, below(s.clients, "writes"))
	s.requests = below(s.clients, "requests")
	s.refused = newThrottle(s, below(s.senders, "refused"), func() float64 { return harmlessRate })
	s.backlog = newThrottle(s, below(s.clients, "backlog"), func() float64 {
		return readCost * float64(opt.BacklogFloor)
	})
	s.background = newThrottle(s, below(s.works, "background"), s.backgroundFloor)
	return s
}

// ScheduleClients turns the scheduling of clients on or off. Background work gives way to them in either case.
func (s *Scheduler) ScheduleClients(on bool) {
	now := s.lock()
	defer s.mu.Unlock()
	s.clientsExempt = !on
	s.writes.dispatch(now)
}

// lock takes mu, ends the present step if that is due, and returns the time.
func (s *Scheduler) lock() time.Time {
	s.mu.Lock()
	now := time.Now()
	s.countWaits(now)
	if now.Sub(s.steppedAt) >= controlStep {
		s.control(now)
	}
	return now
}

// AdmitAfterRefusal comes before AdmitWrite for a heavy sender whose last write was refused. Such writes cost CPU time,
// but hardly occupy the window. They give way like background work, because little is lost by that.
func (s *Scheduler) AdmitAfterRefusal(ctx context.Context, f *Flow, c Cost) error {
	if s == nil {
		return nil
	}
	return s.admit(ctx, s.senders, s.refused, f, c.ofWrite())
}

// AdmitBacklog waits until so many bytes of a backlog may be sent. It returns the error of ctx if that ends first.
func (s *Scheduler) AdmitBacklog(ctx context.Context, f *Flow, bytes int) error {
	if s == nil {
		return nil
	}
	return s.admit(ctx, s.clients, s.backlog, f, readCost*float64(bytes))
}

func (s *Scheduler) admit(ctx context.Context, flows *tree, t *throttle, f *Flow, cost float64) error {
	now := s.lock()
	leaf := flows.leaf(t.flows, f)
	flows.charge(leaf, cost)
	turn := t.ask(leaf, cost, now, func(time.Time) {})
	s.mu.Unlock()
	return turn.wait(ctx)
}

// ChargeRequest counts a request other than Produce.
func (s *Scheduler) ChargeRequest(f *Flow, c Cost) {
	s.charge(f, float64(requestCost+c.Bytes+c.Partitions*partitionCost))
}

// ChargeRead counts bytes of records that are no backlog.
func (s *Scheduler) ChargeRead(f *Flow, bytes int) { s.charge(f, readCost*float64(bytes)) }

func (s *Scheduler) charge(f *Flow, cost float64) {
	if s == nil || cost <= 0 {
		return
	}
	s.lock()
	defer s.mu.Unlock()
	s.clients.charge(s.clients.leaf(s.requests, f), cost)
}
