package raftlog

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// Log is a node's write-ahead log. Its methods may be called from any goroutine.
type Log struct {
	opts Options
	fs   vfs.FS
	log  *slog.Logger

	// durable is the highest LSN known durable. Only the sync loop moves it.
	durable atomic.Uint64
	// pressed: the files take more than half of MaxBytes, so a Trim is written at once.
	pressed atomic.Bool
	// spaceAsked: FreeSpace was called, and the sync loop has not acted on it yet.
	spaceAsked atomic.Bool
	// writing is when the running write of a batch began, as the time since processStart. It is 0 between writes.
	writing atomic.Int64
	// lastLight is the last light append, or nil.
	lastLight atomic.Pointer[lightAppend]
	// wantsParity is set by UseParity.
	wantsParity atomic.Bool

	recovery Recovery
	failed   chan struct{}
	stopped  chan struct{} // closed when the sync loop has ended

	// mu guards the queues of the two loops. It is held for moments only.
	mu         sync.Mutex
	cond       sync.Cond
	waiting    []op
	trims      []*replica
	wake       bool
	closing    bool
	readOnly   bool  // it never changes
	err        error // set once
	pressure   func([]Holder, bool)
	corruption func(ident.ReplicaID, error)

	// repMu guards the map and node; the sync loop, their only writer, reads them without.
	repMu    sync.RWMutex
	replicas map[ident.ReplicaID]*replica
	node     []byte

	// badOutside has a *vfs.BadBlocks by the path of each file outside the log for which a read has failed.
	badOutside sync.Map

	statsMu sync.Mutex
	stats   Stats

	data dataLoop
	w    writer
}

// opKind is the kind of an op.
type opKind uint8

const (
	opAppend opKind = iota
	opCreate
	opRemove
	opNode
	opWhole
	opCall
)

// op waits for the sync loop.
type op struct {
	kind    opKind
	app     *Append
	cs      []Creation
	replica ident.ReplicaID // 0 for opCreate, opNode and opCall
	blob    []byte
	from    ident.Index  // of opWhole
	call    func() error // of opCall
	done    func(error)

	// passed: it has passed the data loop.
	passed bool
	// checked: it is an append whose entries have their checksums.
	checked bool
	// The data loop sets these for an append. refs refer to durable blocks, and count in the flight of placer.
	refs   []reference
	placer *replica
}

// placedBytes returns the size of the entries that have places.
func (o *op) placedBytes() (n int64) {
	if o.kind == opAppend {
		for i := range o.app.Places {
			n += int64(len(o.app.entry(o.app.Places[i].Index).Data))
		}
	}
	return n
}

func (o *op) finish(err error) {
	if o.placer != nil {
		o.placer.landed()
	}
	switch {
	case o.kind == opAppend && o.app.Done != nil:
		o.app.Done(err)
	case o.done != nil:
		o.done(err)
	}
}

// enqueue hands o to one of the loops, or finishes it here if the log has been closed.
func (l *Log) enqueue(o op) {
	l.mu.Lock()
	if l.closing {
		l.mu.Unlock()
		o.finish(ErrClosed)
		return
	}
	if !l.data.takes(&o) {
		l.queue(&o)
	}
	l.mu.Unlock()
}

// queue hands o to the sync loop. mu is held.
func (l *Log) queue(o *op) {
	l.waiting = append(l.waiting, *o)
	if o.kind != opAppend || !o.app.Lazy {
		l.wake = true
		l.cond.Signal()
	}
}

// Nudge has the log write the lazy appends. It returns before they are written.
func (l *Log) Nudge() {
	l.mu.Lock()
	if len(l.waiting) > 0 && !l.wake {
		l.wake = true
		l.cond.Signal()
	}
	l.mu.Unlock()
}

// Append enqueues a and returns. It may replace the Data of a's entries with copies. a must not be changed before Done,
// its entries' Data never. Done gets ErrUnknownReplica, ErrQuarantined or ErrTooLarge if
// the record was refused, an error that is ErrFailed if the log has failed,
// and, on the caller's goroutine, ErrClosed after Close.
func (l *Log) Append(a *Append) {
	for i := 1; i < len(a.Entries); i++ {
		if a.Entries[i].Index != a.Entries[0].Index+ident.Index(i) {
			invariant.Check(false, "raftlog: replica %d: entries %d and %d in one append are not adjacent",
				a.Replica, a.Entries[i-1].Index, a.Entries[i].Index)
		}
	}
	if a.Install != nil && len(a.Entries) > 0 {
		invariant.Check(a.Entries[0].Index == a.Install.Index+1,
			"raftlog: replica %d: entry %d follows the install of %d", a.Replica, a.Entries[0].Index, a.Install.Index)
	}

	// The work for each byte is done here if possible, because a node has many callers and only one sync loop.
	o := op{kind: opAppend, app: a, replica: a.Replica}
	if isRun := l.opts.WriteOnce && o.placedBytes() >= l.opts.LeastRun; !isRun {
		o.checked = checkSums(a.Entries) == nil // otherwise the sync loop finds the error, too
	}
	l.noteWeight(a)
	if !a.Own {
		detachSmall(a.Entries)
	}
	l.enqueue(o)
}

// await runs o and waits for it.
func (l *Log) await(o op) error {
	done := make(chan error, 1)
	o.done = func(err error) { done <- err }
	l.enqueue(o)
	return <-done
}

// onSyncLoop runs fn when the index has all frames so far, and waits until those that fn adds are durable.
func (l *Log) onSyncLoop(fn func() error) error { return l.await(op{kind: opCall, call: fn}) }

// Create makes the replicas durable, all with one sync. If one exists
// (ErrExists) or is too large, none is made; a crash may leave only the first ones.
func (l *Log) Create(cs []Creation) error {
	if len(cs) == 0 {
		return nil
	}
	own := make([]Creation, len(cs))
	for i, c := range cs {
		if len(c.Info) > MaxInfoBytes {
			return fmt.Errorf("create replica %d: info of %d bytes: %w", c.Replica, len(c.Info), ErrTooLarge)
		}
		invariant.Check(c.Replica != 0, "raftlog: create replica 0 of group %d", c.Group)
		c.Info = slices.Clone(c.Info)
		own[i] = c
	}
	return l.await(op{kind: opCreate, cs: own})
}

// Remove ends the replica durably: its records are void.
func (l *Log) Remove(r ident.ReplicaID) error { return l.await(op{kind: opRemove, replica: r}) }

// PutNode replaces the node-wide record. done is called like Append.Done and may be nil.
func (l *Log) PutNode(blob []byte, done func(error)) {
	if done == nil {
		done = func(error) {}
	}
	if len(blob) > MaxNodeBytes {
		done(fmt.Errorf("node record of %d bytes: %w", len(blob), ErrTooLarge))
		return
	}
	l.enqueue(op{kind: opNode, blob: slices.Clone(blob), done: done})
}

// NodeBlob returns the latest durable node-wide record, nil if there is none. It must not be changed.
func (l *Log) NodeBlob() []byte {
	l.repMu.RLock()
	defer l.repMu.RUnlock()
	return l.node
}

// lookup returns the replica or nil.
func (l *Log) lookup(id ident.ReplicaID) *replica {
	l.repMu.RLock()
	defer l.repMu.RUnlock()
	return l.replicas[id]
}

// all returns every replica known, in no order.
func (l *Log) all() []*replica {
	l.repMu.RLock()
	defer l.repMu.RUnlock()
	return slices.AppendSeq(make([]*replica, 0, len(l.replicas)), maps.Values(l.replicas))
}

// Creations returns the live replicas, by id. Quarantined ones are among them; one whose creation
// record is corrupt has only its ids. Info must not be changed.
func (l *Log) Creations() []Creation {
	var cs []Creation
	for _, r := range l.all() {
		r.mu.Lock()
		switch {
		case r.removed:
		case r.creation != nil:
			cs = append(cs, *r.creation)
		case r.corruption != nil: // else it is not durable yet
			cs = append(cs, Creation{Replica: r.id, Group: r.group})
		}
		r.mu.Unlock()
	}
	slices.SortFunc(cs, func(a, b Creation) int { return cmp.Compare(a.Replica, b.Replica) })
	return cs
}

// Trim frees the entries up to index to. Readers do not see them any more at once; the record is
// written with the next batch. If a crash loses it, the log has more entries than necessary.
func (l *Log) Trim(id ident.ReplicaID, to ident.Index) {
	r := l.lookup(id)
	if r == nil {
		return
	}
	r.mu.Lock()
	to = min(to, r.last())
	term, err := r.term(to)
	if to <= r.base || err != nil || r.removed {
		r.mu.Unlock()
		return
	}
	r.base, r.baseTerm = to, term
	queued := r.trimQueued
	r.trimQueued = true
	r.mu.Unlock()
	if queued {
		return
	}
	l.mu.Lock()
	l.trims = append(l.trims, r)
	if l.pressed.Load() {
		l.wake = true
		l.cond.Signal()
	}
	l.mu.Unlock()
}

// FreeSpace has the log give disk space back. For some seconds it keeps at most one file for reuse, and tries to free
// all files except the active one, as it does under pressure. FreeSpace returns at once. Callers repeat it while they
// need space.
func (l *Log) FreeSpace() {
	l.spaceAsked.Store(true)
	l.wakeUp()
}

// wakeUp has the sync loop look at its files.
func (l *Log) wakeUp() {
	l.mu.Lock()
	l.wake = true
	l.cond.Signal()
	l.mu.Unlock()
}

// Holder is a replica that keeps a file from being freed.
type Holder struct {
	Replica ident.ReplicaID
	// UpTo is its last entry there, 0 if only a record of the replica itself is.
	UpTo ident.Index
}

// OnPressure sets the function that is called when old files should become free and
// cannot, with the replicas that hold the oldest one. They should checkpoint and
// Trim up to UpTo at least. urgent means that more than 7/8 of MaxBytes are taken; then they should
// keep only entries that they need. It runs on the sync loop and must not block. It is called
// again with each new file while that lasts.
func (l *Log) OnPressure(fn func(holders []Holder, urgent bool)) {
	l.mu.Lock()
	l.pressure = fn
	l.wake = true
	l.cond.Signal()
	l.mu.Unlock()
}

// OnCorruption sets the function that is called when durable records of a replica turn out to be
// unreadable while the log is open. Unless err is a LostError, the replica accepts no append any more.
// It runs on the sync loop and must not block. Corruption returns corruption that was found earlier.
func (l *Log) OnCorruption(fn func(replica ident.ReplicaID, err error)) {
	l.mu.Lock()
	l.corruption = fn
	l.mu.Unlock()
}

// Corruption returns why a replica is quarantined, nil if it is not.
func (l *Log) Corruption(id ident.ReplicaID) error {
	r := l.lookup(id)
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.corruption
}

// DurableLSN returns the highest LSN known durable.
func (l *Log) DurableLSN() uint64 { return l.durable.Load() }

// Recovery returns the findings of Open.
func (l *Log) Recovery() Recovery { return l.recovery }

// Stats returns counters and sizes as of the last batch.
func (l *Log) Stats() Stats {
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	return l.stats
}

// Failed is closed when the log has failed permanently.
func (l *Log) Failed() <-chan struct{} { return l.failed }

// Err returns why the log has failed, or nil. It is an ErrFailed, and an ErrNoSpace if the disk is full.
func (l *Log) Err() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.err
}

// fail makes err final. Called on the sync loop.
func (l *Log) fail(what string, err error) {
	if l.w.err != nil {
		return
	}
	if vfs.IsNoSpace(err) {
		err = errors.Join(ErrNoSpace, err)
	}
	err = fmt.Errorf("%w: %s: %w", ErrFailed, what, err)
	l.w.err = err
	l.mu.Lock()
	l.err = err
	l.mu.Unlock()
	close(l.failed)
	l.log.Error("raftlog failed", "err", err)
}

// Close writes all waiting operations, seals the active file and ends the log. It returns
// the error with which the log failed, if it did.
func (l *Log) Close() error {
	if l.readOnly {
		return l.releaseFiles()
	}

	l.mu.Lock()
	l.closing = true
	l.data.cond.Signal()
	l.mu.Unlock()
	<-l.stopped
	return l.Err()
}

var processStart = time.Now()

// Writing returns for how long the log has been waiting for the disk to write and sync one batch, or for room.
// It returns 0 if the log does not wait.
func (l *Log) Writing() time.Duration {
	began := l.writing.Load()
	if began == 0 {
		return 0
	}
	return time.Since(processStart) - time.Duration(began)
}

// MaxBytes returns Options.MaxBytes.
func (l *Log) MaxBytes() int64 { return l.opts.MaxBytes }
