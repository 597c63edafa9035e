package sharestate

// View counts the records of a Queue for operators. A record whose acknowledgement is on its way to the shard counts as
// if that were stored.
type View struct {
	// Waiting records have no lock, and InWork records have one. Retried are those of both with a failed delivery.
	Waiting, InWork, Retried int64
	// First is the offset of the first record that waits or is in work.
	First int64
	Locks []Lock
}

// Lock is neighbouring records that a holder has locked from Since to Until.
type Lock struct {
	Delivery
	Holder       Holder
	Since, Until int64
}

// View returns the view of a log that has the offsets from start to end.
func (q *Queue) View(start, end int64) View {
	fresh := min(max(q.next, start), end)
	v := View{Waiting: end - fresh, First: fresh}
	for i := range q.spans {
		s := &q.spans[i]
		first, next := max(s.first, start), min(s.end, end)
		released := s.phase == storing && s.ackType == Release
		switch {
		case first >= next:
			continue
		case s.phase == locked:
			v.InWork += next - first
			v.Locks = append(v.Locks, Lock{Delivery{first, next, s.failures + 1}, s.holder, s.since, s.until})
		case s.phase == available, released:
			v.Waiting += next - first
		default:
			continue
		}
		if s.failures > 0 || released {
			v.Retried += next - first
		}
		v.First = min(v.First, first)
	}
	return v
}
