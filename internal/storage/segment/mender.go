package segment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// maxNeighbours bounds the batches on each side of a corrupt one that are compared with the copies.
const maxNeighbours = 256

// mender walks once through a stretch.
type mender struct {
	*repair
	stretch
	file *segmentFile
	// own are the copies on this node. The page cache may have what the device has lost, and an open handle what has
	// lost its name.
	own  []Copy
	sums sumCheck

	// passed are the batches since the last corrupt one. The next suspect ones are compared with the copies.
	passed  []passedBatch
	suspect int

	// pending are neighbouring batches that are not written yet, and bounds their boundaries. Together, they can cover
	// an unreadable block.
	pending []byte
	bounds  []boundary
	// curedBlocks counts the unreadable blocks that were written.
	curedBlocks int

	// changed reaches from the first batch that was written to the last. corrupt are the batches without an intact copy.
	changed stretch
	corrupt []stretch
	// wrongIndex: the index was built from a corrupt header.
	wrongIndex bool
}

// passedBatch has passed all checks. It may still be another partition's, after a misdirected write.
type passedBatch struct {
	at  boundary
	crc uint32
}

func (m *mender) run(ctx context.Context, fromDevice bool) (err error) {
	pin := m.l.Capture() // otherwise a dropped file could be removed just before it is made anew
	if m.s.dropped.Load() {
		pin.Release()
		return nil
	}
	m.own = []Copy{m.readOwn}
	if h, err := m.l.open(m.s); err == nil {
		defer m.l.handles.release(h)
		m.own = append(m.own, copyIn(h.file))
	}
	if w := m.formerWriters[m.s]; w != nil {
		m.own = append(m.own, copyIn(&segmentFile{w.File, &m.s.bad}))
	}

	f, err := m.l.fs.OpenReadWrite(m.s.path) // an absent file is made anew
	pin.Release()
	if err != nil {
		return err
	}
	m.file = &segmentFile{f, &m.s.bad}
	var from io.ReaderAt = m.file
	if fromDevice {
		from = uncachedFile{m.file}
	}

	err = m.walk(ctx, from)
	if m.changed.s != nil {
		err = errors.Join(err, m.finish())
	}
	if err == nil { // readers may have another file open, or remember an error
		m.l.handles.forget(m.s, nil)
		m.s.rebuilt.Store(len(m.corrupt) > 0)
	}
	return errors.Join(err, f.Close())
}

func copyIn(f io.ReaderAt) Copy {
	return func(_ string, p []byte, off int64) error { return vfs.ReadFullAt(f, p, off) }
}

func (m *mender) readOwn(_ string, p []byte, off int64) error { return vfs.ReadFullAt(m.file, p, off) }

func (m *mender) walk(ctx context.Context, from io.ReaderAt) error {
	sc := newScanner(from, m.s.path, m.from.pos, m.to.pos, m.from.offset, blockSize)
	defer sc.close()
	m.sums = m.l.savedSumCheck(from, m.s, m.s.pub.Load())
	for allowed := sc.pos; sc.pos < m.to.pos && !m.s.dropped.Load(); {
		for allowed <= sc.pos {
			step := min(blockSize, m.to.pos-allowed)
			if err := m.Limit.wait(ctx, int(step)); err != nil {
				return err
			}
			allowed += step
		}

		at := boundary{sc.pos, sc.want}
		err := m.checkNext(sc)
		v, isForeign := m.sums.firstForeign(at.pos, at.pos+1, sc.buf[:sc.n], sc.at)
		switch {
		case isForeign:
			at, err = m.mendForeign(ctx, v, at)
		case err == nil:
			at, err = m.pass(at, sc.h)
		case m.curedBlocks+m.s.bad.Count() > vfs.MaxBadBlocks:
			return fmt.Errorf("more than %d unreadable blocks: %w", vfs.MaxBadBlocks, err)
		case IsCorruption(err):
			at, err = m.replace(ctx, at)
		}
		if err != nil {
			return err
		}
		sc.pos, sc.want = at.pos, at.offset
	}
	return m.flush()
}

// checkNext steps to the next batch, and checks all of its bytes.
func (m *mender) checkNext(sc *scanner) error {
	if err := sc.next(); err != nil {
		return err
	}
	if err := sc.whole(); err != nil {
		return err
	}
	return m.check(sc.start, sc.h)
}

// check checks the fields of a batch that its CRC does not vouch for.
func (m *mender) check(pos int64, b record.Batch) error {
	if err := checkFirst(m.s.path, pos, b, m.s.pub.Load().firstTime); err != nil {
		return err
	}
	return m.Check(b)
}

// after returns the boundary behind the batch at b.
func (b boundary) after(h record.Batch) boundary {
	return boundary{b.pos + int64(h.Size()), h.NextOffset()}
}

// pass takes a batch that has passed all checks, and returns the boundary at which the walk goes on.
func (m *mender) pass(at boundary, b record.Batch) (boundary, error) {
	if b.NumRecords() == 0 { // other replicas may have the batches in whose place it is
		m.passed, m.suspect = m.passed[:0], 0
		return at.after(b), nil
	}

	own := passedBatch{at, b.CRC()}
	if m.suspect > 0 {
		m.suspect--
		switch other, differs, agrees := m.compare(own); {
		case differs:
			return m.take(at, other)
		case agrees:
			m.suspect = 0
		}
	}
	if len(m.passed) == 2*maxNeighbours {
		m.passed = slices.Delete(m.passed, 0, maxNeighbours)
	}
	m.passed = append(m.passed, own)
	return at.after(b), nil
}

// compare looks for a batch in the copies. It differs if none agrees, and one has the intact batch other there.
func (m *mender) compare(own passedBatch) (other record.Batch, differs, agrees bool) {
	if m.DryRun {
		return other, false, false
	}
	for c := range m.Copies {
		switch b, ok := m.batchOf(c, own.at); {
		case ok && b.CRC() == own.crc:
			return b, false, true
		case ok && !differs:
			other, differs = b, true
		}
	}
	return other, differs, false
}

// firstForeign returns the first of the last passed batches that the copies contradict, and their batch there. The
// boundaries after it may be wrong, so that no copy has a batch at them.
func (m *mender) firstForeign() (at boundary, b record.Batch, found bool) {
	for _, own := range slices.Backward(m.passed[max(0, len(m.passed)-maxNeighbours):]) {
		other, differs, agrees := m.compare(own)
		if agrees {
			break
		}
		if differs {
			at, b, found = own.at, other, true
		}
	}
	return at, b, found
}

// replace overwrites a corrupt batch if it can, and returns the boundary at which the walk goes on. The corruption
// reaches in both directions up to a batch with which a copy agrees.
func (m *mender) replace(ctx context.Context, at boundary) (boundary, error) {
	m.suspect = maxNeighbours
	if before, b, ok := m.firstForeign(); ok {
		return m.take(before, b)
	}
	m.passed = m.passed[:0]
	if b, ok := m.intactCopy(at); ok {
		return m.take(at, b)
	}
	return m.giveUp(ctx, at, m.boundaryAfter(at))
}

// giveUp passes batches that have no intact copy, and returns the boundary at which the walk goes on.
func (m *mender) giveUp(ctx context.Context, at, next boundary) (boundary, error) {
	if err := ctx.Err(); err != nil {
		return at, err
	}

	if next.offset <= m.l.start.Load() && !m.s.dropped.Load() && !m.DryRun {
		if filler, ok := record.Filler(at.offset, next.offset, int(next.pos-at.pos)); ok {
			return next, m.add(filler, at, next)
		}
	}
	err := m.flush()
	m.leave(at, next)
	m.s.corruptTo.Store(max(m.s.corruptTo.Load(), next.pos))
	return next, err
}

// take puts the intact batch b at a boundary, and returns the next one.
func (m *mender) take(at boundary, b record.Batch) (boundary, error) {
	m.passed = m.passed[:0]
	if err := m.checkIndex(at, b); err != nil {
		return at, err
	}
	return at.after(b), m.add(b.Bytes(), at, at.after(b))
}

// leave notes batches that stay corrupt.
func (m *mender) leave(from, to boundary) {
	switch n := len(m.corrupt); {
	case from == to:
	case n > 0 && m.corrupt[n-1].to == from:
		m.corrupt[n-1].to = to
	default:
		m.corrupt = append(m.corrupt, stretch{m.s, from, to})
	}
}

// intactCopy returns the batch at a boundary.
func (m *mender) intactCopy(at boundary) (record.Batch, bool) {
	if m.DryRun {
		return record.Batch{}, false
	}
	for _, c := range m.own {
		if b, ok := m.batchOf(c, at); ok {
			return b, true
		}
	}
	for c := range m.Copies {
		if b, ok := m.batchOf(c, at); ok {
			return b, true
		}
	}
	return record.Batch{}, false
}

// headerOf returns the header that a copy has at a boundary, if it fits there.
func (m *mender) headerOf(c Copy, at boundary) (record.Batch, bool) {
	b := make([]byte, record.HeaderSize)
	if c(m.s.name, b, at.pos) != nil {
		return record.Batch{}, false
	}
	h, err := checkHeader(m.s.path, at.pos, b, m.to.pos, at.offset)
	return h, err == nil && h.NextOffset() <= m.to.offset
}

// batchOf returns the batch that a copy has at a boundary, if it is intact.
func (m *mender) batchOf(c Copy, at boundary) (record.Batch, bool) {
	h, ok := m.headerOf(c, at)
	// The filler of another replica may cover batches to which the index of this one points.
	if !ok || (h.NumRecords() == 0 && h.Size() > record.HeaderSize && h.NextOffset() <= m.l.start.Load()) {
		return h, false
	}
	raw := make([]byte, h.Size())
	copy(raw, h.Bytes())
	if c(m.s.name, raw[record.HeaderSize:], at.pos+record.HeaderSize) != nil {
		return h, false
	}
	b, _, err := record.ParseBatch(raw)
	return b, err == nil && m.check(at.pos, b) == nil
}

// boundaryAfter returns the first boundary after a corrupt batch that readers can find. The header of that batch counts
// only if the next header confirms it.
func (m *mender) boundaryAfter(at boundary) boundary {
	if h, ok := m.headerOf(m.readOwn, at); ok && checkFirst(m.s.path, at.pos, h, m.s.pub.Load().firstTime) == nil {
		next := at.after(h)
		if _, ok := m.headerOf(m.readOwn, next); ok || next == m.to {
			return next
		}
		if _, ok := m.intactCopy(next); ok {
			return next
		}
	}
	x, _ := m.l.indexOf(m.s)
	if k := x.firstAfter(at.pos); k < len(x.entries) && x.entries[k].pos < m.to.pos {
		return x.entries[k].boundary()
	}
	return m.to
}

// checkIndex removes an index that was built from the corrupt header of b. It must not outlast the repair, because
// nothing would show then that it lacks an aborted transaction. An index in memory belongs to the applier.
func (m *mender) checkIndex(at boundary, b record.Batch) error {
	if _, readable := m.headerOf(m.readOwn, at); !readable || m.wrongIndex {
		return nil
	}
	if x, ok := m.l.indexOf(m.s); !ok || x.knows(at.pos, b) {
		return nil
	}
	if !m.s.pub.Load().indexOnDisk {
		return corrupt(m.s.path, at.pos, errors.New("the index in memory was built from this corrupt header"))
	}
	m.wrongIndex = true
	return m.syncNames()
}

// syncNames makes the name of a new file durable, and the removal of a wrong index.
func (m *mender) syncNames() error {
	if m.wrongIndex {
		if err := m.l.fs.Remove(m.l.idxPath(m.s)); err != nil && !isNotExist(err) {
			return err
		}
	}
	return m.l.syncOnce(func() error { return vfs.SyncDir(m.l.fs, m.l.dir) })
}

// add has the batch b written between two boundaries.
func (m *mender) add(b []byte, from, to boundary) error {
	n := len(m.bounds)
	if n > 0 && (m.bounds[n-1] != from || (len(m.pending) >= blockSize && !m.file.splitsBadBlock(from.pos))) {
		if err := m.flush(); err != nil {
			return err
		}
	}
	if len(m.bounds) == 0 {
		m.bounds = append(m.bounds, from)
	}
	m.pending, m.bounds = append(m.pending, b...), append(m.bounds, to)
	return nil
}

// flush writes the pending batches. It leaves those that share an unreadable block with a batch that has no copy,
// because the device may still deliver that one.
func (m *mender) flush() error {
	all, data := m.bounds, m.pending
	m.bounds, m.pending = all[:0], data[:0]
	if len(all) == 0 {
		return nil
	}

	first, last := 0, len(all)-1
	for first < last && m.file.splitsBadBlock(all[first].pos) {
		first++
	}
	for first < last && all[last].pos != m.s.pub.Load().size && m.file.splitsBadBlock(all[last].pos) {
		last--
	}
	m.leave(all[0], all[first])
	m.leave(all[last], all[len(all)-1])
	if first == last {
		return nil
	}

	from, to := all[first], all[last]
	if err := m.checkGrowth(from.pos, to.pos); err != nil {
		return err
	}
	if m.changed.s == nil {
		m.changed = stretch{s: m.s, from: from}
	}
	m.changed.to = to
	m.written += last - first
	return m.write(data[from.pos-all[0].pos:to.pos-all[0].pos], from.pos)
}

// checkGrowth fails if a write needs room that the disk lacks. A large one may fill a hole. A small one within the file
// also works on a full disk.
func (m *mender) checkGrowth(from, to int64) error {
	st, err := m.file.Stat()
	if err != nil || (to <= st.Size() && to-from < blockSize) {
		return err
	}
	return m.checkRoom(to - from)
}

func (m *mender) write(b []byte, at int64) error {
	bad := m.s.bad.Count()
	defer func() { m.curedBlocks += max(0, bad-m.s.bad.Count()) }()
	if m.file.splitsBadBlock(at + int64(len(b))) {
		return m.l.writeToEnd(m.s, m.file, b, at)
	}
	return m.file.writeBlocks(b, at)
}

// finish makes the new bytes durable.
func (m *mender) finish() error {
	if err := m.syncNames(); err != nil { // a reader may have built the wrong index again
		return err
	}
	return m.l.syncOnce(func() error { return m.file.SyncData() })
}
