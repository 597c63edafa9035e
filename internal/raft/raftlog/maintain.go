package raftlog

import (
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// These bound the relocation in one batch, so that appends do not wait long. The bytes alone would not: they may be
// thousands of small frames, each with its own read from the disk.
const (
	relocateBytes = 1 << 20
	relocateTime  = time.Millisecond
)

// move is the relocation of all that is live in the oldest file.
type move struct {
	file  *logFile
	queue []*replica
	count int64
	// mayWait: the log does not need the space.
	mayWait bool
}

// maintain frees files, and relocates or asks for trims if they are too many.
func (l *Log) maintain() {
	if l.spaceAsked.Swap(false) && l.w.err == nil {
		l.w.savesUntil = time.Now().Add(savesFor)
		l.w.pressedAt = [2]uint64{} // ask for trims again
		l.removeSpares(savedSpares)
	}
	l.reportFlaws()
	if l.w.err == nil {
		l.freeOldest()
	}
	if l.w.err == nil {
		l.retire()
	}
	if l.w.err == nil {
		l.relievePressure()
	}
	if l.w.err != nil {
		l.w.move = nil
	}
	l.measure()
}

// measure publishes the sizes.
func (l *Log) measure() {
	w := &l.w
	l.statsMu.Lock()
	defer l.statsMu.Unlock()
	s := &l.stats
	s.LiveBytes, s.TotalBytes = w.live(), w.total()+int64(len(w.spare))*l.opts.FileBytes
	s.ActiveLeft = max(0, w.room()-2*maxFooterRecord)
	s.Files, s.Spare = len(w.files), len(w.spare)
	s.CacheBytes = w.cache.bytes
}

func (w *writer) live() (n int64) {
	for _, f := range w.files {
		n += f.live
	}
	return n
}

func (w *writer) total() (n int64) {
	for _, f := range w.files {
		n += f.size
	}
	return n
}

// freeOldest removes files without live records from the old end, one by one and
// each durably, so that after a crash no file is missing between others. The records that made them
// free are durable, because the index changes only after the sync. The last file stays: it
// shows that the log exists and at which LSN it is.
func (l *Log) freeOldest() {
	w := &l.w
	free := 0
	for free < len(w.files)-1 && w.files[free].pins == 0 {
		free++
	}
	if free > 0 { // rule Y1
		w.progress.oldest = w.files[free].number
		l.writeProgress(true)
	}

	for ; free > 0 && w.err == nil; free-- {
		f := w.files[0]
		w.files = slices.Delete(w.files, 0, 1)
		if err := l.freeFile(f); err != nil {
			l.fail("free "+f.path, err)
			return
		}
	}
}

// freeFile keeps f for reuse or removes it. A file with readers is removed: they
// keep their handle, and the bytes they read are not overwritten. No new
// reader can come, because no reference leads to the file any more.
func (l *Log) freeFile(f *logFile) error {
	w := &l.w
	invariant.Point("raftlog/free-before")
	if err := l.checkName(f); err != nil {
		return err
	}
	useful := f.size == l.opts.FileBytes && !w.mustRetire(f) && (!w.savesSpace() || len(w.spare) < savedSpares)
	hasRoom := w.total()+int64(len(w.spare)+1)*l.opts.FileBytes <= l.opts.MaxBytes
	// On btrfs, a file of release 0.7.0 or older reserves no room.
	keep := useful && hasRoom && f.users.Load() == 1 && vfs.WriteInPlace(f.f)
	if err := f.release(); err != nil {
		return err
	}
	if keep {
		path := l.fs.PathJoin(l.opts.Dir, fileName(f.number, freeSuffix))
		if err := l.rename(f.path, path); err != nil {
			return err
		}
		w.spare = append(w.spare, path)
	} else if err := l.remove(f.path); err != nil {
		return err
	}
	invariant.Point("raftlog/free-renamed")
	if err := vfs.SyncDir(l.fs, l.opts.Dir); err != nil {
		return err
	}
	invariant.Point("raftlog/free-durable")
	return nil
}

const (
	// savesFor is how long a call of FreeSpace has an effect.
	savesFor = 5 * time.Second
	// savedSpares is the number of files that the log keeps for reuse meanwhile. Other programs may take all the space
	// that it gives back, and without room for the next file the log would wait.
	savedSpares = 1
)

// savesSpace reports whether FreeSpace was called a moment ago.
func (w *writer) savesSpace() bool { return !w.savesUntil.IsZero() && time.Now().Before(w.savesUntil) }

// removeSpares removes files that are kept for reuse, except some. If a crash brings them back, the next Open finds
// them.
func (l *Log) removeSpares(except int) {
	w := &l.w
	for len(w.spare) > except {
		path := w.spare[len(w.spare)-1]
		if err := l.remove(path); err != nil {
			l.fail("remove "+path, err)
			return
		}
		w.spare = w.spare[:len(w.spare)-1]
	}
}

// relievePressure acts when the files take more than half of MaxBytes, or while the disk is short of space. If little
// of the oldest file is live, that is relocated; otherwise its owners are asked to trim. "Little" is an eighth of a
// file, and half a file near the limit. Each relocation frees more than it writes, so it ends.
//
// Near the limit, if most bytes of the log are dead but lie behind an oldest file that is not trimmed,
// that file is relocated completely. One round over all files writes less than half of the log, its live
// records, and frees all files, so that ends too. A sparse log does the same long before its limit, and asks for no
// trim.
func (l *Log) relievePressure() {
	w := &l.w
	total := w.total()
	over := total > l.opts.MaxBytes/2 || w.savesSpace()
	l.pressed.Store(over)
	if !over && l.isSparse(total) {
		w.moveOldestEarly()
	}
	if !over || w.move != nil || len(w.files) < 2 {
		return
	}
	oldest := w.files[0]
	limit := l.littleOf(oldest, total)
	urgent := total > l.opts.MaxBytes/8*7
	if urgent {
		limit = oldest.size / 2
		if w.live() < total/2 {
			limit = maxFileBytes
		}
	}
	if oldest.live <= limit && oldest.number != w.moved {
		w.moveOldest()
		// Entries of nearly half a file take a whole one each. Then only a trim frees space.
		if !urgent || w.live() < total/mostlyDead {
			return
		}
	}
	l.mu.Lock()
	fn := l.pressure
	l.mu.Unlock()
	at := [2]uint64{oldest.number, w.files[len(w.files)-1].number}
	if fn == nil || at == w.pressedAt {
		return
	}
	w.pressedAt = at
	rs := owners(oldest)
	holders := make([]Holder, len(rs))
	for i, r := range rs {
		holders[i] = Holder{r.id, r.upTo(oldest)}
	}
	l.log.Info("raftlog under pressure", "file", oldest.path, "bytes", total, "live", oldest.live, "replicas", len(rs),
		"urgent", urgent)
	fn(holders, urgent)
}

// sparseFactor is the factor by which a sparse log exceeds its live records. Relocation then adds at most a seventh to
// the bytes that the log writes.
const sparseFactor = 8

// isSparse reports whether a long log has few live records. An idle replica would otherwise keep all files up to half
// of MaxBytes, and each start would read their footers.
func (l *Log) isSparse(total int64) bool {
	return total > max(l.opts.shortBytes, mostlyDead*l.opts.FileBytes) && l.w.live() < total/sparseFactor
}

const (
	// manyOwners is the number of replicas in one file from which their own records count.
	manyOwners = 256
	// ownerBytes is about the size of an idle replica's records: its creation, its HardState and some elections.
	ownerBytes = 1 << 10
	// mostlyDead is the factor by which the log must exceed its live records, and one file, before a whole file of such
	// records is relocated. One round over the files ends that.
	mostlyDead = 4
)

// littleOf returns how many live bytes of a file are relocated while the log is not near its limit. The records of
// thousands of idle replicas may fill a file, and their checkpoints would free hardly any of them.
func (l *Log) littleOf(f *logFile, total int64) int64 {
	little := f.size / 8
	if len(f.touched) <= manyOwners {
		return little
	}
	little += ownerBytes * int64(len(f.touched))
	if len(l.w.files) >= mostlyDead && l.w.live() < total/mostlyDead {
		return little
	}
	return min(little, f.size/2)
}

// owners returns the replicas with something live in f, by id.
func owners(f *logFile) []*replica {
	var rs []*replica
	for r := range f.touched {
		if r.pins(f) {
			rs = append(rs, r)
		} else {
			delete(f.touched, r)
		}
	}
	slices.SortFunc(rs, func(a, b *replica) int {
		if a.id < b.id {
			return -1
		}
		return 1
	})
	return rs
}

// pins reports whether f has a live record of r. Called on the sync loop.
func (r *replica) pins(f *logFile) bool {
	if slices.Contains(r.at[:], f) {
		return true
	}
	return slices.ContainsFunc(r.refs, func(e entryRef) bool { return e.file == f })
}

// upTo is r's last entry in f, 0 if there is none. Called on the sync loop.
func (r *replica) upTo(f *logFile) (last ident.Index) {
	for i := range r.refs {
		if e := &r.refs[i]; e.file == f {
			last = max(last, e.last())
		}
	}
	return last
}

// encodeMove puts the next part of the relocation at work into the batch. It
// comes before the batch's appends, so the index is exactly the state that the
// log's records so far make; reading happens here, on the sync loop.
func (l *Log) encodeMove(beforeOps bool) {
	w := &l.w
	m := w.move
	if m == nil {
		return
	}
	if w.nodeAt == m.file {
		if l.put(&frame{kind: kindNode, flags: hasBlob, blob: l.node}) != nil {
			return
		}
	}

	step := &moveStep{l: l, began: time.Now(), beforeOps: beforeOps}
	step.mayYield = w.total() <= l.opts.MaxBytes/4*3 && !w.savesSpace()
	for len(m.queue) > 0 && !step.isOver() {
		done, err := l.moveReplica(m.queue[0], m.file, step)
		if err != nil {
			return // the log has failed, or the move is postponed
		}
		if done {
			m.queue = m.queue[1:]
		}
	}

	m.count += step.bytes
	if len(m.queue) == 0 {
		w.move = nil
		l.log.Debug("relocated what was live in an old file", "file", m.file.path, "bytes", m.count)
	}
}

// moveStep is the part of a move in one batch.
type moveStep struct {
	l     *Log
	began time.Time
	bytes int64
	// beforeOps: the batch has operations. mayYield: the log has room for a slow move.
	beforeOps, mayYield bool
}

// isOver stays true once it is. Each step moves something.
func (s *moveStep) isOver() bool {
	if s.bytes >= relocateBytes {
		return true
	}
	if s.bytes == 0 || !s.mayYield || time.Since(s.began) < relocateTime {
		return false
	}

	s.l.mu.Lock()
	defer s.l.mu.Unlock()
	return s.beforeOps || len(s.l.waiting) > 0
}

// moveReplica relocates r's records in f, until the step is over.
func (l *Log) moveReplica(r *replica, f *logFile, step *moveStep) (done bool, err error) {
	if r.gone {
		return true, nil
	}
	if slices.Contains(r.at[:], f) {
		meta := r.record()
		if err := l.put(meta); err != nil {
			return false, err
		}
		step.bytes += meta.size
	}
	var refs []entryRef
	base := r.loggedBase // as of now: a put may apply a trim, which only drops entries
	for _, e := range r.refs {
		if e.file == f && e.last() > base {
			refs = append(refs, e)
		}
	}
	for i := 0; i < len(refs); {
		if step.isOver() {
			return false, nil
		}
		fr := frame{kind: kindRelocate, group: r.group, replica: r.id}
		n, bad := gather(&fr, r, base, refs[i:], step)
		if bad != nil {
			n = 1
			step.bytes += int64(refs[i].size)
			if err := l.moveUnreadable(&fr, r, &refs[i], base, bad); err != nil {
				return false, err
			}
		}
		if err := l.put(&fr); err != nil {
			return false, err
		}
		i += n
	}
	return true, nil
}

// foundCorruption quarantines r, whose entries from first on cannot be read or written. If they were in the log, the
// record of the corruption follows.
func (l *Log) foundCorruption(r *replica, first ident.Index, err error) {
	l.log.Error("raftlog entries corrupt, replica quarantined", "replica", r.id, "index", first, "err", err)
	r.mu.Lock()
	r.corruption, r.top = storedCorruption(err.Error()), r.last()
	r.mu.Unlock()
	l.reportCorruption(r, storedCorruption(err.Error()))
}

func (l *Log) reportCorruption(r *replica, err error) {
	l.mu.Lock()
	fn := l.corruption
	l.mu.Unlock()
	if fn != nil {
		fn(r.id, err)
	}
}

// record is all of r but its entries, as one relocate frame.
func (r *replica) record() *frame {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := &frame{
		kind: kindRelocate, group: r.group, replica: r.id,
		flags: hasBase, base: r.base, baseTerm: r.baseTerm,
	}
	if r.creation != nil {
		f.flags |= hasCreation
		f.creation = r.creation
	}
	if r.at[itemHardState] != nil {
		f.flags |= hasHardState
		f.hs = r.hs
	}
	if r.install != nil {
		f.flags |= hasInstall
		f.install = r.install
	}
	if r.at[itemCorruption] != nil {
		f.flags |= hasCorruption
		f.corruption = r.corruption.Error() // not wrapped: it must not grow with each relocation
	}
	return f
}

// gather fills f with the entries behind base of the first refs, adjacent ones until the step is over, and returns how
// many refs that were. Entries keep their places, if new files may have references. An error concerns the first ref.
func gather(f *frame, r *replica, base ident.Index, refs []entryRef, step *moveStep) (int, error) {
	var fr frame
	for i := range refs {
		e := &refs[i]
		if i > 0 && (step.isOver() || e.first != refs[i-1].last()+1) {
			return i, nil
		}
		var err error
		if fr.off != int64(e.off) {
			fr, err = e.file.readFrame(int64(e.off), int64(e.size), expected{replica: r, entries: e})
		}
		if err == nil {
			err = checkOwner(&fr, r, e)
		}
		if err == nil {
			err = f.take(&fr, max(e.first, base+1), e.last(), r.view.l)
		}
		if err != nil && i > 0 {
			return i, nil
		}
		if err != nil {
			return 0, err
		}
		f.first, f.n = f.entries[0].Index, uint32(len(f.entries))
		f.lastTerm = e.term
		step.bytes += int64(e.size) + blockBytes(fr.refs)
	}
	return len(refs), nil
}

// take adds the entries lo <= index <= hi of a frame that was read to the relocation f.
func (f *frame) take(from *frame, lo, hi ident.Index, l *Log) error {
	entries, refs := from.entries[lo-from.first:hi+1-from.first], between(from.refs, lo, hi)
	if !l.w.parity && slices.ContainsFunc(entries, isLost) {
		return errLostEarlier
	}
	f.entries, f.stored = append(f.entries, entries...), true
	f.refer(append(f.refs, refs...))
	return nil
}

// checkOwner holds the index against the frame it points to.
func checkOwner(fr *frame, r *replica, e *entryRef) error {
	if fr.replica == r.id && fr.first <= e.first && e.last() < fr.first+ident.Index(len(fr.entries)) &&
		fr.entries[e.last()-fr.first].Term == e.term {
		return nil
	}
	return e.file.corrupt(fr.off,
		fmt.Sprintf("frame of replica %d, entries from %d, is not that of replica %d, entries from %d",
			fr.replica, fr.first, r.id, e.first))
}
