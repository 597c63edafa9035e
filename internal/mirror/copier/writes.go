package copier

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// holdFor is how long a write waits for the cutover. Then the client gets an error after which it repeats the write.
const holdFor = 10 * time.Second

// write is a client's batch for a partition that is or was a mirror.
type write struct {
	mp    *metadata.Partition
	p     *partition.Partition
	batch record.Batch
	opt   partition.AppendOptions
	done  func(partition.AppendResult)
	// until is the end of its wait.
	until time.Time
}

// fail answers a write that is not in the log of this cluster.
func (w *write) fail(err error) {
	w.p.Refused(w.batch.Bytes()) // the producer's later batches must not overtake it
	w.done(failed(err, w.p.LogStartOffset()))
}

func failed(err error, logStart int64) partition.AppendResult {
	return partition.AppendResult{BaseOffset: -1, LogAppendTimeMs: -1, LogStartOffset: logStart, Err: err}
}

// retriable returns an error after which every client sends the batch again.
func retriable(format string, args ...any) error {
	return fmt.Errorf("%s: %w", fmt.Sprintf(format, args...), partition.ErrBusy)
}

// route is the fate of a write.
type route uint8

const (
	appendHere route = iota
	hold
	forward
	refuse
	refuseReturned
	redirect
)

// gates decides about the writes of clients, and has those that wait for a cutover.
type gates struct {
	opt    *link.Options
	copier func(name string) *Copier
	// held counts the bytes of the writes that wait for a cutover or for a source.
	held atomic.Int64

	mu sync.Mutex
	of map[ident.RaftGroupID]*gate
}

// gate has the writes of one partition, in their order. It exists until the last one has left.
type gate struct{ queue []*write }

// routeOf returns the route of a write, and the topic that it was decided by.
func (g *gates) routeOf(w *write) (route, *metadata.Topic) {
	img := g.opt.Metadata.Image()
	t := img.Topic(w.mp.Topic)
	leads, _ := w.p.Leader()
	switch {
	case t == nil || !leads:
		return redirect, t
	case t.Mirroring.Step() == metadata.Reverted, t.Mirroring.RefusesWrites() && w.batch.IsTransactional():
		return refuseReturned, t // a revert waits for open transactions, so they must not wait for it
	case t.Mirroring.RefusesWrites() || w.p.Back().State().Closed:
		return hold, t
	case w.p.MirrorEnded():
		return appendHere, t
	case !t.Mirroring.Live() && !w.p.IsMirror():
		return appendHere, t
	case !t.Mirroring.Live() || t.Mirroring.State == metadata.CuttingOver:
		return hold, t
	case img.Mirror(t.Mirroring.Mirror).Forward && !w.batch.IsTransactional() && t.Hold == nil: // rule M27
		return forward, t
	case t.Mirroring.State == metadata.Promoting:
		return hold, t
	}
	return refuse, t
}

// Append is Partition.Append for a partition that is or was a mirror. It reports whether the write waits for a cutover
// or for the source.
func (g *gates) Append(
	mp *metadata.Partition, batch []byte, opt partition.AppendOptions, done func(partition.AppendResult),
) (waits bool) {
	w := &write{mp: mp, p: g.opt.Partitions.Get(mp.RaftGroup), opt: opt, done: done}
	var err error
	if w.batch, err = record.Header(batch); err != nil || w.p == nil {
		done(failed(partition.ErrNotLeader, -1))
		return false
	}
	if route, t := g.routeOf(w); route != hold && route != forward && !g.hasQueue(mp.RaftGroup) {
		g.pass(w, route, t)
		return false
	}
	if !g.keep(w) {
		w.fail(retriable("too many writes wait for the source of %s", mp.Topic)) // rule M11
		return false
	}
	if g.hasQueue(mp.RaftGroup) || !g.send(w) {
		g.enqueue(w)
	}
	return true
}

func (g *gates) hasQueue(group ident.RaftGroupID) bool {
	if g.held.Load() == 0 {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.of[group] != nil
}

// keep copies the batch of a write that waits. It returns false if there is no room for it.
func (g *gates) keep(w *write) bool {
	size, done := int64(w.batch.Size()), w.done
	if held := g.held.Add(size); held > g.opt.HeldBytes && held > size {
		g.held.Add(-size)
		return false
	}
	w.batch, _ = record.Header(bytes.Clone(w.batch.Bytes())) // the same bytes had a header before
	w.until = time.Now().Add(holdFor)
	if w.opt.Timeout > 0 {
		w.until = time.Now().Add(min(holdFor, w.opt.Timeout))
	}
	w.done = func(res partition.AppendResult) {
		g.held.Add(-size)
		done(res)
	}
	return true
}

// send sends a write on its way. It returns false if the write must wait.
func (g *gates) send(w *write) bool {
	route, t := g.routeOf(w)
	return g.pass(w, route, t)
}

func (g *gates) pass(w *write, route route, t *metadata.Topic) bool {
	switch route {
	case appendHere:
		w.p.Append(w.batch.Bytes(), w.opt, w.done)
	case refuse:
		w.fail(t.Mirrored())
	case refuseReturned:
		w.fail(t.Returned())
	case redirect:
		w.fail(partition.ErrNotLeader)
	case forward:
		if c := g.copier(t.Mirroring.Mirror); c != nil {
			return c.forward(w)
		}
		w.fail(retriable("the mirror %s is starting", t.Mirroring.Mirror))
	case hold:
		return false
	}
	return true
}

func (g *gates) enqueue(w *write) {
	g.mu.Lock()
	defer g.mu.Unlock()
	q := g.of[w.mp.RaftGroup]
	if q == nil {
		q = &gate{}
		g.of[w.mp.RaftGroup] = q
		go g.drain(g.opt.Life, w.mp.RaftGroup, q, w.p)
	}
	q.queue = append(q.queue, w)
}

// drain sends the writes of a gate when they may go on. It ends after the last one.
func (g *gates) drain(ctx context.Context, group ident.RaftGroupID, q *gate, p *partition.Partition) {
	moved := make(chan struct{}, 1)
	watcher := partition.NewWatcher(func() { task.Nudge(moved) })
	p.Watch(watcher)
	defer p.Unwatch(watcher)
	for w := g.head(group, q, false); w != nil; w = g.head(group, q, true) {
		for waits := true; waits; {
			image := g.opt.Metadata.Changed()
			if g.send(w) {
				break
			}
			select {
			case <-moved:
			case <-image:
			case <-time.After(time.Until(w.until)):
				w.fail(retriable("the cutover or revert of %s is under way", w.mp.Topic))
				waits = false
			case <-ctx.Done():
				w.fail(partition.ErrNotLeader)
				waits = false
			}
		}
	}
}

// head returns the first write of a gate, after it has removed the one before. Without one, it removes the gate.
func (g *gates) head(group ident.RaftGroupID, q *gate, next bool) *write {
	g.mu.Lock()
	defer g.mu.Unlock()
	if next {
		q.queue[0], q.queue = nil, q.queue[1:]
	}
	if len(q.queue) == 0 {
		delete(g.of, group)
		return nil
	}
	return q.queue[0]
}
