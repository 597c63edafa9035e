package segment

import (
	"fmt"
	"math"
	"sort"
	"sync"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// maxKeptBuffer bounds the write buffers that are kept for reuse.
const maxKeptBuffer = 4 << 20

// writeBackStep is how many bytes are appended before the kernel is asked to
// start writing them, so that the sync of a checkpoint finds little left to do:
// after 128 MiB on ext4 it took 1 ms instead of 52 ms, and appends took no longer.
const writeBackStep = 1 << 20

// mostOpenPieces bounds the new files that one Flush keeps open. Each batch may begin a segment, as in an import of old
// records.
const mostOpenPieces = 4

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// staging holds the batches between Stage and Flush. The log itself is
// unchanged until all writes have succeeded.
type staging struct {
	// vec is the input of Flush's writes, in order: parts of buf, and the callers' batches.
	vec [][]byte
	// buf holds the stamped bytes: the headers of large batches, and small batches
	// whole. buf[mark:] is not yet in vec.
	buf    *[]byte
	mark   int
	pieces []piece
	writes []write
	placed []placedBatch
	// start is the start of the log once flushed, if larger than the current one.
	start int64
	// roll: everything staged so far lies before start, so the next batch begins a segment.
	roll bool
	// jump: the first piece replaces all segments.
	jump bool
	// before are the remote segments in front of the first piece of a jump.
	before []listed
}

// piece is the part of a staging that goes into one segment.
type piece struct {
	seg   *segment
	isNew bool
	// placed: it has a batch whose blocks are in the file already.
	placed bool
	// gaps: it has a batch with fewer records than offsets.
	gaps bool
	view indexer
}

// write is a run of neighbouring bytes of a file. It ends where a piece does, and before blocks that are in place.
type write struct {
	seg  *segment
	from int   // in vec; the write ends where the next one starts
	at   int64 // in the file
}

// placedBatch is a batch of which Flush writes only a part, unless its file has lost blocks.
type placedBatch struct {
	seg   *segment
	at    int64
	stamp Stamp
	b     []byte
}

// copyBelow is the size below which a batch is copied beside its neighbours. A
// piece of its own costs the kernel more than that.
const copyBelow = 4 << 10

// Stage stamps a batch with its offset and leaderEpoch, adds it to the next Flush, behind
// the end of the log, and returns the offset. b holds exactly
// one valid batch. It is not changed here, and must not change before Flush or
// Discard: only the stamped header of a large one is copied.
//
// stable is the last stable offset as of the entries before b. If b begins a segment, the one before keeps it. Replicas
// stage different numbers of batches at once, so any later value would differ between them.
func (l *Log) Stage(b []byte, leaderEpoch int32, stable int64) (baseOffset int64) {
	baseOffset, _ = l.StagePlaced(b, leaderEpoch, stable, Placed{}) // without blocks there is no error
	return baseOffset
}

// StagePlaced is Stage for a batch whose blocks were written before. Flush writes only the rest. If they are not those
// of the batch's file and position, the error is ErrMisplaced, and the caller must Discard (rule O8).
func (l *Log) StagePlaced(b []byte, leaderEpoch int32, stable int64, placed Placed) (baseOffset int64, err error) {
	h, err := record.Header(b)
	if err != nil || h.Size() != len(b) {
		invariant.Check(false, "segment %s: stage %d bytes that are no batch: %v", l.dir, len(b), err)
	}
	p := l.pieceFor(h, stable)
	base := p.view.next
	if l.stage.buf == nil {
		l.stage.buf = buffers.Get().(*[]byte)
	}
	switch {
	case placed.Blocks == Blocks{}:
		l.stage.add(b, base, leaderEpoch)
	case placed.belongTo(p.seg.path, p.view.size, int64(len(b))):
		stamp := StampOf(b, base, leaderEpoch)
		l.stage.placed = append(l.stage.placed, placedBatch{p.seg, p.view.size, stamp, b})
		if placed.Head != stamp { // rule O15
			*l.stage.buf = append(append(*l.stage.buf, stamp[:]...), b[len(stamp):placed.From]...)
		}
		rest := placed.From + placed.Size
		if placed.Tail {
			rest = int64(len(b))
		}
		l.stage.beginWrite(p.seg, p.view.size+rest)
		*l.stage.buf = append(*l.stage.buf, b[rest:]...)
		p.placed = true
	default:
		return 0, ErrMisplaced
	}
	p.gaps = p.gaps || h.NumRecords() <= h.LastOffsetDelta()
	p.view.add(h, base)
	return base, nil
}

// beginWrite makes the following bytes go to byte at of a segment.
func (st *staging) beginWrite(seg *segment, at int64) {
	st.cut()
	st.writes = append(st.writes, write{seg: seg, from: len(st.vec), at: at})
}

func (st *staging) add(b []byte, base int64, leaderEpoch int32) {
	own := len(b)
	if own >= copyBelow {
		own = record.HeaderSize
	}
	buf := append(*st.buf, b[:own]...)
	*st.buf = buf
	record.Stamp(buf[len(buf)-own:], base, leaderEpoch)
	if own < len(b) {
		st.cut()
		st.vec = append(st.vec, b[own:])
	}
}

// cut moves the bytes copied so far to vec. buf may move when it grows; the parts already in
// vec stay where they are.
func (st *staging) cut() {
	if st.buf == nil || st.mark == len(*st.buf) {
		return
	}
	st.vec = append(st.vec, (*st.buf)[st.mark:])
	st.mark = len(*st.buf)
}

// StagedOffset is the offset the next staged batch gets.
func (l *Log) StagedOffset() int64 {
	if n := len(l.stage.pieces); n > 0 {
		return l.stage.pieces[n-1].view.next
	}
	return l.NextOffset()
}

// StageStart makes offset the first readable one when the next Flush succeeds,
// as DropBefore does at once. Batches staged later may not go where they would
// have gone: dropping the active segment begins a new one.
func (l *Log) StageStart(offset int64) {
	next := l.StagedOffset()
	invariant.Check(offset <= next, "segment %s: start %d beyond the end %d", l.dir, offset, next)
	if offset <= max(l.stage.start, l.start.Load()) {
		return
	}
	l.stage.start = offset
	l.stage.roll = offset == next
}

// StageJump makes the log go on at an offset beyond its end, from the next Flush on. All earlier batches are dropped,
// also the staged ones.
func (l *Log) StageJump(offset int64) {
	next := l.StagedOffset()
	invariant.Check(offset > next, "segment %s: jump to %d from the end %d", l.dir, offset, next)
	l.Discard()
	l.stage.start, l.stage.jump = offset, true
	l.beginSegment(offset)
}

// Seal makes the next staged batch begin a new segment, and its segment exists from the next Flush on, without a file.
// So the last batches of a quiet topic can be compacted. stable is that of Stage. Seal does nothing if the active
// segment is empty, or if the log has MaxSegments segments.
func (l *Log) Seal(stable int64) {
	if p := l.lastPiece(); p.view.size > 0 && !l.stage.roll && !l.hasMaxSegments() {
		l.nextPiece(stable)
	}
}

// pieceFor returns the piece the batch goes into, rolling first if it is due.
func (l *Log) pieceFor(h record.Batch, stable int64) *piece {
	st := &l.stage
	p := l.lastPiece()
	if !st.roll && !l.rollDue(p.view.fill(p.seg.base), GrowthOf(h)) {
		return p
	}
	st.roll = false
	if p.view.size == 0 {
		return p
	}
	return l.nextPiece(stable)
}

// lastPiece returns the piece of the last segment, which is the active one if nothing is staged.
func (l *Log) lastPiece() *piece {
	st := &l.stage
	if len(st.pieces) == 0 {
		seg := l.active()
		view := indexer{published: *seg.pub.Load(), corruptTo: seg.corruptTo.Load()}
		if view.indexOnDisk {
			invariant.Check(false, "segment %s: a batch is staged before Reindex", l.dir)
		}
		st.pieces = append(st.pieces, piece{seg: seg, view: view})
		st.beginWrite(seg, view.size)
	}
	return &st.pieces[len(st.pieces)-1]
}

// nextPiece begins a new segment. The one before keeps stable.
func (l *Log) nextPiece(stable int64) *piece {
	p := &l.stage.pieces[len(l.stage.pieces)-1]
	p.view.stable = stable
	return l.beginSegment(p.view.next)
}

// beginSegment adds the piece of a new segment, whose first batch has the offset base.
func (l *Log) beginSegment(base int64) *piece {
	st := &l.stage
	seg := l.emptySegment(base).segment
	st.beginWrite(seg, 0)
	st.pieces = append(st.pieces, piece{seg: seg, isNew: true, view: indexer{published: *seg.pub.Load()}})
	return &st.pieces[len(st.pieces)-1]
}

// rollDue reports whether the batch starts a new segment. It depends only on
// the log's own batches and limits, so every replica decides alike.
func (l *Log) rollDue(f fill, g Growth) bool {
	return f.size > 0 && (f.overflows(g) || (l.limits.reached(f, g) && !l.hasMaxSegments()))
}

// fill is the part of a segment's state that decides when it ends.
type fill struct {
	size, offsets int64
	firstTime     int64
	aborted       int
}

func (p *published) fill(base int64) fill {
	return fill{size: p.size, offsets: p.next - base, firstTime: p.firstTime, aborted: len(p.index.aborted)}
}

// overflows reports whether the segment would grow beyond what its index can describe.
func (f fill) overflows(g Growth) bool {
	return f.size+g.Bytes > MaxSegmentBytes || f.offsets+g.Offsets-1 > math.MaxInt32
}

// limits are those of SetLimits, and MaxAborted but for tests.
type limits struct {
	bytes, ms int64
	aborted   int
}

// reached reports whether a segment would grow beyond one of the limits.
func (l limits) reached(f fill, g Growth) bool {
	// The difference of two timestamps a producer chose may overflow.
	age := g.MaxTimestamp - f.firstTime
	tooOld := g.MaxTimestamp > f.firstTime && (age > l.ms || age < 0)
	return tooOld || f.size+g.Bytes > l.bytes || f.aborted >= l.aborted
}

// hasMaxSegments reports whether the log, with the staged batches, has as many segments as the limits may make. It does
// not depend on how much was staged at once, because replicas apply in different steps.
func (l *Log) hasMaxSegments() bool {
	st := &l.stage
	sealed := (*l.list.Load())
	sealed = sealed[:len(sealed)-1] // the active one is the first piece
	if len(sealed)+len(st.pieces) < l.maxSegments {
		return false
	}
	n := len(sealed) - sort.Search(len(sealed), func(k int) bool { return sealed[k].pub.Load().next > st.start })
	for k := range st.pieces {
		if st.pieces[k].view.next > st.start {
			n++
		}
	}
	return n >= l.maxSegments
}

// Flush writes the bytes of the staged batches that are not in place, and makes the batches readable. It syncs only
// the files beyond mostOpenPieces.
// On error nothing is appended: the log is as it was before the first Stage, and any bytes that reached the files lie
// behind their lengths. After ErrUnreadable, the same batches may be staged again: a Repair removes the cause.
func (l *Log) Flush() error {
	st := &l.stage
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	defer l.Discard()
	st.cut()
	if err := l.writePieces(); err != nil {
		return err
	}
	for k := range st.pieces {
		p := &st.pieces[k]
		view := p.view.published
		p.seg.pub.Store(&view)
		switch old := *l.list.Load(); {
		case k == 0 && st.jump:
			// First the start, so that no reader looks for an older offset in the new list.
			l.start.Store(min(st.start, p.seg.base))
			l.exchange(append(st.before, listed{segment: p.seg}), old)
		case p.isNew:
			// A fresh array: readers and pins hold the old one.
			list := append(old[:len(old):len(old)], listed{segment: p.seg})
			l.list.Store(&list)
		}
	}
	for k := range st.pieces {
		p := &st.pieces[k]
		if p.placed {
			p.seg.started = p.view.size // the syncs of the next blocks write the few bytes between them
		}
		l.startWriteBack(p.seg)
	}
	l.DropBefore(st.start)
	return nil
}

// writePieces writes the staged batches to their files.
func (l *Log) writePieces() (err error) {
	st := &l.stage
	if len(st.pieces) > 0 {
		// Only the first piece continues a file, so only that one can have readers.
		p := &st.pieces[0]
		if w := p.seg.w.Load(); w != nil && w.acquire() {
			defer w.release()
			if p.seg.checked.beforeWrite(w) {
				defer func() { p.noteWrite(w, err == nil) }()
			}
		}
	}
	nextWrite, nextPlaced := 0, 0
	for k := 0; k < len(st.pieces) && err == nil; k++ {
		p := &st.pieces[k]
		if p.placed { // a checkpoint needs the handle, also if all bytes are in place
			_, err = l.writer(p.seg)
		}
		for ; nextWrite < len(st.writes) && st.writes[nextWrite].seg == p.seg && err == nil; nextWrite++ {
			err = l.write(p.seg, st.dataOf(nextWrite), st.writes[nextWrite].at)
		}
		for ; nextPlaced < len(st.placed) && st.placed[nextPlaced].seg == p.seg && err == nil; nextPlaced++ {
			if b := &st.placed[nextPlaced]; p.seg.lostBlocks.Load() {
				err = l.write(p.seg, [][]byte{b.stamp[:], b.b[len(b.stamp):]}, b.at)
			}
		}
		if err == nil && p.isNew && len(st.pieces)-k > mostOpenPieces {
			err = l.closeNew(p)
		}
	}

	if err != nil {
		for k := range st.pieces {
			if p := &st.pieces[k]; p.isNew {
				l.handles.writers.close(p.seg)
			}
		}
	}
	return err
}

// closeNew syncs and closes the file of a new segment that is complete. Nobody else can do that before it is published.
func (l *Log) closeNew(p *piece) error {
	w := p.seg.w.Load()
	if w == nil {
		return nil
	}
	if err := w.SyncData(); err != nil {
		// The cause is only text, because a failed sync must not be repeated like a write to a full disk.
		return fmt.Errorf("sync %s: %s", p.seg.path, err.Error())
	}
	p.seg.synced.Store(p.view.size)
	l.handles.writers.close(p.seg)
	return nil
}

// noteWrite spares readers the check of the piece's batches, which were checked on their way into the Raft log. Blocks
// that were in place may have bypassed the page cache, so their first reader checks them.
func (p *piece) noteWrite(f vfs.File, done bool) {
	old := p.seg.pub.Load()
	from, to := boundary{old.size, old.next}, boundary{p.view.size, p.view.next}
	if !done || p.placed || p.gaps {
		from = to
	}
	p.seg.checked.afterWrite(f, from, to)
}

// Discard drops the staged batches.
func (l *Log) Discard() {
	st := &l.stage
	if st.buf != nil {
		if cap(*st.buf) <= maxKeptBuffer {
			*st.buf = (*st.buf)[:0]
			buffers.Put(st.buf)
		}
		st.buf = nil
	}
	clear(st.pieces)
	clear(st.writes)
	st.writes = st.writes[:0]
	clear(st.placed)
	st.placed = st.placed[:0]
	clear(st.vec)
	st.vec = st.vec[:0]
	st.mark = 0
	st.pieces = st.pieces[:0]
	st.start = 0
	st.roll, st.jump, st.before = false, false, nil
}

// dataOf returns the bytes of write k.
func (st *staging) dataOf(k int) [][]byte {
	if k+1 < len(st.writes) {
		return st.vec[st.writes[k].from:st.writes[k+1].from]
	}
	return st.vec[st.writes[k].from:]
}

func (l *Log) write(s *segment, data [][]byte, at int64) error {
	if len(data) == 0 {
		return nil // the first batch began a new segment, or the bytes are in place
	}
	w, err := l.writer(s)
	if err != nil {
		return fmt.Errorf("append: %w", err)
	}
	if err := s.checkEnd(w.File); err != nil {
		return err
	}

	end := at
	for _, b := range data {
		end += int64(len(b))
	}
	if err := vfs.WriteVec(w, data, at); err != nil {
		return fmt.Errorf("append to %s at byte %d: %w", s.path, at, l.explainWrite(s, w.File, at, end, err))
	}
	return nil
}

// writer returns the segment's write handle, creating the file for its first batch.
func (l *Log) writer(s *segment) (*refFile, error) {
	if w := s.w.Load(); w != nil {
		s.writtenAgain.Store(true)
		return w, nil
	}
	if err := l.makeDir(); err != nil {
		return nil, err
	}
	l.handles.writers.closeOne(1)
	f, err := l.fs.OpenReadWrite(s.path)
	if err != nil {
		return nil, err
	}
	if s.pub.Load().size == 0 || l.corruptionAtOpen != nil { // its file may have been absent
		l.created.Add(1)
	}
	w := newRefFile(f)
	l.handles.writers.add(l, s, w)
	return w, nil
}

// startWriteBack lets the kernel begin to write a segment's new bytes once there
// are enough of them. It never waits: at most one goroutine of a log and a few of
// a node do this, and if none is free the bytes are left to the next step.
func (l *Log) startWriteBack(s *segment) {
	size := s.pub.Load().size
	if size-s.started < writeBackStep || !l.writeBack.CompareAndSwap(false, true) {
		return
	}
	w := s.w.Load()
	if w == nil || !w.acquire() {
		l.writeBack.Store(false)
		return
	}
	select {
	case l.handles.writeBack <- struct{}{}:
	default:
		w.release()
		l.writeBack.Store(false)
		return
	}
	from := s.started
	s.started = size
	l.wg.Go(func() {
		vfs.StartWriteBack(w, from, size-from)
		w.release()
		<-l.handles.writeBack
		l.writeBack.Store(false)
	})
}
