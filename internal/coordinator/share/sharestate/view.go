package sharestate

// View counts the records of a Queue for operators. A record whose acknowledgement is on its way to the shard counts as
// if that were stored.
type View struct {
	// Waiting records have no lock, and InFlight records have one. Delayed ones wait for a time, or for an earlier record
	// of their key that does. Retried are those of all three with a failed delivery.
	Waiting, Delayed, InFlight, Retried int64
	// Overdue are the delayed records whose own time has come, so that only their key holds them back.
	Overdue int64
	// First is the offset of the first record that waits, is in flight or is overdue.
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
	if q.schedule != nil {
		v = q.viewSchedule(start, end)
	}
	for i := range q.spans {
		s := &q.spans[i]
		first, next := max(s.first, start), min(s.end, end)
		released := s.phase == storing && s.ackType == Release
		switch {
		case first >= next:
			continue
		case s.phase == locked:
			v.InFlight += next - first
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

// viewSchedule counts the records that are not in flight. Those that are not scanned yet count as waiting.
func (q *Queue) viewSchedule(start, end int64) View {
	s, from := q.schedule, min(max(q.ScanFrom(), start), end)
	v := View{Waiting: s.stored.Lag(from, end), First: from}
	for _, inFlight := range q.spans {
		v.Waiting -= max(0, min(inFlight.end, end)-max(inFlight.first, from))
	}
	count := func(j job, delayed bool) {
		switch {
		case j.offset < start || j.offset >= end:
			return
		case delayed:
			v.Delayed++
		default:
			v.Waiting++
			v.First = min(v.First, j.offset)
		}
		if j.failures() > 0 {
			v.Retried++
		}
	}
	delayedKeys := map[Key]bool{}
	for _, h := range s.heaps() {
		for _, j := range *h {
			count(j, h != &s.ready)
			if h != &s.ready && s.keys.lines[j.key] != nil {
				delayedKeys[j.key] = true
			}
		}
	}
	for key, line := range s.keys.lines {
		delayed := delayedKeys[key]
		for _, j := range line {
			due := j.time() <= s.now.Date
			delayed = delayed || !due
			count(j, delayed)
			if delayed && due && start <= j.offset && j.offset < end {
				v.Overdue++
				v.First = min(v.First, j.offset)
			}
		}
	}
	return v
}
