package segment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"chronik/internal/base/vfs"
	"chronik/internal/storage/record"
)

// Copy fills p with the bytes from off on of a segment file of another replica, or of a backup. They may be corrupt.
type Copy func(name string, p []byte, off int64) error

// RepairOptions are the arguments of Log.Repair.
type RepairOptions struct {
	// Copies are asked in their order for each corrupt batch, until one has it whole.
	Copies iter.Seq[Copy]
	// Check is that of a Query. It is required.
	Check func(record.Batch) error
	// Limit limits the rate of the reads; nil: no limit.
	Limit Limit
	// OnlyKnown looks only at the batches of which the last Repair has found no intact copy.
	OnlyKnown bool
	// DryRun only finds the unreadable offsets. It needs no Copies, and changes no segment.
	DryRun bool
}

// Offsets are those from From up to To, which is not included.
type Offsets struct{ From, To int64 }

// Repaired is the result of Log.Repair.
type Repaired struct {
	// Batches is the number of those that were written anew.
	Batches int
	// Unreadable are the offsets that stay corrupt, in ascending order.
	Unreadable []Offsets
}

// stretch is a run of whole batches in a segment's file.
type stretch struct {
	s        *segment
	from, to boundary
}

// IsCorruption reports whether an error means that bytes of a file are wrong or cannot be read.
func IsCorruption(err error) bool { return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrUnreadable) }

// CorruptionAtOpen returns the corruption that Open has accepted because of Options.Repairs, nil if there was none.
func (l *Log) CorruptionAtOpen() error { return l.corruptionAtOpen }

// ReadFile reads bytes of the segment file with this name for the repair of another replica. It does not check them.
// It returns fewer than len(p) at the end of the segment, and none if the log has no such file.
func (l *Log) ReadFile(name string, p []byte, off int64) (int, error) {
	s := l.fileNamed(name)
	if s == nil {
		return l.readHead(name, p, off)
	}
	size := s.pub.Load().size
	if off >= size {
		return 0, nil
	}
	h, err := l.open(s)
	if err != nil {
		return 0, err
	}
	defer l.handles.release(h)

	p = p[:min(int64(len(p)), size-off)]
	n, err := h.file.ReadAt(p, off)
	if n < len(p) {
		return n, readError(s.path, off, len(p), n, err)
	}
	return n, nil
}

// HeldFiles yields the names and sizes of the files that ReadFile reads.
func (l *Log) HeldFiles() iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for _, s := range *l.list.Load() {
			if size := s.pub.Load().size; size > 0 && s.hasFile() && !yield(s.name, size) {
				return
			}
		}
	}
}

// Repair checks all batches in the files, and overwrites each corrupt one with an intact copy (correctness rule 34). The
// package comment has the order of the steps. Only one call may run at a time.
func (l *Log) Repair(ctx context.Context, o RepairOptions) (Repaired, error) {
	if err := l.syncFailure(); err != nil {
		return Repaired{}, err
	}
	r := &repair{RepairOptions: o, l: l}
	var err error
	if o.OnlyKnown {
		err = r.pass(ctx, l.unrepaired, true)
	} else {
		err = r.everything(ctx)
	}
	if err != nil {
		return Repaired{Batches: r.written}, err
	}
	l.unrepaired = r.left
	l.repairEnded.Store(true)
	return Repaired{Batches: r.written, Unreadable: l.unreadable(r.left)}, nil
}

func (l *Log) syncFailure() error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	return l.failed
}

// repair is one call of Repair.
type repair struct {
	RepairOptions
	l       *Log
	written int
	left    []stretch // without an intact copy, as of the last pass
}

// everything begins with the segments at which readers stand. Corruption may be only on the device, or only in the page
// cache. A read of all files through that cache would push other records out, so it is the last resort.
func (r *repair) everything(ctx context.Context) error {
	var all, suspects []stretch
	for _, s := range *r.l.list.Load() {
		p := s.pub.Load()
		if p.size == 0 || !s.hasFile() {
			continue
		}
		whole := stretch{s.segment, boundary{0, s.base}, boundary{p.size, p.next}}
		all = append(all, whole)
		if s.suspect.Swap(false) {
			suspects = append(suspects, whole)
		}
	}
	if err := r.pass(ctx, suspects, false); err != nil {
		return err
	}
	if err := r.pass(ctx, all, true); err != nil || r.written+len(r.left) > 0 {
		return err
	}
	return r.pass(ctx, all, false)
}

func (r *repair) pass(ctx context.Context, all []stretch, fromDevice bool) error {
	r.left = nil
	for _, st := range all {
		left, err := r.mend(ctx, st, fromDevice)
		switch {
		case r.l.closing.Load():
			return ErrClosed
		case st.s.dropped.Load(): // its file may be gone
		case err != nil:
			return err
		default:
			r.left = append(r.left, left...)
		}
	}
	return nil
}

// mend repairs a stretch, and reads the new bytes back. It returns the parts that stay corrupt.
func (r *repair) mend(ctx context.Context, st stretch, fromDevice bool) ([]stretch, error) {
	first := mender{repair: r, stretch: st}
	if err := first.run(ctx, fromDevice); err != nil || first.changed.s == nil {
		return first.corrupt, err
	}
	second := mender{repair: r, stretch: first.changed}
	err := second.run(ctx, true)
	if err == nil && (second.changed.s != nil || !within(second.corrupt, first.corrupt)) {
		err = corrupt(st.s.path, first.changed.from.pos, errors.New("the disk does not keep the repaired batches"))
	}
	return first.corrupt, err
}

// within reports whether each of the parts lies in one of the stretches.
func within(parts, all []stretch) bool {
	for _, p := range parts {
		if !slices.ContainsFunc(all, func(a stretch) bool { return a.from.pos <= p.from.pos && p.to.pos <= a.to.pos }) {
			return false
		}
	}
	return true
}

// unreadable returns the offsets that readers cannot get because of the corrupt stretches.
func (l *Log) unreadable(corrupt []stretch) (all []Offsets) {
	for _, st := range corrupt {
		o := Offsets{st.from.offset, st.to.offset}
		if _, ok := l.indexOf(st.s); !ok {
			o = Offsets{st.s.base, st.s.pub.Load().next}
		}
		if n := len(all); n > 0 && all[n-1].To >= o.From {
			all[n-1].To = o.To
		} else {
			all = append(all, o)
		}
	}
	return all
}

// indexOf returns the index of a segment. There is none if it must be built from batches with a corrupt header.
func (l *Log) indexOf(s *segment) (found index, ok bool) {
	err := l.withIndex(s, false, func(_ source, _ *published, x index) error {
		found = x
		return nil
	})
	return found, err == nil
}

// mender walks once through a stretch.
type mender struct {
	*repair
	stretch
	file vfs.File
	// changed reaches from the first batch that was written to the last. corrupt are the batches without an intact copy.
	changed stretch
	corrupt []stretch
	// wrongIndex: the index was built from a corrupt header.
	wrongIndex bool
}

func (m *mender) run(ctx context.Context, fromDevice bool) (err error) {
	if m.s.dropped.Load() {
		return nil
	}
	// A missing file is made anew, unless appends still go to the old one.
	if _, err := m.l.fs.Stat(m.s.path); err != nil && (!isNotExist(err) || m.s == m.l.active()) {
		return err
	}
	m.file, err = m.l.fs.OpenReadWrite(m.s.path)
	if err != nil {
		return err
	}
	var from io.ReaderAt = m.file
	if fromDevice {
		if u := vfs.OpenUncached(m.l.fs, m.s.path); u != nil {
			defer func() { _ = u.Close() }() // read only
			from = u
		}
	}
	err = m.walk(ctx, from)
	if m.changed.s != nil {
		err = errors.Join(err, m.finish())
	}
	return errors.Join(err, m.file.Close())
}

func (m *mender) walk(ctx context.Context, from io.ReaderAt) error {
	sc := newScanner(from, m.s.path, m.from.pos, m.to.pos, m.from.offset, blockSize)
	defer sc.close()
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
		if IsCorruption(err) {
			at, err = m.replace(ctx, at)
			sc.pos = at.pos
			sc.want = at.offset
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkNext steps to the next batch, and checks all of its bytes.
func (m *mender) checkNext(sc *scanner) error {
	if err := sc.next(); err != nil {
		return err
	}
	if err := sc.whole(); err != nil {
		return err
	}
	return m.Check(sc.h)
}

// replace overwrites a corrupt batch if it can, and returns the boundary at which the walk goes on.
func (m *mender) replace(ctx context.Context, at boundary) (boundary, error) {
	if b, ok := m.intactCopy(at); ok {
		next := boundary{at.pos + int64(b.Size()), b.NextOffset()}
		if err := m.checkIndex(at, b); err != nil {
			return at, err
		}
		return next, m.write(b.Bytes(), at, next)
	}
	if err := ctx.Err(); err != nil {
		return at, err
	}
	next := m.boundaryAfter(at)
	if next.offset <= m.l.start.Load() && !m.s.dropped.Load() && !m.DryRun {
		if filler, ok := record.Filler(at.offset, next.offset, int(next.pos-at.pos)); ok {
			return next, m.write(filler, at, next)
		}
	}
	if n := len(m.corrupt); n > 0 && m.corrupt[n-1].to == at {
		m.corrupt[n-1].to = next
	} else {
		m.corrupt = append(m.corrupt, stretch{m.s, at, next})
	}
	return next, nil
}

// intactCopy returns the batch at a boundary. The page cache comes first: it may have what the device has lost.
func (m *mender) intactCopy(at boundary) (record.Batch, bool) {
	if m.DryRun {
		return record.Batch{}, false
	}
	if b, ok := m.batchOf(m.readOwn, at); ok {
		return b, true
	}
	for c := range m.Copies {
		if b, ok := m.batchOf(c, at); ok {
			return b, true
		}
	}
	return record.Batch{}, false
}

func (m *mender) readOwn(_ string, p []byte, off int64) error { return vfs.ReadFullAt(m.file, p, off) }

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
	return b, err == nil && m.Check(b) == nil
}

// boundaryAfter returns the first boundary after a corrupt batch that readers can find. The header of that batch counts
// only if the next header confirms it.
func (m *mender) boundaryAfter(at boundary) boundary {
	if h, ok := m.headerOf(m.readOwn, at); ok {
		next := boundary{at.pos + int64(h.Size()), h.NextOffset()}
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

func (m *mender) write(b []byte, from, to boundary) error {
	if m.changed.s == nil {
		m.changed = stretch{s: m.s, from: from}
	}
	m.changed.to = to
	m.written++
	_, err := m.file.WriteAt(b, from.pos)
	return err
}

// finish makes the new bytes durable, and forgets what readers have concluded from the old ones.
func (m *mender) finish() error {
	if err := m.syncNames(); err != nil { // a reader may have built the wrong index again
		return err
	}
	m.l.handles.forget(m.s, nil)
	m.s.rebuilt.Store(false)
	return m.l.syncOnce(func() error { return m.file.SyncData() })
}

// syncOnce calls sync, unless a sync has failed before. After a failure, no capture becomes durable.
func (l *Log) syncOnce(sync func() error) error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if l.failed != nil {
		return l.failed
	}
	if err := sync(); err != nil {
		return l.fail(fmt.Errorf("sync a repair or a backfill in %s: %w", l.dir, err))
	}
	return nil
}
