package sharestate

import "math"

// Time is a moment on two clocks, in milliseconds.
type Time struct {
	// Date is the Unix time that has surely come. It may step in both directions. Delays use it.
	Date int64
	// Elapsed is not negative, and never goes back. Pauses use it.
	Elapsed int64
}

// schedule has the unfinished records of a Queue that are not in flight. Each takes the way of rule Q15:
//
//	the log ──▶ keys ──▶ delayed ──▶ paused ──▶ ready ──▶ in flight ──▶ finished or failed
//	                                    ▲──── released ─────┘
type schedule struct {
	Policy
	// stored is the State as far as this leader knows it.
	stored *State
	// scanned is the offset up to which the log is read. The schedule has no later record.
	scanned int64
	keys    keyOrder
	// The times of delayed are dates, those of paused are elapsed time, and those of ready are negative dates.
	delayed, paused, ready jobHeap
	hold                   Hold

	now Time
	// began and promoted are the elapsed times at which the schedule was made, and at which jobs last became ready.
	began, promoted int64
	// releasedAt has the elapsed time for each record that was in flight at began, and released before its scan.
	releasedAt map[int64]int64
}

// Hold keeps back the records with a key below an offset, until an elapsed time (rule Q17).
type Hold struct{ Below, Until int64 }

// maxPlainRuns is more runs than a Queue without a schedule makes (rule Q9). More would make its spans slow.
const maxPlainRuns = 4 * MaxInFlight

// IsScheduled reports whether the Queue has a schedule. Then Scanned and Lock take the place of Acquire.
func (q *Queue) IsScheduled() bool { return q.schedule != nil }

// SetPolicy makes the schedule anew, as a new leader does (rule Q16). The records in flight stay.
func (q *Queue) SetPolicy(p Policy, now Time) {
	switch {
	case q.schedule != nil:
		q.schedule = newSchedule(p, q.schedule.stored, now)
	case p.IsOn():
		q.schedule = newSchedule(p, q.storedState(), now)
		q.removeAvailable()
	}
}

func newSchedule(p Policy, stored *State, now Time) *schedule {
	return &schedule{
		Policy: p, stored: stored, keys: newKeyOrder(), now: now, began: now.Elapsed, releasedAt: map[int64]int64{},
	}
}

// storedState returns the State of a Queue without a schedule.
func (q *Queue) storedState() *State {
	var runs []Run
	at := int64(0)
	for _, s := range q.spans {
		r := Run{s.first, s.end, s.failures}
		if s.phase == archiving {
			r = s.run(Archive)
		}
		runs, at = append(runs, Run{at, s.first, Finished}, r), s.end
	}
	return (&State{}).merge(0, append(runs, Run{at, q.next, Finished}))
}

// promoteEvery is the longest time for which due jobs let the ready ones go first. Under load, many thus become ready
// together, and those of one batch share a read.
const promoteEvery = 500

// Tick tells a Queue the time, and makes the jobs ready that are due. It must come before Next, Stored and Scanned.
func (q *Queue) Tick(now Time) {
	s := q.schedule
	if s == nil {
		return
	}
	s.now = now
	if len(s.ready) > 0 && now.Elapsed-s.promoted < promoteEvery {
		return
	}
	s.promoted = now.Elapsed
	for s.delayed.isDue(now.Date) {
		s.admit(s.delayed.pop())
	}
	for s.paused.isDue(now.Elapsed) {
		j := s.paused.pop()
		s.ready.push(j.readySince(now.Date - (now.Elapsed - j.time())))
	}
	if !s.IsOn() && s.jobs() == 0 && q.ScanFrom() >= q.next {
		q.schedule = nil // the records that an earlier Policy has left are all in flight
	}
}

// UntilDue returns the milliseconds until a Tick can make a job ready. ok is false if none waits for a time.
func (q *Queue) UntilDue() (ms int64, ok bool) {
	s := q.schedule
	if s == nil || len(s.delayed)+len(s.paused) == 0 {
		return 0, false
	}
	ms = math.MaxInt64
	if len(s.delayed) > 0 {
		ms = s.delayed[0].time() - s.now.Date
	}
	if len(s.paused) > 0 {
		ms = min(ms, s.paused[0].time()-s.now.Elapsed)
	}
	if len(s.ready) > 0 {
		ms = max(ms, s.promoted+promoteEvery-s.now.Elapsed)
	}
	return ms, true
}

// admit takes a job from the log whose turn has come. Its time is its date.
func (s *schedule) admit(j job) {
	if j.time() > max(s.now.Date, 0) {
		s.delayed.push(j)
		return
	}
	until := s.endOfPause(j, max(s.began, s.releasedAt[j.offset]))
	if j.key != noKey && j.offset < s.hold.Below {
		until = max(until, s.hold.Until)
	}
	s.pauseUntil(j, until)
}

// endOfPause returns the end of a job's pause, or 0 if it has none. It adds the millisecond that the clock cuts off.
func (s *schedule) endOfPause(j job, since int64) int64 {
	if j.failures() == 0 || s.Backoff == 0 {
		return 0
	}
	return since + 1 + s.pause(j.offset, j.failures())
}

// pauseUntil takes a job whose time is its date.
func (s *schedule) pauseUntil(j job, until int64) {
	switch {
	case until > s.now.Elapsed:
		s.paused.push(j.at(until))
	case until > 0:
		s.ready.push(j.readySince(max(j.time(), s.now.Date-(s.now.Elapsed-until))))
	default:
		s.ready.push(j.readySince(j.time()))
	}
}

// leaveFlight returns the job of a record that is no longer in flight.
func (s *schedule) leaveFlight(offset int64, failures uint8) job {
	j := job{offset, s.keys.inFlight[offset], int64(failures)}
	delete(s.keys.inFlight, offset)
	return j
}

// endTurn admits the next job of a key.
func (s *schedule) endTurn(key Key) {
	if key == noKey {
		return
	}
	if next, ok := s.keys.leave(key); ok {
		s.admit(next)
	}
}

// ended takes the stored ends of deliveries. Records that are not scanned yet are left to the scan.
func (s *schedule) ended(floor int64, runs []Run) {
	s.stored = s.stored.merge(floor, runs)
	for _, r := range runs {
		if r.isOver() {
			s.endTurns(r)
			continue
		}
		for offset := r.First; offset < r.End; offset++ {
			if offset >= s.scanned {
				s.releasedAt[offset] = s.now.Elapsed
				continue
			}
			j := s.leaveFlight(offset, r.FailedDeliveries)
			s.pauseUntil(j.at(s.now.Date), s.endOfPause(j, s.now.Elapsed))
		}
	}
}

// endTurns ends the turns of a run's records. The order does not matter, because the heaps have a total order.
func (s *schedule) endTurns(r Run) {
	if r.End-r.First <= int64(len(s.keys.inFlight)) {
		for offset := r.First; offset < r.End; offset++ {
			s.endTurn(s.leaveFlight(offset, 0).key)
		}
		return
	}
	for offset := range s.keys.inFlight { // a gap can have billions of offsets
		if r.First <= offset && offset < r.End {
			s.endTurn(s.leaveFlight(offset, 0).key)
		}
	}
}

// removeBelow forgets the records below the start of the log.
func (s *schedule) removeBelow(offset int64) {
	keys := s.keys.removeBelow(offset)
	for _, h := range s.heaps() {
		keys = h.removeBelow(offset, keys)
	}
	for _, key := range keys {
		s.endTurn(key)
	}
}

func (s *schedule) heaps() [3]*jobHeap { return [...]*jobHeap{&s.delayed, &s.paused, &s.ready} }

func (s *schedule) jobs() int { return len(s.delayed) + len(s.paused) + len(s.ready) + s.keys.waiting }

// Size is the size of a schedule. Bytes is an estimate, without the memory that Shrink would free.
type Size struct{ Jobs, Ready, Bytes int }

// Size returns the size of the schedule, which is zero without one.
func (q *Queue) Size() Size {
	s := q.schedule
	if s == nil {
		return Size{}
	}
	bytes := s.jobs()*jobBytes + len(s.keys.active)*activeBytes + len(s.keys.lines)*lineBytes
	return Size{s.jobs(), len(s.ready), bytes}
}

// Shrink frees the memory of a schedule that was much larger.
func (q *Queue) Shrink() {
	if s := q.schedule; s != nil {
		s.keys.shrink()
		for _, h := range s.heaps() {
			h.shrink()
		}
	}
}
