package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// lostType is the Type of a stored entry whose payload was lost before its relocation. Only version 4 has it.
const lostType = 0xff

var errLostEarlier = fmt.Errorf("%w: the payload was in a corrupt file", ErrCorrupt)

// LostError means that the payloads of some entries cannot be read. The log still has their indexes and their term,
// and takes appends (rule X3). It is an ErrCorrupt.
type LostError struct {
	First, Last ident.Index
	Term        ident.Term
	Err         error
}

// Error implements error.
func (e *LostError) Error() string {
	return fmt.Sprintf("entries %d to %d of term %d are lost: %v", e.First, e.Last, e.Term, e.Err)
}

// Unwrap returns the cause.
func (e *LostError) Unwrap() error { return e.Err }

// lost returns the error for some of the entries. It is a LostError if the cause is corruption.
func (e *entryRef) lost(first, last ident.Index, cause error) error {
	if vfs.IsUnreadable(cause) {
		cause = fmt.Errorf("%w: %w", ErrCorrupt, cause)
	}
	if !errors.Is(cause, ErrCorrupt) {
		return cause
	}
	return &LostError{First: first, Last: last, Term: e.term, Err: cause}
}

func isLost(e Entry) bool { return e.Type == lostType }

// moveUnreadable makes f the relocation of entries whose frame cannot be read. The tail cache may still have their
// payloads. Older files cannot say that these are lost. So the move is postponed with an error, until the entries are
// restored or trimmed. If it cannot wait, the replica is quarantined.
func (l *Log) moveUnreadable(f *frame, r *replica, e *entryRef, base ident.Index, cause error) error {
	f.first, f.lastTerm = max(e.first, base+1), e.term
	for i := f.first; i <= e.last(); i++ {
		if len(r.cache) > 0 && i >= r.cache[0].Index {
			f.entries = append(f.entries, r.cache[i-r.cache[0].Index])
		} else {
			f.entries = append(f.entries, Entry{Index: i, Term: e.term, Type: lostType})
		}
	}
	f.n = uint32(len(f.entries))

	w := &l.w
	switch lost, isCorrupt := errors.AsType[*LostError](e.lost(f.first, e.last(), cause)); {
	case !slices.ContainsFunc(f.entries, isLost):
	case isCorrupt && w.parity:
		l.reportCorruption(r, lost)
	case isCorrupt && w.move.mayWait:
		l.reportCorruption(r, lost)
		w.move, w.moved, w.retiresAfter = nil, 0, time.Now().Add(retirePause)
		return lost
	default:
		l.foundCorruption(r, e.first, cause)
		f.flags, f.corruption, f.entries = hasCorruption, cause.Error(), nil
		f.first, f.n, f.lastTerm = e.first, e.n, 0
	}
	return nil
}

// Restore stores copies of lost entries, and waits until they are durable. It ignores an entry unless the log has its
// index with its term, because Raft may have replaced it meanwhile (rule X4).
func (v *View) Restore(entries []Entry) error {
	l, r := v.l, v.r
	return l.onSyncLoop(func() error {
		for i, e := range entries {
			if term, err := v.Term(e.Index); err != nil || term != e.Term || e.Index <= r.loggedBase || r.gone {
				continue
			}
			err := l.put(&frame{
				kind: kindRelocate, group: r.group, replica: r.id,
				entries: entries[i : i+1], first: e.Index, n: 1, lastTerm: e.Term,
			})
			if err != nil {
				return err
			}
		}
		return nil
	})
}
