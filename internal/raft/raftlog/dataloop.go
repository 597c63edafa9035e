package raftlog

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
)

// maxRoundFiles bounds the files that one round syncs. The replicas with the most bytes take part.
const maxRoundFiles = 16

// dataLoop stands in front of the sync loop. It writes the blocks of entries to their places, syncs the files, and
// only then hands the appends on (rule O1). Log.mu guards its queue.
type dataLoop struct {
	l       *Log
	cond    sync.Cond
	waiting []op
	// held counts the ops of each replica that wait here or are in the current round. While there are any, the
	// replica's later ops come here, too (rule O9).
	held map[ident.ReplicaID]int
	// queued has, for each replica, the bytes with places that wait for the sync loop and have not passed this one.
	queued map[ident.ReplicaID]int64
	// ended: the log is closing, and the sync loop has got all ops.
	ended bool
	// steps belongs to the loop.
	steps stepper
}

// takes queues o if it must pass this loop. Log.mu is held.
func (d *dataLoop) takes(o *op) bool {
	if d.held[o.replica] == 0 && !d.begins(o) {
		return false
	}
	d.hold(o)
	d.cond.Signal()
	return true
}

func (d *dataLoop) hold(o *op) {
	d.held[o.replica]++
	d.waiting = append(d.waiting, *o)
}

// begins reports whether a replica has enough bytes for a run with o. Those count, too, that still wait for the sync
// loop, and it takes them back from there. So small batches are written once only if the disk makes them wait.
func (d *dataLoop) begins(o *op) bool {
	l, id, bytes := d.l, o.replica, o.placedBytes()
	if bytes == 0 || !l.opts.WriteOnce {
		return false
	}
	queued := d.queued[id]
	if queued+bytes < l.opts.LeastRun {
		d.queued[id] += bytes
		return false
	}
	if queued > 0 {
		delete(d.queued, id)
		d.takeBack(id)
	}
	return true
}

// takeBack takes the ops of a replica from the queue of the sync loop, after the last one that has passed (rule O9).
func (d *dataLoop) takeBack(id ident.ReplicaID) {
	all, from := d.l.waiting, 0
	for i := range all {
		if all[i].replica == id && all[i].passed {
			from = i + 1
		}
	}
	rest := slices.DeleteFunc(all[from:], func(o op) bool {
		back := o.replica == id
		if back {
			d.hold(&o)
		}
		return back
	})
	d.l.waiting = all[:from+len(rest)]
}

// run does round after round until Close.
func (d *dataLoop) run() {
	for ops := d.collect(); len(ops) > 0; ops = d.collect() {
		writes, others := d.choose(ops)
		d.handOn(others)

		if stepTime := d.l.stepTime(); stepTime > 0 {
			d.storeInSteps(writes, stepTime)
		} else {
			d.store(writes)
		}
	}
}

// store makes the blocks of some replicas durable, and hands their ops on. It returns the size of these blocks.
func (d *dataLoop) store(writes []*fileWrite) (stored int64, took time.Duration) {
	if len(writes) == 0 {
		return 0, 0
	}

	// All writes come before all syncs, so that the files share one commit of the file system's journal.
	began := time.Now()
	inParallel(writes, (*fileWrite).write)
	invariant.Point("raftlog/blocks-written")
	inParallel(writes, (*fileWrite).sync)
	invariant.Point("raftlog/blocks-synced")
	took = time.Since(began)

	var done []op
	for _, w := range writes {
		bytes := w.finish()
		d.count(bytes)
		stored += bytes
		done = append(done, w.ops...)
	}

	// If no place was used, the time is not that of the disk.
	if stored > 0 {
		d.l.timeWrite(took)
	}
	d.handOn(done)
	return stored, took
}

// collect waits for ops and takes all. It returns none when the log is closing and none are left.
func (d *dataLoop) collect() []op {
	l := d.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(d.waiting) == 0 && !l.closing {
		d.cond.Wait()
	}
	ops := d.waiting
	d.waiting = nil
	if len(ops) == 0 {
		d.ended = true
		l.cond.Signal()
	}
	return ops
}

// choose divides the ops by replica. Those of a replica that does not take part in the round are the others: the log
// gets their entries whole.
func (d *dataLoop) choose(ops []op) (writes []*fileWrite, others []op) {
	of := make(map[ident.ReplicaID]*fileWrite)
	for _, o := range ops {
		w := of[o.replica]
		if w == nil {
			w = &fileWrite{opts: &d.l.opts, r: d.l.lookup(o.replica)}
			of[o.replica] = w
			writes = append(writes, w)
		}
		w.ops = append(w.ops, o)
	}
	for _, w := range writes {
		w.findRuns()
	}
	slices.SortStableFunc(writes, func(a, b *fileWrite) int { return cmp.Compare(b.bytes, a.bytes) })
	n := 0
	if d.l.Err() == nil && !d.l.opts.Crowded() {
		for n < min(len(writes), maxRoundFiles) && writes[n].bytes > 0 {
			n++
		}
	}
	for _, w := range writes[n:] {
		others = append(others, w.ops...)
	}
	return writes[:n], others
}

// handOn gives ops to the sync loop.
func (d *dataLoop) handOn(ops []op) {
	l := d.l
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range ops {
		id := ops[i].replica
		ops[i].passed = true
		d.held[id]--
		if d.held[id] == 0 {
			delete(d.held, id)
		}
		l.queue(&ops[i])
	}
}

// count adds the sync of a file that got so many bytes to the Stats.
func (d *dataLoop) count(bytes int64) {
	if bytes == 0 {
		return
	}
	d.l.statsMu.Lock()
	defer d.l.statsMu.Unlock()
	d.l.stats.PlacedBytes += uint64(bytes)
	d.l.stats.PlacedSyncs++
}

// inParallel calls fn with each of writes, and returns when all calls have.
func inParallel(writes []*fileWrite, fn func(*fileWrite)) {
	var wg sync.WaitGroup
	for _, w := range writes[1:] {
		wg.Go(func() { fn(w) })
	}
	fn(writes[0])
	wg.Wait()
}
