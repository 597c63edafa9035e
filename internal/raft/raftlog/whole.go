package raftlog

import (
	"errors"
	"fmt"
	"math"
	"syscall"

	"chronik/internal/base/ident"
)

// MakeWhole has the log store the entries from an index on whole, also those whose Append is not done yet. Then their
// places may be overwritten (rule O2). done is called like Append.Done. While Options.Crowded is true, its error is
// that of a full disk, and the caller may try again.
func (v *View) MakeWhole(from ident.Index, done func(error)) {
	v.l.enqueue(op{kind: opWhole, replica: v.r.id, from: from, done: done})
}

// Sync calls done, like Append.Done, when the replica's earlier appends and trims are durable.
func (v *View) Sync(done func(error)) { v.MakeWhole(math.MaxUint64, done) }

// encodeWhole relocates the entries of a replica that have places, from an index on, with all their bytes.
func (l *Log) encodeWhole(id ident.ReplicaID, from ident.Index) error {
	r := l.replicas[id]
	if r == nil || r.gone {
		return fmt.Errorf("replica %d: %w", id, ErrUnknownReplica)
	}
	if from > r.encLast {
		return nil
	}
	l.flush() // the index must have all earlier appends
	for ps := r.view.Places(from, math.MaxUint64); len(ps) > 0; {
		if l.opts.Crowded() {
			return fmt.Errorf("raftlog: no space for the whole entries of replica %d: %w", id, syscall.ENOSPC)
		}
		n := 1
		for n < len(ps) && ps[n].Index == ps[0].Index+ident.Index(n) {
			n++
		}
		es, err := r.view.Entries(ps[0].Index, ps[n-1].Index+1, l.opts.frameBytes())
		if _, lost := errors.AsType[*LostError](err); lost {
			l.reportCorruption(r, err)
		} else if errors.Is(err, ErrCorrupt) {
			l.foundCorruption(r, ps[0].Index, err)
		}
		if err != nil {
			return err
		}
		err = l.put(&frame{
			kind: kindRelocate, group: r.group, replica: id,
			entries: es, first: es[0].Index, n: uint32(len(es)), lastTerm: es[len(es)-1].Term,
		})
		if err != nil {
			return err
		}
		l.statsMu.Lock()
		for _, p := range ps[:len(es)] {
			l.stats.MisplacedBytes += uint64(p.Size)
		}
		l.statsMu.Unlock()
		ps = ps[len(es):]
	}
	return nil
}
