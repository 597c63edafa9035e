package segment

import (
	"fmt"
	"slices"
	"sort"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// indexStep is how much the active segment grows at most before a checkpoint writes its index again. It bounds the
// bytes that Open has to walk through, and to take on trust.
const indexStep = 1 << 20

// DropBefore makes offset the first readable one, if it is further than the
// current one, and drops the segments that lie wholly before it: the active one
// too. Their files stay until a durable checkpoint no longer names them and no pin
// holds them (correctness rule 12). offset is at most NextOffset.
func (l *Log) DropBefore(offset int64) {
	if offset <= l.start.Load() {
		return
	}
	next := l.NextOffset()
	invariant.Check(offset <= next, "segment %s: start %d beyond the end %d", l.dir, offset, next)
	l.start.Store(offset)
	old := *l.list.Load()
	n := 0
	for n < len(old) && old[n].pub.Load().size > 0 && old[n].pub.Load().next <= offset {
		n++
	}
	if n == 0 {
		return
	}
	list := slices.Clone(old[n:])
	if len(list) == 0 {
		list = []listed{l.emptySegment(next)}
	}
	l.exchange(list, old[:n])
}

// exchange makes list the log's segments. The files of those that are gone stay as rule 12 demands.
func (l *Log) exchange(list, gone []listed) {
	for _, s := range gone {
		s.dropped.Store(true)
	}
	l.list.Store(&list)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seq++
	for _, s := range gone {
		if !s.isRemote() {
			s.dropSeq = l.seq
			l.drops = append(l.drops, s.segment)
		}
	}
}

// DropSealed drops the sealed segments that lie wholly before offset, and makes the end of the last of them the first
// readable offset. It returns false if there are none. The active segment stays: without it, later batches would go
// into other files than on replicas that still have it (correctness rule 2).
func (l *Log) DropSealed(offset int64) bool {
	list := *l.list.Load()
	n := sort.Search(len(list)-1, func(i int) bool { return list[i].pub.Load().next > offset })
	if n == 0 {
		return false
	}
	l.DropBefore(list[n].base)
	return true
}

// HasDropped reports whether files of dropped segments wait for the next published capture, or for the Raft log.
func (l *Log) HasDropped() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := len(l.drops)
	return len(l.kept) > 0 || (n > 0 && l.drops[n-1].dropSeq > l.publishes)
}

// Pin is the log at one moment: its files stay, at least as long as they were
// then, until Release. Its methods are called from one goroutine, any.
type Pin struct {
	l    *Log
	seq  uint64
	list []listed
	last published // the active segment's view

	StartOffset int64
	NextOffset  int64
	Sealed      bool // see Options
}

// Capture pins the log as it is now. It takes no time that grows with the log.
// The caller must Release the pin.
func (l *Log) Capture() *Pin {
	list := *l.list.Load()
	p := &Pin{l: l, list: list, last: *list[len(list)-1].pub.Load(), StartOffset: l.start.Load()}
	p.NextOffset = p.last.next
	p.Sealed = p.last.size == 0 && len(list) > 1
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seq++
	p.seq = l.seq
	l.pins[p] = struct{}{}
	return p
}

// Files describes the pinned segments, also the remote ones.
func (p *Pin) Files() []Info { return infos(p.list, &p.last) }

// SealedFiles describes the pinned segments that take no more batches.
func (p *Pin) SealedFiles() []Info { return infos(p.list[:len(p.list)-1], nil) }

// Has reports whether the pinned log has neighbouring sealed segments with these names.
func (p *Pin) Has(segments []Info) bool {
	_, ok := neighbours(p.list, segments)
	return ok
}

// Sync makes the pinned bytes and the files' names durable: it syncs the segments
// that were written since the last sync, and the directory if files were added.
// A sync that failed is never tried again: it, and every later one, returns the error.
func (p *Pin) Sync() error {
	l := p.l
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if err := l.syncFailure(); err != nil {
		return err
	}
	created := l.created.Load()
	for k, s := range p.list {
		size := s.pub.Load().size
		if k == len(p.list)-1 {
			size = p.last.size
		}
		s.syncMu.Lock()
		err := l.syncSegment(s.segment, size)
		s.syncMu.Unlock()
		if err != nil {
			return l.fail(err)
		}
	}
	if created != l.dirSynced {
		invariant.Point("segment.dir.before-sync")
		if err := vfs.SyncDir(l.fs, l.dir); err != nil {
			return l.fail(fmt.Errorf("sync %s: %w", l.dir, err))
		}
		invariant.Point("segment.dir.after-sync")
		l.dirSynced = created
	}
	p.saveIndexes()
	return nil
}

func (l *Log) fail(err error) error {
	if !l.closing.Load() {
		l.failed.CompareAndSwap(nil, &err)
	}
	return err
}

// syncFailure returns the first failed sync of the log, or nil.
func (l *Log) syncFailure() error {
	if err := l.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// syncSegment makes the first size bytes durable. s.syncMu is held, so a failed sync of the file is the last one.
func (l *Log) syncSegment(s *segment, size int64) error {
	if err := l.syncFailure(); err != nil {
		return err
	}
	if s.synced.Load() >= size {
		return nil
	}
	w := s.w.Load()
	if w == nil || !w.acquire() {
		// Only Close and an unlink take the handle of an unsynced file.
		return fmt.Errorf("sync %s: %w", s.path, ErrClosed)
	}
	defer w.release()
	// All bytes published by now are in the file, so the sync covers them too.
	size = s.pub.Load().size
	invariant.Point("segment.file.before-sync")
	if err := w.SyncData(); err != nil {
		return l.fail(fmt.Errorf("sync %s: %w", s.path, err))
	}
	invariant.Point("segment.file.after-sync")
	s.synced.Store(size)
	return nil
}

// leastUnsaved returns how far the active segment must have grown before its index x is saved again: so far that the
// index costs no more than the batches. Behind a corrupt header, a start cannot build it from the batches, and they
// would all be hidden.
func (l *Log) leastUnsaved(x index) int64 {
	if l.corruptionAtOpen != nil || l.staysCorrupt.Load() {
		return 1
	}
	return min(int64(x.fileSize()), indexStep)
}

// saveIndexes closes the write handles of synced sealed segments, writes the
// indexes they lack, frees them from memory, and writes the active one's if it has
// grown. Failure to write an index is no error.
func (p *Pin) saveIndexes() {
	last := len(p.list) - 1
	for k, s := range p.list {
		if k == last {
			if !p.last.indexOnDisk && p.last.size-s.indexed.Load() >= p.l.leastUnsaved(p.last.index) {
				p.l.saveIndex(s.segment, &p.last)
			}
			continue
		}
		p.l.handles.writers.close(s.segment)
		v := s.pub.Load()
		if v.indexOnDisk || s.dropped.Load() {
			continue
		}
		if s.indexed.Load() != v.size {
			p.l.saveIndex(s.segment, v)
		}
		if s.indexed.Load() == v.size {
			without := *v
			without.index, without.indexOnDisk = index{}, true
			s.pub.Store(&without)
		}
	}
}

// Published is called when a durable checkpoint names the pinned files and no others.
// Files dropped before the capture may go once no pin holds them.
func (p *Pin) Published() {
	l := p.l
	l.mu.Lock()
	l.publishes = max(l.publishes, p.seq)
	gone := l.unlinkable()
	l.mu.Unlock()
	l.unlink(gone)
}

// Release ends the pin.
func (p *Pin) Release() {
	l := p.l
	l.mu.Lock()
	delete(l.pins, p)
	gone := l.unlinkable()
	l.mu.Unlock()
	l.unlink(gone)
}

// unlinkable takes out of drops the segments whose drop a published capture
// followed and no pin preceded. It keeps those to which the Raft log refers (rule O2). mu is held.
func (l *Log) unlinkable() (gone []*segment) {
	if l.closing.Load() {
		return nil
	}
	upTo := l.publishes
	for p := range l.pins {
		upTo = min(upTo, p.seq)
	}
	n := 0
	for n < len(l.drops) && l.drops[n].dropSeq <= upTo {
		n++
	}
	free := slices.Concat(l.kept, l.drops[:n])
	l.drops, l.kept = l.drops[n:], nil
	for _, s := range free {
		if l.referred(s.path) {
			l.kept = append(l.kept, s)
		} else {
			gone = append(gone, s)
		}
	}
	return gone
}

// unlink removes files of dropped segments. One that cannot be removed is removed
// by the next Open.
func (l *Log) unlink(gone []*segment) {
	for _, s := range gone {
		invariant.Point("segment.file.before-unlink")
		_ = vfs.RemoveLarge(l.fs, s.path)
		_ = l.fs.Remove(l.idxPath(s))
		l.handles.writers.close(s)
		l.handles.forget(s, nil)
		if s.removed != nil {
			close(s.removed)
		}
	}
}
