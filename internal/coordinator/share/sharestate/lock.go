package sharestate

// AcquireRequest describes the records that a request asks for.
type AcquireRequest struct {
	Holder Holder
	// Records is at least 1. It and MaxLocks are rounded up to the end of a batch, unless Exact is set (KIP-1206).
	Records int64
	Exact   bool
	// Since and Until are the times at which the locks begin and end.
	Since, Until int64
	// HasOthers: the response has records of other partitions already.
	HasOthers bool
	Limits
}

// Batch is the offsets of a batch in the log, from First to End, exclusive.
type Batch struct {
	First, End int64
	// Void: the group does not get these records, because they are markers or aborted.
	Void bool
}

// Delivery is locked offsets from First to End, exclusive. Count is 1 at their first try.
type Delivery struct {
	First, End int64
	Count      uint8
}

// portion returns how many of n available records with this number of failures a request gets. Records that have used
// up half of their deliveries are suspect: they come without other records, in ever smaller portions, and one by one at
// the last delivery. So a record that makes its members fail does not use up the deliveries of its neighbours.
func (w *AcquireRequest) portion(n int64, failures uint8) (records int64, suspect bool) {
	half := (w.DeliveryLimit + 1) / 2
	switch {
	case failures == 0:
		return n, false
	case int(failures)+1 >= w.DeliveryLimit:
		return 1, true
	case int(failures) >= half:
		return max(1, min(n, w.Records)>>(int(failures)-half+1)), true
	}
	return n, false
}

// Next returns the offset from which to read for a request, and about how many records it can get: 0 if none is
// available in a log with this end.
func (q *Queue) Next(w *AcquireRequest, end int64) (offset, records int64) {
	if q.schedule != nil {
		return q.nextReady(w)
	}
	for i := range q.spans {
		s := &q.spans[i]
		if s.phase != available {
			continue
		}
		n, suspect := w.portion(s.end-s.first, s.failures)
		switch {
		case s.first >= end, suspect && w.HasOthers:
			return s.first, 0
		case suspect:
			return s.first, n
		}
		return s.first, w.Records
	}
	return q.next, max(0, min(w.Records, int64(w.MaxLocks)-q.InFlight(), end-q.next))
}

// maxSpread bounds the offsets that are read for each record of a request.
const maxSpread = 16

// Spread returns the number of offsets that a read must cover to find the records that Next has returned. Finished and
// locked records may lie between them. end is that of the log.
func (q *Queue) Spread(from, records, end int64) int64 {
	limit := from + records*maxSpread
	reach, missing := from+records, records
	cover := func(first, end int64) {
		if n := min(missing, min(end, limit)-first); n > 0 {
			reach, missing = max(reach, first+n), missing-n
		}
	}

	for i := 0; i < len(q.spans) && missing > 0; i++ {
		if s := &q.spans[i]; s.phase == available {
			cover(s.first, s.end)
		}
	}
	cover(q.next, end)
	return reach - from
}

// Acquire locks available records in the batches that a read from the offset from has returned. Offsets without a batch
// are finished (rule Q7). If the read has found no batch, the caller passes an empty one at the end of the log. alone
// reports that the response must not get other records.
func (q *Queue) Acquire(w *AcquireRequest, from int64, batches []Batch) (got []Delivery, alone bool) {
	if from > q.next || q.schedule != nil {
		return nil, false // the read was for another Queue or Policy
	}
	p := picker{AcquireRequest: w, spans: q.spans, next: q.next, inFlight: q.InFlight()}
	for _, b := range batches {
		if !p.pick(Batch{from, b.First, true}) || !p.pick(Batch{max(from, b.First), b.End, b.Void}) {
			break
		}
		from = max(from, b.End)
	}
	q.spans = appendSpan(q.spans, span{first: q.next, end: p.next})
	q.next = p.next
	changed := false
	q.update(p.picked, func(s *span, v AckType) {
		if v == Gap {
			batches = q.countGap(s.first, s.end, q.knownEnd(s), batches)
			q.judge(s, 0, Gap, w.Limits)
			changed = true
			return
		}
		s.phase, s.holder = locked, w.Holder
		s.since, s.until = w.Since, w.Until
		got = append(got, Delivery{s.first, s.end, s.failures + 1})
	})
	if changed {
		q.changed++
	}
	return got, p.alone
}

// picker chooses the offsets of one read.
type picker struct {
	*AcquireRequest
	spans           []span // those that are not passed yet
	next            int64  // the Queue's, after the picked offsets
	inFlight, taken int64
	// picked has Gap for offsets without a record, and Accept for those to lock.
	picked []Range
	alone  bool
}

// pick picks the available offsets of a batch. It returns false if the request gets no more.
func (p *picker) pick(b Batch) bool {
	switch {
	case b.First >= b.End:
		return true
	case !b.Void && p.taken >= p.Records:
		return false
	}
	for len(p.spans) > 0 && p.spans[0].end <= b.First {
		p.spans = p.spans[1:]
	}
	for _, s := range p.spans {
		if s.first >= b.End {
			break
		}
		if s.phase == available && !p.again(Batch{max(s.first, b.First), min(s.end, b.End), b.Void}, &s) {
			return false
		}
	}
	return p.next >= b.End || p.fresh(b)
}

// again picks offsets of an available span.
func (p *picker) again(b Batch, of *span) bool {
	if !b.Void && p.Exact {
		b.End = min(b.End, b.First+p.Records-p.taken)
	}
	n, suspect := p.portion(of.end-of.first, of.failures)
	if suspect && !b.Void {
		if p.taken > 0 || p.HasOthers {
			return false
		}
		p.alone, b.End = true, min(b.End, b.First+n)
	}
	p.add(b)
	return !p.alone && (!p.Exact || p.taken < p.Records)
}

// fresh picks the offsets of a batch that were never handed out (rule Q9).
func (p *picker) fresh(b Batch) bool {
	end := b.End
	if !b.Void {
		if p.inFlight >= int64(min(p.MaxLocks, MaxInFlight)) {
			return false
		}
		room := MaxInFlight - p.inFlight
		if p.Exact {
			room = min(room, p.Records-p.taken, int64(p.MaxLocks)-p.inFlight)
		}
		end = p.next + min(end-p.next, room)
		p.inFlight += end - p.next
	}
	p.add(Batch{p.next, end, b.Void})
	p.next = end
	return end == b.End
}

func (p *picker) add(b Batch) {
	r := Range{b.First, b.End, Gap}
	if !b.Void {
		r.AckType = Accept
		p.taken += b.End - b.First
	}
	if n := len(p.picked); n > 0 && p.picked[n-1].End == r.First && p.picked[n-1].AckType == r.AckType {
		p.picked[n-1].End = r.End
		return
	}
	p.picked = append(p.picked, r)
}
