package raftlog

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// writer is the state of the sync loop. Only the loop touches it, and Open before the loop starts.
type writer struct {
	files    []*logFile // oldest first; the last one is active, if active is not nil
	active   *logFile   // nil after a recovery until the first write
	spare    []string   // paths of files to reuse
	nodeAt   *logFile   // holds the latest node record, of nodeCost bytes
	nodeCost int64
	// nodeCorruption: while replaying, the latest node record is unreadable.
	nodeCorruption error
	holes          holes
	// closing is that of the newest file, once that takes no more frames.
	closing closing
	// unused are the paths of files that the replay has left out, and lastNumber is the highest number of any file.
	unused     []string
	lastNumber uint64
	err        error // as Log.err

	progress progressFile

	// parity: the active file and all new ones have stripes.
	parity  bool
	stripes striping

	lsn uint64 // last one given
	// The batch at work: frames encoded, for active from its end on.
	batch  batch
	zeros  []byte // zeroAhead's
	frames []frame
	spans  []span // the frames' spans point into it
	dones  []completion
	foot   footer // records of all frames of active, those in batch included
	cache  tailCache
	steps  stepper
	move   *move  // relocation at work
	moved  uint64 // number of the last file relocated: once is enough
	// pressedAt is the oldest and the newest file at the last OnPressure call.
	pressedAt [2]uint64
	// savesUntil is the end of the last FreeSpace.
	savesUntil time.Time
	// retiresAfter is the end of a retirePause.
	retiresAfter time.Time
	// purgedBelow is the number of the first file after the last call of Purge.
	// others counts the frames that may end the life of an entry.
	purgedBelow, others uint64
	// mayWait: Open has succeeded and the wait can be ended, so a full disk makes the loop wait (awaitRoom).
	mayWait bool
}

// completion is called after the batch, with the batch's error if err is nil.
type completion struct {
	op  op
	err error
}

// syncLoop writes batch after batch until Close.
func (l *Log) syncLoop() {
	defer close(l.stopped)
	var later sync.WaitGroup
	stop := make(chan struct{})
	later.Go(func() { l.syncProgressLater(stop) })

	var ops []op
	var trims []*replica
	for more := true; more; {
		ops, trims, more = l.collect(ops, trims)
		l.encodeTrims(trims)
		l.encodeMove(len(ops) > 0)
		if stepTime := l.stepTime(); stepTime > 0 {
			l.writeInSteps(ops, stepTime)
		} else {
			l.encodeAll(ops)
		}
		l.flush()
		l.maintain()
		clear(ops)
		clear(trims)
	}
	close(stop)
	later.Wait()
	l.shutdown()
}

// collect waits for work and takes all there is. The slices are the last ones, for reuse.
func (l *Log) collect(ops []op, trims []*replica) ([]op, []*replica, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for !l.wake && !l.data.ended && l.w.move == nil {
		l.cond.Wait()
	}
	l.wake = false
	clear(l.data.queued)
	ops, l.waiting = l.waiting, ops[:0]
	trims, l.trims = l.trims, trims[:0]
	return ops, trims, !l.data.ended
}

// shutdown seals the active file, so that the next Open need not scan it, and closes all.
func (l *Log) shutdown() {
	l.finishRemoved()
	if l.w.active != nil && l.w.err == nil {
		if err := l.seal(); err != nil {
			l.fail("seal "+l.w.active.path, err)
		}
	}
	if l.w.err == nil {
		l.writeProgress(true)
	}
	if err := l.w.progress.use(nil); err != nil {
		l.fail("close the progress", err)
	}
	for _, f := range l.w.files {
		if err := errors.Join(f.endDirect(), f.release()); err != nil {
			l.fail("close "+f.path, err)
		}
	}
}

func (l *Log) encodeAll(ops []op) {
	for i := range ops {
		l.encode(&ops[i])
	}
}

// encode puts one op into the batch, or refuses it. After a failure it refuses every op, because
// later ops may build on refused ones.
func (l *Log) encode(o *op) {
	if l.w.err != nil {
		l.w.dones = append(l.w.dones, completion{*o, l.w.err})
		return
	}
	var err error
	switch o.kind {
	case opAppend:
		err = l.encodeAppend(o)
	case opCreate:
		err = l.encodeCreate(o.cs)
	case opRemove:
		err = l.encodeRemove(o.replica)
	case opNode:
		err = l.put(&frame{kind: kindNode, flags: hasBlob, blob: o.blob})
	case opWhole:
		err = l.encodeWhole(o.replica, o.from)
	case opCall:
		l.flush()
		err = o.call()
	}
	l.w.dones = append(l.w.dones, completion{*o, err})
}

func (l *Log) encodeAppend(o *op) error {
	a := o.app
	r := l.replicas[a.Replica]
	switch {
	case r == nil || r.gone:
		return fmt.Errorf("append to replica %d: %w", a.Replica, ErrUnknownReplica)
	case r.corruption != nil:
		return fmt.Errorf("append to replica %d: %w: %w", a.Replica, ErrQuarantined, r.corruption)
	}
	if !o.checked {
		if err := checkSums(a.Entries); err != nil {
			l.foundCorruption(r, a.Entries[0].Index, err)
			return err
		}
	}
	f := frame{kind: kindAppend, flags: hasHardState, group: r.group, replica: r.id, install: a.Install}
	f.votes = a.HardState.Term != r.hs.Term || a.HardState.Vote != r.hs.Vote
	base, last := r.loggedBase, r.encLast
	if a.Install != nil {
		if len(a.Install.Info) > MaxInfoBytes {
			return fmt.Errorf("append to replica %d: install info of %d bytes: %w", r.id, len(a.Install.Info),
				ErrTooLarge)
		}
		f.flags |= hasInstall
		base, last = a.Install.Index, a.Install.Index
	}
	if n := len(a.Entries); n > 0 {
		if first := a.Entries[0].Index; first <= base || first > last+1 {
			invariant.Check(false, "raftlog: replica %d: append from %d to a log of %d to %d", r.id, first, base+1,
				last)
		}
		last = a.Entries[n-1].Index
	}
	if a.HardState.Commit > last {
		invariant.Check(false, "raftlog: replica %d: commit %d with last index %d", r.id, a.HardState.Commit, last)
	}
	for from := 0; ; {
		to := from + entriesPerFrame(a.Entries[from:], l.opts.frameBytes())
		f.hs, f.entries, f.n = a.HardState, a.Entries[from:to], uint32(to-from)
		if to > from {
			last = a.Entries[to-1].Index
			f.first, f.lastTerm, f.hs.Commit = a.Entries[from].Index, a.Entries[to-1].Term, min(f.hs.Commit, last)
			f.refer(between(o.refs, f.first, last))
		}
		if err := l.put(&f); err != nil {
			return err
		}
		r.encLast = last
		if to == len(a.Entries) {
			return nil
		}
		from, f.flags, f.install = to, hasHardState, nil
	}
}

// entriesPerFrame returns how many of entries, at least one, go into a frame for most bytes of them.
func entriesPerFrame(entries []Entry, most int64) int {
	size := int64(0)
	for i := range entries {
		size += entryBytes(&entries[i])
		if size > most && i > 0 {
			return i
		}
	}
	return len(entries)
}

func (l *Log) encodeCreate(cs []Creation) error {
	for i, c := range cs {
		if l.replicas[c.Replica] != nil {
			return fmt.Errorf("create replica %d: %w", c.Replica, ErrExists)
		}
		for _, other := range cs[:i] {
			if other.Replica == c.Replica {
				return fmt.Errorf("create replica %d twice: %w", c.Replica, ErrExists)
			}
		}
	}
	for i := range cs {
		f := frame{kind: kindCreate, flags: hasCreation, group: cs[i].Group, replica: cs[i].Replica, creation: &cs[i]}
		// Known to this loop from now on, to readers once creation is set.
		r := l.addReplica(cs[i].Replica, cs[i].Group)
		r.encLast, r.loggedBase = cs[i].First, cs[i].First
		if err := l.put(&f); err != nil {
			return err
		}
	}
	return nil
}

func (l *Log) encodeRemove(id ident.ReplicaID) error {
	r := l.replicas[id]
	if r == nil || r.gone {
		return fmt.Errorf("remove replica %d: %w", id, ErrUnknownReplica)
	}
	r.gone = true
	return l.put(&frame{kind: kindRemove, group: r.group, replica: id})
}

// encodeTrims writes where the logs of the trimmed replicas now begin.
func (l *Log) encodeTrims(trims []*replica) {
	for _, r := range trims {
		r.mu.Lock()
		base, term := r.base, r.baseTerm
		r.trimQueued = false
		r.mu.Unlock()
		if r.gone || r.removed || base <= r.loggedBase {
			continue
		}
		f := frame{kind: kindTrim, flags: hasBase, group: r.group, replica: r.id, base: base, baseTerm: term}
		if l.put(&f) != nil {
			return // the log has failed
		}
	}
}

// put encodes f into the batch, beginning a new file first if it does not fit.
func (l *Log) put(f *frame) error {
	w := &l.w
	body := f.bodyBytes()
	f.size = frameSize(body)
	outside := blockBytes(f.refs)
	whole := f.size + outside // rule O10
	if whole > maxFrameBytes {
		return fmt.Errorf("frame of %d bytes for replica %d: %w", whole, f.replica, ErrTooLarge)
	}
	if w.batch.frames() > 0 && w.batch.frames()+f.size > maxBatchBytes {
		l.flush()
	}
	if w.err == nil && whole+w.stripeCost(f.size) > w.room()-maxFooterRecord {
		l.flush()
		l.roll(whole)
	}
	if w.err != nil {
		return w.err
	}

	if w.parity {
		w.enterStripe(f.size)
	}
	w.lsn++
	if f.kind != kindRelocate && f.kind != kindNode {
		w.others++
	}
	f.lsn, f.durable = w.lsn, l.durable.Load()
	f.off = w.position()
	w.active.outside += outside
	start := len(w.spans)
	if f.flags&hasCorruption == 0 {
		for e, ref := range f.each {
			w.spans = addSpan(w.spans, start, e, f.wholeBytes(e, ref))
		}
		f.spans = w.spans[start:len(w.spans):len(w.spans)]
	}
	w.batch.grow(int(f.size))
	w.batch.buf = appendFrame(w.batch.buf, f, w.active.epoch, &w.batch.gaps)
	w.foot.add(f)
	w.frames = append(w.frames, *f)
	return nil
}

// room returns the bytes that the active file has left behind the batch and the footer.
func (w *writer) room() int64 {
	f := w.active
	if f == nil {
		return 0
	}
	return f.size - f.end - f.outside - w.batch.frames() - int64(len(w.foot.buf))
}

// flush makes the batch durable: one write, one sync; then the progress is written, then the index moves, then
// each Done runs. After a failure it only runs the Dones.
func (l *Log) flush() {
	w := &l.w
	if len(w.frames) > 0 && w.err == nil {
		l.writing.Store(int64(time.Since(processStart)))
		l.write()
		if w.err == nil {
			l.recordBatch()
		}
		l.writing.Store(0)
	}
	if len(w.frames) > 0 && w.err == nil {
		w.active.end += w.batch.frames()
		l.durable.Store(w.frames[len(w.frames)-1].lsn)
		for i := range w.frames {
			l.apply(w.active, &w.frames[i])
		}
		w.cache.shrink()
	}
	for i := range w.dones {
		d := &w.dones[i]
		err := d.err
		if err == nil {
			err = w.err
		}
		d.op.finish(err)
	}
	clear(w.frames)
	clear(w.dones)
	w.frames, w.dones, w.spans = w.frames[:0], w.dones[:0], w.spans[:0]
	w.batch.next()
}

// write writes and syncs the batch. It waits while the disk has no room for the write. Any other failure is final:
// which pages reached the disk, and whether the kernel still holds them as dirty, is unknown.
func (l *Log) write() {
	w := &l.w
	w.batch.gaps.fill(w.batch.buf, l.opts.copiers)
	keep := len(w.batch.buf)
	if w.parity {
		keep = w.addParity()
	}
	invariant.Point("raftlog/batch-encoded")
	if err := l.awaitRoom(l.writeBatch); err != nil {
		l.fail("write "+w.active.path, err)
		return
	}
	w.batch.buf = w.batch.buf[:keep]
	invariant.Point("raftlog/batch-written")
	start := time.Now()
	if err := w.active.f.SyncData(); err != nil {
		l.fail("sync "+w.active.path, err)
		return
	}
	took := time.Since(start)
	invariant.Point("raftlog/batch-synced")
	l.count(took)
	l.timeWrite(l.Writing())
}

// writeBatch writes all blocks of the batch. A further attempt writes the same bytes to the same place.
func (l *Log) writeBatch() error {
	w := &l.w
	if err := w.active.writeBlocks(w.batch.blocks(), w.active.end-int64(w.batch.lead)); err != nil {
		return repeatable(err)
	}

	err := l.zeroAhead()
	if vfs.IsNoSpace(err) {
		w.active.written = w.active.size // the zeros only bring speed, so the next attempt does without them
	}
	return repeatable(err)
}

const (
	// zeroStep is how much is zeroed at a time, zeroBelow the largest batch for which it is.
	zeroStep  = 1 << 20
	zeroBelow = 64 << 10
)

// zeroAhead writes zeros behind a small batch, in a part of the file that was never written. The batch's
// sync covers them. They change no byte, because allocated blocks read as zeros. But the first write to
// such a block makes fdatasync wait for a commit of the file system's journal, with the changes of all
// other files. A later write does not. So only one small batch in hundreds waits for the journal. For
// large batches this would double the bytes written, as it may for small ones in a new file.
func (l *Log) zeroAhead() error {
	f := l.w.active
	head := f.end - int64(l.w.batch.lead) + int64(len(l.w.batch.blocks()))
	if l.w.batch.frames() > zeroBelow || head <= f.written || head >= f.size {
		f.written = max(f.written, head)
		return nil
	}
	to := min(head+zeroStep, f.size)
	if l.w.zeros == nil {
		l.w.zeros = vfs.Blocks(zeroStep)[:zeroStep]
	}
	clear(l.w.zeros) // a file may change the buffer it is given
	if err := f.writeBlocks(l.w.zeros[:to-head], head); err != nil {
		return err
	}
	f.written = to
	return nil
}

func (l *Log) count(fsync time.Duration) {
	w := &l.w
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	s := &l.stats
	s.Batches++
	s.Frames += uint64(len(w.frames))
	s.Bytes += uint64(w.batch.frames())
	s.MaxBatchFrames = max(s.MaxBatchFrames, uint64(len(w.frames)))
	s.FsyncBuckets[fsyncBucket(fsync)]++
	s.FsyncTotal += fsync
	for i := range w.frames {
		f := &w.frames[i]
		switch f.kind {
		case kindAppend:
			s.Entries += uint64(f.n)
		case kindRelocate:
			s.RelocatedFrames++
		}
	}
}

// roll seals the active file and begins the next, large enough for a frame of size.
func (l *Log) roll(size int64) {
	w := &l.w
	if w.err != nil {
		return
	}
	if w.active != nil {
		if err := l.seal(); err != nil {
			l.fail("seal "+w.active.path, err)
			return
		}
	}
	h := fileHeader{
		version: sharedVersion, dirID: l.opts.DirectoryID, number: w.lastNumber + 1, epoch: newEpoch(),
		size: l.opts.FileBytes, firstLSN: w.lsn + 1, prevLast: l.durable.Load(), flags: keepsProgress,
	}
	if w.parity {
		h.version = formatVersion
		size = stripeEnd(stripeLead(0)+size) + blockSize
	}
	var f *logFile
	err := l.awaitRoom(func() (err error) {
		f, err = l.nextFile(h, dataOffset+size+2*maxFooterRecord)
		return err
	})
	if err != nil {
		l.fail("begin file", err)
		return
	}
	w.files = append(w.files, f)
	w.active, w.lastNumber = f, f.number
	w.batch.restart()
	w.foot.reset()
	w.stripes = striping{}
	l.statsMu.Lock()
	l.stats.Rolls++
	l.statsMu.Unlock()
}

// nextFile makes the file that h describes, with at least need bytes. It takes the first that the disk has room for: a
// spare file, a new one, the reserve, or a smaller one.
func (l *Log) nextFile(h fileHeader, need int64) (*logFile, error) {
	w := &l.w
	spare := ""
	if need > h.size {
		h.size = (need + 4095) &^ 4095
	} else if n := len(w.spare); n > 0 {
		spare = w.spare[n-1]
	}

	f, err := makeFile(l.fs, l.opts.Dir, h, l.w.closing, spare)
	if err == nil && spare != "" {
		w.spare = w.spare[:len(w.spare)-1]
		l.statsMu.Lock()
		l.stats.Recycled++
		l.statsMu.Unlock()
	}

	if errors.Is(err, errNoRoom) {
		f, err = l.makeFromReserve(h, err)
	}
	for errors.Is(err, errNoRoom) && h.size/2 >= max(need, minFileBytes) {
		h.size = h.size / 2 &^ 4095
		f, err = makeFile(l.fs, l.opts.Dir, h, l.w.closing, "")
	}
	return f, err
}

// makeFromReserve makes the file from the one that Options.UseReserve provides. Without one it returns why.
func (l *Log) makeFromReserve(h fileHeader, why error) (*logFile, error) {
	reserve := l.fs.PathJoin(l.opts.Dir, fileName(h.number, newSuffix))
	if l.opts.UseReserve == nil || !l.opts.UseReserve(reserve) {
		return nil, why
	}
	if h.size > l.opts.FileBytes {
		return makeFile(l.fs, l.opts.Dir, h, l.w.closing, "") // it creates the file again and so frees the reserve
	}
	f, err := makeFile(l.fs, l.opts.Dir, h, l.w.closing, reserve)
	if err == nil {
		f.written = 0 // its blocks are only allocated
	}
	return f, err
}

// seal writes the active file's footer and its place. All frames of the file are
// durable. The sync loses no data if it is left out, but a start after a power loss
// would scan every file that the system had not yet written back.
func (l *Log) seal() error {
	l.w.leaveOpenStripe()
	f := l.w.active
	s := seal{
		epoch: f.epoch, footerOff: f.end, footerLen: int64(len(l.w.foot.buf)),
		lastLSN: l.durable.Load(), footerCRC: crc.Sum(l.w.foot.buf),
	}
	l.w.closing = f.closingWith(l.w.foot.buf, f.end)
	lead := l.w.batch.lead // only a file without stripes has one here
	footer, sealed := wholeBlocks(append(l.w.batch.buf[:lead:lead], l.w.foot.buf...)), wholeBlocks(s.encode())
	if f.hasStripes() {
		sealed = f.secondBlock(s.encode())
	}

	err := l.awaitRoom(func() (err error) {
		if len(footer) > 0 {
			_, err = f.f.WriteAt(footer, f.end-int64(lead))
		}
		if err == nil {
			_, err = f.f.WriteAt(sealed, sealOffset)
		}
		return repeatable(err)
	})
	if err != nil {
		return err
	}
	invariant.Point("raftlog/seal-written")
	if err := f.f.SyncData(); err != nil {
		return err
	}
	invariant.Point("raftlog/seal-synced")
	return f.endDirect()
}
