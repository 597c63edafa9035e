package segment

import (
	"math"
	"slices"
)

// This file has an active segment whose headers cannot be followed to its end when the log opens.

// maxUnindexed bounds the bytes that openCorrupt leaves without an entry. A read among them may have to read them all.
const maxUnindexed = 16 << 20

// openCorrupt gives the batches behind the saved index no entries, so the index stays right when they are repaired.
// If they are too many, or may hide an aborted transaction, the segment has no index in memory until Reindex. Readers
// then treat it like a sealed one, and fail until its repair.
func (l *Log) openCorrupt(s *segment, o *Options, corruption error) error {
	l.acceptCorruption(s, corruption)

	p := *s.pub.Load()
	x, indexed := loadIndex(l.fs, l.idxPath(s), s.base, p.size)
	if (o.Transactional && indexed < p.size) || p.size-indexed > maxUnindexed {
		if o.AwaitsRepair {
			l.indexAtOpen = x
			return nil
		}
		return corruption
	}

	p.index = x.index
	p.indexOnDisk = false
	if len(p.index.entries) == 0 {
		p.index.entries = []entry{{offset: s.base, maxBefore: math.MinInt64}}
	}
	s.indexed.Store(indexed)
	s.corruptTo.Store(p.size)
	s.pub.Store(&p)
	return nil
}

// Reindex gives the active segment the index that Open could not build. It fails until Repair has removed the corruption,
// and nothing may be staged until then. The applier calls it.
func (l *Log) Reindex() error {
	s := l.active()
	p := s.pub.Load()
	if !p.indexOnDisk {
		return nil
	}
	if !l.repairEnded.Swap(false) {
		return l.corruptionAtOpen
	}

	h, err := l.open(s)
	if err != nil {
		return err
	}
	defer l.handles.release(h)
	x := *l.indexAtOpen // a reader may have saved a longer one since, from headers that it has not checked
	if _, err := extendIndex(h.file, s, &x, p, true); err != nil {
		return err
	}

	s.pub.Store(&x.published)
	l.indexAtOpen = nil
	l.handles.forget(s, nil) // the handle may have an index of this size, which would return when the segment is sealed
	return nil
}

// SealUnindexed seals an active segment that waits for Reindex, so that appends go on in a new one. Its records stay
// unreadable. It is only for a log without other replicas, because these would have other files. stable is that of
// Stage.
func (l *Log) SealUnindexed(stable int64) {
	s := l.active()
	p := *s.pub.Load()
	if !p.indexOnDisk {
		return
	}

	p.stable = stable
	s.pub.Store(&p)
	list := append(slices.Clip(*l.list.Load()), l.emptySegment(p.next))
	l.list.Store(&list)
	l.indexAtOpen = nil
}
