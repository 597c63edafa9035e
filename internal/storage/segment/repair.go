package segment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"syscall"

	"chronik/internal/storage/record"
)

// Copy fills p with the bytes from off on of a segment file of another replica, or of a backup. They may be corrupt.
type Copy func(name string, p []byte, off int64) error

// File returns a reader of one of its files.
func (c Copy) File(name string) io.ReaderAt { return copyReader{c, name} }

type copyReader struct {
	copy Copy
	name string
}

// ReadAt implements io.ReaderAt.
func (r copyReader) ReadAt(p []byte, off int64) (int, error) {
	if err := r.copy(r.name, p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}

// RepairOptions are the arguments of Log.Repair.
type RepairOptions struct {
	// Copies are asked in their order for each corrupt batch, until one has it whole.
	Copies iter.Seq[Copy]
	// Check is that of a Query. It is required.
	Check func(record.Batch) error
	// Limit limits the rate of the reads; nil: no limit.
	Limit Limit
	// Room fails if so many more bytes do not fit on the disk; nil: all do.
	Room func(bytes int64) error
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

// ReadFile reads bytes of the segment file with this name for the repair of another replica. The reader checks each
// batch. It returns fewer than len(p) at the end of the segment, and none if the log has no such file. It returns zeros
// for unreadable blocks and for foreign batches, which the reader could not tell, together with an error.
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
	n, bad, err := s.bad.ReadAround(h.file.File, p, off)
	if n < len(p) {
		return n, readError(s.path, off, len(p), n, err)
	}
	err = l.ClearForeign(name, p, off)
	if len(bad) > 0 {
		return n, readError(s.path, bad[0], len(p), n, syscall.EIO)
	}
	return n, err
}

// ClearForeign zeroes the batches of another partition in buf, which has the bytes of a segment file from off. Their
// error is an ErrCorrupt. It does nothing if the log has no such file.
func (l *Log) ClearForeign(name string, buf []byte, off int64) (foreign error) {
	s, end := l.fileNamed(name), off+int64(len(buf))
	if s == nil {
		return nil
	}

	// Without an index, there is nothing to compare.
	_ = l.withIndex(s, false, func(f source, p *published, x index) error {
		sums := newSumCheck(f, s, p, x)
		for {
			v, found := sums.firstForeign(off, end, buf, off)
			if !found {
				return nil
			}
			clear(buf[max(v.from.pos, off)-off : min(v.to.pos, end)-off])
			foreign = corrupt(s.path, v.from.pos, errForeign)
		}
	})
	return foreign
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
	r := &repair{RepairOptions: o, l: l, formerWriters: map[*segment]*refFile{}}
	defer r.close()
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
	l.staysCorrupt.Store(len(r.left) > 0)
	l.repairEnded.Store(true)
	return Repaired{Batches: r.written, Unreadable: l.unreadable(r.left)}, nil
}

// repair is one call of Repair.
type repair struct {
	RepairOptions
	l       *Log
	written int
	left    []stretch // without an intact copy, as of the last pass
	// formerWriters may have the bytes of files that have lost their names.
	formerWriters map[*segment]*refFile
}

func (r *repair) close() {
	for _, w := range r.formerWriters {
		w.release()
	}
}

func (r *repair) checkRoom(bytes int64) error {
	if r.Room == nil {
		return nil
	}
	return r.Room(bytes)
}

// prepare makes a segment with a write handle fit for its repair, if its file is absent or short.
func (r *repair) prepare(s *segment) error {
	if r.DryRun || s.w.Load() == nil || !IsCorruption(r.l.checkFile(s)) {
		return nil
	}
	// The handle may have the last copy, so it stays unless its bytes fit.
	if err := r.checkRoom(s.pub.Load().size); err != nil {
		return err
	}
	old, err := r.l.reopen(s)
	if old != nil {
		r.formerWriters[s] = old
	}
	return err
}

// everything begins with the segments at which readers stand. Corruption may be only on the device, or only in the page
// cache. A read of all files through that cache would push other records out, so it is the last resort.
func (r *repair) everything(ctx context.Context) error {
	var all, suspects []stretch
	for _, s := range *r.l.list.Load() {
		if s.pub.Load().size == 0 || !s.hasFile() {
			continue
		}
		if err := r.prepare(s.segment); err != nil {
			return err
		}
		p := s.pub.Load()       // all later appends go to the file with its name
		s.bad.Forget(0, p.size) // a device can recover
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
			if fromDevice && len(left) == 0 {
				st.s.bad.Reset()
			}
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
		x, hasIndex := l.indexOf(st.s)
		switch k := x.firstAfter(st.to.pos - 1); {
		case !hasIndex:
			o = Offsets{st.s.base, st.s.pub.Load().next}
		case st.s.bad.Count() == 0:
		case k < len(x.entries): // a read begins at an entry, and does not get past an unreadable block
			o.To = x.entries[k].offset
		default:
			o.To = st.s.pub.Load().next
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

// syncOnce calls sync, unless a sync has failed before. After a failure, no capture becomes durable.
func (l *Log) syncOnce(sync func() error) error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if err := l.syncFailure(); err != nil {
		return err
	}
	if err := sync(); err != nil {
		return l.fail(fmt.Errorf("sync a repair or a backfill in %s: %w", l.dir, err))
	}
	return nil
}
