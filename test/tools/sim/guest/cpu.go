//go:build integration

package main

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/raft/raftgroup"
)

// These are the costs of the steps of work on one core. They are estimates that fit two measurements: a tick of an
// awake replica takes 4 µs with its heartbeats, and a new replica takes 600 µs in all.
const (
	costPass    = 600 * time.Nanosecond
	costTick    = 700 * time.Nanosecond
	costMessage = 1500 * time.Nanosecond
	costEvent   = 10 * time.Microsecond // it includes the entry's way through the raftlog
	costApply   = 10 * time.Microsecond
	costFrame   = 10 * time.Microsecond
	costCall    = 50 * time.Microsecond
	costLine    = 15 * time.Microsecond
)

// fileCosts are the costs of a disk's operations. The wait for the disk is not part of them.
var fileCosts = map[int]time.Duration{
	opWrite: 15 * time.Microsecond, opSync: 40 * time.Microsecond, opName: 60 * time.Microsecond,
	opRead: 10 * time.Microsecond,
}

const (
	// fullSpeed is the share of a core that a node has: three nodes run on two cores.
	fullSpeed = 2.0 / 3
	// timeSlice is how long Go lets a goroutine compute before it looks at the timers.
	timeSlice = 10 * time.Millisecond
	// throttlePeriod is no multiple of a node's intervals, so its tickers meet all parts of the period.
	throttlePeriod = 230 * time.Millisecond
)

// cpu makes the work of a node take time. The steps that are under way share it equally, as goroutines do that
// take turns.
type cpu struct {
	w *world
	// throttled: the process runs only in the first tenth of each throttlePeriod.
	throttled atomic.Bool

	mu sync.Mutex
	// speed is the node's share of a core; 0: work takes no time.
	speed float64
	// slowUntil is when work took time last, if it takes none now.
	slowUntil time.Time
	// weight is the number of partitions for which each partition stands. It multiplies the cost of their work.
	weight int
	// served is the work that a step would have got until servedAt, if it had been under way all the time.
	served   time.Duration
	servedAt time.Time
	// jobs are the steps that are under way. The one that ends next is the first.
	jobs  []job
	timer *time.Timer
	// spent is the sum of the costs of all steps.
	spent time.Duration
}

// job is a step of work. It is done when processor.served has reached end.
type job struct {
	end  time.Duration
	done chan struct{}
}

func (p *cpu) set(speed float64, weight int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance()
	if p.speed > 0 {
		p.slowUntil = time.Now()
	}
	p.speed, p.weight = speed, weight
	p.schedule()
}

// awaitProcess waits while a throttled process does not run.
func (p *cpu) awaitProcess() {
	if !p.throttled.Load() {
		return
	}
	at := time.Since(p.w.trace.began) % throttlePeriod
	if at < throttlePeriod/10 {
		return
	}
	p.mu.Lock()
	p.slowUntil = time.Now().Add(throttlePeriod - at)
	p.mu.Unlock()
	time.Sleep(throttlePeriod - at)
}

// awaitProcess waits until the process at a place of the network runs.
func (w *world) awaitProcess(at int) {
	if at >= 1 && at <= len(w.nodes) {
		w.nodes[at-1].cpu.awaitProcess()
	}
}

// spend returns when the processor has done a step of work.
func (p *cpu) spend(cost time.Duration, ofPartition bool) {
	p.awaitProcess()
	p.mu.Lock()
	if p.speed == 0 {
		p.mu.Unlock()
		return
	}
	if ofPartition {
		cost *= time.Duration(p.weight)
	}
	p.advance()
	p.spent += cost
	j := job{p.served + cost, make(chan struct{})}
	at, _ := slices.BinarySearchFunc(p.jobs, j, func(a, b job) int { return cmp.Compare(a.end, b.end) })
	p.jobs = slices.Insert(p.jobs, at, j)
	p.schedule()
	p.mu.Unlock()
	<-j.done
}

// advance gives the jobs the time since its last call. The caller holds p.mu.
func (p *cpu) advance() {
	now := time.Now()
	if len(p.jobs) > 0 {
		p.served += time.Duration(float64(now.Sub(p.servedAt)) * p.speed / float64(len(p.jobs)))
	}
	p.servedAt = now
}

// schedule ends the jobs that are done, and sets the timer for the next one. The caller holds p.mu.
func (p *cpu) schedule() {
	for len(p.jobs) > 0 && (p.speed == 0 || p.jobs[0].end <= p.served) {
		close(p.jobs[0].done)
		p.jobs = slices.Delete(p.jobs, 0, 1)
	}
	if len(p.jobs) == 0 {
		return
	}
	left := p.jobs[0].end - p.served + 1 // advance rounds down
	wait := time.Duration(float64(left) * float64(len(p.jobs)) / p.speed)
	if p.timer == nil {
		p.timer = time.AfterFunc(wait, p.onTimer)
		return
	}
	p.timer.Reset(wait)
}

func (p *cpu) onTimer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.advance()
	p.schedule()
}

// awaitTurn delays a goroutine whose timer has expired. Go runs it when the time slice of the running one ends.
func (p *cpu) awaitTurn() {
	p.awaitProcess()
	p.mu.Lock()
	busy, speed := len(p.jobs) > 0, p.speed
	p.mu.Unlock()
	if busy {
		time.Sleep(time.Duration(p.w.rand("processor").Float64() * float64(timeSlice) / speed))
	}
}

// wasSlowWithin reports whether work has taken time within the last d.
func (p *cpu) wasSlowWithin(d time.Duration) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.speed > 0 || time.Since(p.slowUntil) <= d
}

// used returns the sum of the costs of all steps so far.
func (p *cpu) used() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.spent
}

// spend charges a step to the node's processor. The goroutines of a killed node end without it.
func (r *run) spend(cost time.Duration, ofPartition bool) {
	if !r.ended() {
		r.cpu.spend(cost, ofPartition)
	}
}

// onWork is raftgroup.Options.OnWork.
func (r *run) onWork(w raftgroup.Work) {
	switch w.Kind {
	case raftgroup.WorkTicker:
		r.cpu.awaitTurn()
	case raftgroup.WorkPass:
		cost := costPass + time.Duration(w.Ticks)*costTick + time.Duration(w.Messages)*costMessage
		r.spend(cost+time.Duration(w.Events)*costEvent, !w.Priority)
	case raftgroup.WorkApply:
		r.spend(time.Duration(w.Events)*costApply, !w.Priority)
	}
}

// isOfPartition reports whether a file or directory belongs to one partition.
func isOfPartition(name string) bool {
	rest, ok := strings.CutPrefix(name, "data/replicas/")
	return ok && !strings.HasPrefix(rest, "meta.")
}

// starve leaves one node, or every second time all, between a tenth and a hundredth of a core. Each partition costs as
// much as up to 50.
func (f *fault) starve(n *node) {
	nodes := []*node{n}
	if f.n%2 == 0 {
		nodes = f.w.nodes
	}
	for _, n := range nodes {
		n.cpu.set(1/float64(10+f.n%91), 1+f.n/200%50)
	}
	f.last()
	for _, n := range nodes {
		n.cpu.set(0, 0)
	}
}
