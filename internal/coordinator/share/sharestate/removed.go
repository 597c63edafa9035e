package sharestate

// This file counts the records that leave the log before they are finished (rule Q19). Retention moves the start of the
// log, and compaction leaves gaps. A gap is found by a read, by a scan, or by the member that has its lock.

// TakeRemoved returns the number of unfinished records that were found removed since the last call.
func (q *Queue) TakeRemoved() int64 {
	n := q.removed
	q.removed = 0
	return n
}

// countRemoved counts offsets without a record. Those below knownEnd have had a record that waited for the group. For
// the others, CountGapsFrom decides.
func (q *Queue) countRemoved(first, end, knownEnd int64) {
	uncounted := min(end, q.CountGapsFrom) - max(first, knownEnd)
	q.removed += max(0, end-first) - max(0, uncounted)
}

// countGap is countRemoved for the offsets of a gap that lie in none of the batches, because markers and aborted
// records are no loss. The batches are in order. It returns those that a later gap can meet.
func (q *Queue) countGap(first, end, knownEnd int64, batches []Batch) []Batch {
	for len(batches) > 0 && batches[0].End <= first {
		batches = batches[1:]
	}
	for _, b := range batches {
		if b.First >= end {
			break
		}
		q.countRemoved(first, b.First, knownEnd)
		first = b.End
	}
	q.countRemoved(first, end, knownEnd)
	return batches
}

// knownEnd returns the argument of countRemoved for a span. A first lock proves no record, because without a schedule
// it covers all offsets of a batch.
func (q *Queue) knownEnd(s *span) int64 {
	if s.failures > 0 || q.schedule != nil {
		return s.end
	}
	return 0
}
