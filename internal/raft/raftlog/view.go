package raftlog

import (
	"errors"
	"fmt"

	"chronik/internal/base/ident"
)

// View reads one replica's log. Its methods may be called from any goroutine,
// also while the log writes; none waits for I/O of the writer.
type View struct {
	l *Log
	r *replica
}

// Replica returns the view of a live replica, nil if there is none. It is valid until Remove.
func (l *Log) Replica(id ident.ReplicaID) *View {
	r := l.lookup(id)
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.creation == nil || r.removed {
		return nil
	}
	return &r.view
}

// FirstIndex returns the first index kept; the log may be empty and end before it.
func (v *View) FirstIndex() ident.Index {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	return v.r.base + 1
}

// LastIndex returns the last durable index; FirstIndex-1 if there is none.
func (v *View) LastIndex() ident.Index {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	return v.r.last()
}

// Term returns the term of an entry from FirstIndex-1 to LastIndex. Before them
// it is ErrCompacted, behind them ErrUnavailable.
func (v *View) Term(i ident.Index) (ident.Term, error) {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	return v.r.term(i)
}

// HardState returns the durable hard state. Before the first append it follows from the
// creation: its FirstTerm, and First as commit.
func (v *View) HardState() HardState {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	return v.r.hs
}

// Install returns the latest install record, nil if there is none. It must not be changed.
func (v *View) Install() *Install {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	return v.r.install
}

// Bytes returns the size of the replica's entries in the log.
func (v *View) Bytes() int64 {
	v.r.mu.Lock()
	defer v.r.mu.Unlock()
	return v.r.bytes
}

// NoteApplied tells the tail cache that the entries up to i were read to be applied. It evicts them before others.
func (v *View) NoteApplied(i ident.Index) { v.r.applied.Store(uint64(i)) }

// entryBytes is the size of an entry as Entries counts it for maxBytes.
func entryBytes(e *Entry) int64 { return entryHeaderBytes + int64(len(e.Data)) }

// Entries returns the entries lo <= index < hi, or the first of them up to
// maxBytes (payload and 13 bytes each), at least one. Recent entries come from memory,
// others from the file, verified. A LostError comes with the entries before it.
// ErrCompacted and ErrUnavailable as for Term. Data must not be changed.
func (v *View) Entries(lo, hi ident.Index, maxBytes int64) ([]Entry, error) {
	if lo >= hi {
		return nil, nil
	}
	return v.collect(selection{entries: make([]Entry, 0, min(hi-lo, 64)), next: lo, hi: hi, left: maxBytes})
}

// EntryFrom returns an entry whose blocks outside the log come from another copy of their file. The checksum in the
// entry's frame decides whether they are the right ones (rule X4).
func (v *View) EntryFrom(i ident.Index, blocks BlockSource) (Entry, error) {
	es, err := v.collect(selection{next: i, hi: i + 1, blocks: blocks})
	if err != nil {
		return Entry{}, err
	}
	return es[0], nil
}

func (v *View) collect(out selection) ([]Entry, error) {
	for !out.full() {
		refs, err := v.locate(&out)
		if err != nil {
			if len(out.entries) > 0 && errors.Is(err, ErrCompacted) {
				break // trimmed in the meantime; the entries read so far are right
			}
			return nil, err
		}
		if len(refs) == 0 {
			continue
		}
		err = v.read(&out, refs)
		for i := range refs {
			if refs[i].file.flaw.Load() != nil {
				v.l.wakeUp()
			}
			err = errors.Join(err, refs[i].file.release())
		}
		if err != nil && !errors.Is(err, errMoved) {
			return out.entries, fmt.Errorf("raftlog: read replica %d from entry %d: %w", v.r.id, out.next, err)
		}
	}
	return out.entries, nil
}

// selection collects the answer of Entries.
type selection struct {
	entries  []Entry
	next, hi ident.Index
	left     int64
	over     bool // the next entry did not fit
	// blocks, if set, replaces the replica's own files.
	blocks BlockSource
}

func (s *selection) full() bool { return s.over || s.next >= s.hi }

// wants reports whether the next entry, of so many bytes, belongs to the answer.
func (s *selection) wants(bytes int64) bool {
	s.over = s.over || (bytes > s.left && len(s.entries) > 0)
	return !s.full()
}

// add takes the next entry.
func (s *selection) add(e *Entry) {
	s.entries = append(s.entries, *e)
	s.left -= entryBytes(e)
	s.next++
}

// locate takes entries from the cache. If the next entry is not there, it returns
// the refs of the following ones, with their files acquired.
func (v *View) locate(s *selection) ([]entryRef, error) {
	r := v.r
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.removed:
		return nil, fmt.Errorf("replica %d: %w", r.id, ErrUnknownReplica)
	case s.next <= r.base:
		return nil, ErrCompacted
	case s.hi > r.last()+1:
		return nil, ErrUnavailable
	}
	if len(r.cache) > 0 && s.next >= r.cache[0].Index {
		for cached := r.cache[s.next-r.cache[0].Index:]; len(cached) > 0 && s.wants(entryBytes(&cached[0])); {
			s.add(&cached[0])
			cached = cached[1:]
		}
		return nil, nil
	}
	end := s.hi
	if len(r.cache) > 0 {
		end = min(end, r.cache[0].Index)
	}
	var refs []entryRef
	next, left := s.next, s.left
	for k := r.find(next); k < len(r.refs) && next < end && (left > 0 || len(refs) == 0); k++ {
		e := r.refs[k]
		if e.first > next {
			break
		}
		if !e.file.acquire() {
			return nil, errors.Join(ErrClosed, releaseAll(refs))
		}
		refs = append(refs, e)
		next = e.last() + 1
		left -= int64(e.bytes)
	}
	if len(refs) == 0 {
		return nil, fmt.Errorf("replica %d: entry %d: %w: no record has it", r.id, next, ErrCorrupt)
	}
	return refs, nil
}

func releaseAll(refs []entryRef) error {
	var err error
	for i := range refs {
		err = errors.Join(err, refs[i].file.release())
	}
	return err
}

// maxRead bounds one read of more than one frame.
const maxRead = 1 << 20

// read reads the frames of refs, neighbours in a file together.
func (v *View) read(s *selection, refs []entryRef) error {
	for i := 0; i < len(refs) && !s.full(); {
		f, off := refs[i].file, int64(refs[i].off)
		end := off + int64(refs[i].size)
		n := 1
		for ; i+n < len(refs) && refs[i+n].file == f; n++ {
			e := &refs[i+n]
			if int64(e.off) == end-int64(e.size) && e.off == refs[i+n-1].off {
				continue // the same frame, another term
			}
			if int64(e.off) != end || end+int64(e.size)-off > maxRead {
				break
			}
			end += int64(e.size)
		}
		b := make([]byte, end-off)
		if _, err := f.readAround(b, off); err != nil {
			return refs[i].lost(s.next, refs[i].last(), err)
		}
		had := len(s.entries)
		left := s.left
		if err := v.pick(s, refs[i:i+n], b, off); err != nil {
			return err
		}
		if picked := left - s.left; picked < int64(len(b))/2 {
			detach(s.entries[had:], picked) // the reader counts only these bytes
		}
		i += n
	}
	return nil
}

// pick takes the entries of refs out of b, which was read from off.
func (v *View) pick(s *selection, refs []entryRef, b []byte, off int64) error {
	var fr frame
	for i := range refs {
		e := &refs[i]
		if s.full() {
			return nil
		}
		if i == 0 || e.off != refs[i-1].off {
			var err error
			if fr, err = e.file.decodeAt(b[int64(e.off)-off:], int64(e.off), expected{replica: v.r, entries: e}); err != nil {
				return e.lost(s.next, e.last(), err)
			}
		}
		if err := checkOwner(&fr, v.r, e); err != nil {
			return e.lost(s.next, e.last(), err)
		}
		if err := v.pickEntries(s, &fr, e); err != nil {
			return err
		}
	}
	return nil
}

// errMoved means that an entry has left the frame from which it was read. The reader looks for it again.
var errMoved = errors.New("the entry has moved")

// pickEntries takes the entries of at out of their frame, and makes them whole.
func (v *View) pickEntries(s *selection, fr *frame, at *entryRef) error {
	for e, ref := range fr.each {
		if e.Index < s.next {
			continue
		}
		if e.Index > at.last() || !s.wants(fr.wholeBytes(e, ref)) {
			return nil
		}
		if isLost(*e) {
			return at.lost(e.Index, e.Index, errLostEarlier)
		}
		if ref != nil && s.blocks != nil {
			if err := ref.fillFrom(s.blocks, e); err != nil {
				return err
			}
		} else if ref != nil {
			err := ref.fill(v.l, e)
			if err != nil && !v.isAt(e.Index, at) {
				return errMoved // its old place may have been overwritten or deleted since (rule O12)
			}
			if err != nil {
				return at.lost(e.Index, e.Index, err)
			}
		}
		s.add(e)
	}
	return nil
}

// isAt reports whether the index still has entry i in the frame of at.
func (v *View) isAt(i ident.Index, at *entryRef) bool {
	r := v.r
	r.mu.Lock()
	defer r.mu.Unlock()
	k := r.find(i)
	if i <= r.base || k == len(r.refs) {
		return false
	}
	now := &r.refs[k]
	return now.first <= i && now.file == at.file && now.off == at.off
}
