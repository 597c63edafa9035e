package raftlog

import (
	"cmp"
	"math"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// The sync of a light append waits for all bytes that the disk has got before it. So while there are light appends,
// both loops give the disk only one step of bytes at a time, and sync it before the next one.

const (
	// stepsFor is how long the steps last after a light append.
	stepsFor = 5 * time.Second
	// defaultLeastStep is the size below which a step costs more than it saves.
	defaultLeastStep = 256 << 10
	// A step takes leastStepTime, and as long as stepSyncs of the fastest writes. So its sync costs little throughput.
	leastStepTime, stepSyncs = 8 * time.Millisecond, 16
	// mostSteps bounds the steps for the bytes that wait together. So they grow with the queue.
	mostSteps = 8
	// firstStepRate is the speed that a disk is taken to have until it is measured.
	firstStepRate = 256 << 20
)

type lightAppend struct {
	replica ident.ReplicaID
	at      time.Time
}

// noteWeight begins and ends the steps. Each load begins with light appends, so the steps end as soon as that replica
// has heavy records. Otherwise a burst would pay for them without any other client.
func (l *Log) noteWeight(a *Append) {
	switch last := l.lastLight.Load(); {
	case a.Light:
		l.lastLight.Store(&lightAppend{a.Replica, time.Now()})
	case last != nil && last.replica == a.Replica && len(a.Entries) > 0 && a.Entries[0].Summed > 0:
		l.lastLight.CompareAndSwap(last, nil)
	}
}

// stepTime returns for how long heavy appends may occupy the disk at a time, or 0 for no limit.
func (l *Log) stepTime() time.Duration {
	if last := l.lastLight.Load(); last == nil || time.Since(last.at) > stepsFor || l.opts.StepTime > 0 {
		return l.opts.StepTime
	}
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	return max(leastStepTime, stepSyncs*l.stats.FastestWrite)
}

// leastStep returns the smallest step for so many waiting bytes.
func (l *Log) leastStep(waiting int64) int64 {
	if l.opts.StepTime > 0 {
		return l.opts.LeastStep
	}
	return max(l.opts.LeastStep, waiting/mostSteps)
}

// stepper sizes the steps of one loop.
type stepper struct {
	// rate is the recent speed of its steps, in bytes a second.
	rate float64
}

func (s *stepper) size(stepTime time.Duration, least int64) int64 {
	s.rate = cmp.Or(s.rate, firstStepRate)
	return max(int64(s.rate*stepTime.Seconds()), least) &^ (vfs.BlockBytes - 1)
}

// measure takes the result of a step of some size. A short one says little about the disk's speed, unless it was fast
// or has exceeded its time.
func (s *stepper) measure(size, stored int64, stepTime, took time.Duration) {
	rate := float64(stored) / max(took, time.Microsecond).Seconds()
	if stored > 0 && (2*stored >= size || rate > s.rate || took > stepTime) {
		s.rate = math.Sqrt(s.rate * max(rate, s.rate/16)) // one stall of the disk changes little
	}
}

// writeInSteps encodes and flushes ops step by step. If there are several, each begins with the light appends,
// also with those that have come meanwhile.
func (l *Log) writeInSteps(ops []op, stepTime time.Duration) {
	var waiting int64
	for i := range ops {
		waiting += ops[i].loggedBytes()
	}

	for len(ops) > 0 {
		step := l.w.steps.size(stepTime, l.leastStep(waiting))
		if waiting > step {
			ops = l.encodeLight(ops)
		}
		var stored int64
		for ; len(ops) > 0 && stored <= step; ops = ops[1:] {
			stored += ops[0].loggedBytes()
			l.encode(&ops[0])
		}

		began := time.Now()
		l.flush()
		l.w.steps.measure(step, stored, stepTime, time.Since(began))
	}
}

// encodeLight encodes the appends of the replicas that have a light one, from ops and then from the queue. It returns
// the other ops.
func (l *Log) encodeLight(ops []op) []op {
	light := map[ident.ReplicaID]bool{0: true} // no append passes a record of the node, or a creation
	var first []op
	take := func(o op) bool {
		if light[o.replica] {
			first = append(first, o)
		}
		return light[o.replica]
	}

	// All ops of such a replica come along, in their order (rule O9).
	l.mu.Lock()
	for _, list := range [][]op{ops, l.waiting} {
		for i := range list {
			if o := &list[i]; o.kind == opAppend && o.app.Light {
				light[o.replica] = true
			}
		}
	}
	ops = slices.DeleteFunc(ops, take)
	l.waiting = slices.DeleteFunc(l.waiting, take)
	l.mu.Unlock()

	l.encodeAll(first)
	return ops
}

// loggedBytes returns about what the sync loop writes for the entries of an op.
func (o *op) loggedBytes() (n int64) {
	if o.kind == opAppend {
		for i := range o.app.Entries {
			n += entryBytes(&o.app.Entries[i])
		}
	}
	return n - blockBytes(o.refs)
}

// storeInSteps is store for steps that take about so long. writes begin with the largest, which goes last.
func (d *dataLoop) storeInSteps(writes []*fileWrite, stepTime time.Duration) {
	var waiting int64
	for _, w := range writes {
		waiting += w.bytes
	}

	slices.Reverse(writes)
	for len(writes) > 0 {
		step := d.steps.size(stepTime, d.l.leastStep(waiting))
		n, bytes := 1, writes[0].bytes
		for n < len(writes) && bytes+writes[n].bytes <= step {
			bytes += writes[n].bytes
			n++
		}
		writes[0].step = step // it alone can have more

		stored, took := d.store(writes[:n])
		d.steps.measure(step, stored, stepTime, took)
		writes = writes[n:]
	}
}

// writeInSteps writes whole blocks, with a sync before each further step.
func (w *fileWrite) writeInSteps(parts [][]byte, at int64) error {
	if w.step == 0 {
		return w.file.WriteBlocks(parts, at)
	}

	for parts = vfs.Skip(parts, 0); len(parts) > 0; {
		if w.unsynced >= w.step {
			if err := w.syncFile(); err != nil {
				return err
			}
		}
		first, n := front(parts, w.step-w.unsynced)
		if err := w.file.WriteBlocks(first, at); err != nil {
			return err
		}
		parts = vfs.Skip(parts, int(n))
		at += n
		w.unsynced += n
	}
	return nil
}

// front returns a new list with the first bytes of parts, at most so many, and their number.
func front(parts [][]byte, most int64) (first [][]byte, n int64) {
	for _, p := range parts {
		p = p[:min(int64(len(p)), most-n)]
		first = append(first, p)
		n += int64(len(p))
		if n == most {
			break
		}
	}
	return first, n
}
