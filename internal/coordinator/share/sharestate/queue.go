package sharestate

import (
	"errors"
	"fmt"
	"slices"
)

// Holder identifies the share session that has a lock. It is not 0.
type Holder uint64

// AckType is the reason why a record changes its state. The first four are the types of Kafka's acknowledgements.
type AckType uint8

// The types. Only Release makes a record available again.
const (
	Gap       AckType = iota // there is no record at the offset
	Accept                   // the member has processed the record
	Release                  // the member gives the record back, or its lock has ended
	Reject                   // the member cannot process the record
	Exhausted                // the last allowed delivery has failed
)

// Range is the offsets from First to End, exclusive, with their AckType.
type Range struct {
	First, End int64
	AckType    AckType
}

// Limits are the settings of a group.
type Limits struct {
	DeliveryLimit int // share.delivery.count.limit; at most 62
	MaxLocks      int // share.partition.max.record.locks
}

// MaxInFlight bounds the records in flight. Limits.MaxLocks is rounded up to the end of a batch, but not beyond this.
const MaxInFlight = 1 << 14

// The errors of Acknowledge.
var (
	ErrNotLocked = errors.New("the member has no lock on the record")
	ErrNeverSent = errors.New("the record was never delivered")
)

type phase uint8

const (
	available phase = iota
	locked
	storing   // the acknowledgement is on its way to the shard (rule Q2)
	archiving // the record has failed, and its dead-letter record is not written yet (rule Q11)
)

// span is neighbouring offsets that are not finished and have the same state.
type span struct {
	first, end int64
	holder     Holder // of the lock; while storing, the one that has acknowledged
	since      int64  // locked: the time at which the lock began
	until      int64  // locked: the time at which the lock ends
	mark       uint64 // storing: the Queue's mark of the change
	phase      phase
	failures   uint8   // the failed deliveries that are stored
	ackType    AckType // storing, archiving
}

// Queue is a share group in a partition, as the partition's leader sees it: the State, the locks, and the changes that
// are not stored yet. Times are numbers of any clock that does not go back.
type Queue struct {
	number uint64
	// spans has all offsets below next that are not finished, in order. These records are in flight. spare is memory
	// for the next version of the list. With a schedule, that has the available ones instead.
	spans, spare []span
	schedule     *schedule // nil if no record has to wait
	next         int64
	floor        int64 // all offsets below it are deleted from the log
	// changed rises with each change that must be stored. The changes up to stored are.
	changed, stored uint64
	// Fate is that of the failed records in the next Change. It must stay the same until Stored has the answer.
	Fate Fate

	// CountGapsFrom is the offset from which each gap in the log counts as removed records. Below it, only those count
	// that the group is known to have had.
	CountGapsFrom int64
	removed       int64 // for TakeRemoved
}

// NewQueue returns a Queue without locks.
func NewQueue(p *State) *Queue {
	q := &Queue{number: p.Number, next: p.Start}
	if p.Runs.Len() > maxPlainRuns {
		q.schedule, q.next = newSchedule(Policy{}, p, Time{}), p.End()
		for _, r := range p.Runs.deadLetters() {
			q.spans = appendSpan(q.spans, r.deadLetterSpan())
		}
		return q
	}
	for r := range p.Runs.From(0) {
		q.spans = appendSpan(q.spans, span{first: q.next, end: r.First})
		if r.AwaitsDeadLetter() {
			q.spans = appendSpan(q.spans, r.deadLetterSpan())
		} else if r.FailedDeliveries != Finished {
			q.spans = appendSpan(q.spans, span{first: r.First, end: r.End, failures: r.FailedDeliveries})
		}
		q.next = r.End
	}
	return q
}

// appendSpan appends a span unless it is empty, or extends the last one.
func appendSpan(spans []span, s span) []span {
	if s.first >= s.end {
		return spans
	}
	if n := len(spans); n > 0 && spans[n-1].end == s.first {
		joined := s
		joined.first, joined.end = spans[n-1].first, s.first
		if joined == spans[n-1] {
			spans[n-1].end = s.end
			return spans
		}
	}
	return append(spans, s)
}

// Number returns the number of the State.
func (q *Queue) Number() uint64 { return q.number }

// Start returns the first offset that is neither finished nor deleted from the log.
func (q *Queue) Start() int64 {
	if q.schedule != nil {
		return max(q.schedule.stored.Start, q.floor)
	}
	if len(q.spans) > 0 {
		return max(q.spans[0].first, q.floor)
	}
	return q.next
}

// End returns the offset from which on no record was handed out or finished.
func (q *Queue) End() int64 { return q.next }

// InFlight returns the number of records below End that are neither finished nor in the schedule.
func (q *Queue) InFlight() int64 {
	n := int64(0)
	for i := range q.spans {
		if s := &q.spans[i]; s.phase != storing || s.holder != 0 || s.ackType != Gap {
			n += s.end - s.first
		}
	}
	return n
}

// Holds reports whether a holder has a lock, or an acknowledgement that is not stored yet.
func (q *Queue) Holds(h Holder) bool {
	return slices.ContainsFunc(q.spans, func(s span) bool { return s.holder == h })
}

// HasLocks is Holds without the records that the holder has acknowledged.
func (q *Queue) HasLocks(h Holder) bool {
	return slices.ContainsFunc(q.spans, func(s span) bool { return s.holder == h && s.phase == locked })
}

// update calls change with each part of a span that lies in one of the ranges, which are in order.
func (q *Queue) update(ranges []Range, change func(*span, AckType)) {
	out := q.spare[:0]
	var part span
	for _, s := range q.spans {
		for s.first < s.end {
			for len(ranges) > 0 && ranges[0].End <= s.first {
				ranges = ranges[1:]
			}
			part = s
			switch {
			case len(ranges) == 0:
			case s.first < ranges[0].First:
				part.end = min(s.end, ranges[0].First)
			default:
				part.end = min(s.end, ranges[0].End)
				change(&part, ranges[0].AckType)
			}
			out = appendSpan(out, part)
			s.first = part.end
		}
	}
	q.spans, q.spare = out, q.spans
}

// judge gives a span its AckType, which is stored with the next change.
func (q *Queue) judge(s *span, by Holder, v AckType, l Limits) {
	if v == Release && int(s.failures)+1 >= l.DeliveryLimit {
		v = Exhausted
	}
	*s = span{
		first: s.first, end: s.end, holder: by, mark: q.changed + 1, phase: storing, failures: s.failures,
		ackType: v,
	}
}

// Acknowledge ends locks of a holder: all that the ranges name, or none with an error. The ranges are in order and do
// not overlap. Offsets below the start offset are ignored, and so is a repetition before the shard has answered. The
// caller answers once Mark is stored (rule Q2).
func (q *Queue) Acknowledge(h Holder, ranges []Range, l Limits) error {
	spans, start := q.spans, q.Start()
	for _, r := range ranges {
		if r.End > q.next {
			return fmt.Errorf("offset %d: %w", r.End-1, ErrNeverSent)
		}
		for at := max(r.First, start); at < r.End; at = spans[0].end {
			for len(spans) > 0 && spans[0].end <= at {
				spans = spans[1:]
			}
			if len(spans) == 0 || spans[0].first > at || spans[0].holder != h {
				return fmt.Errorf("offset %d: %w", at, ErrNotLocked)
			}
		}
	}
	changed := false
	q.update(ranges, func(s *span, v AckType) {
		if s.phase != locked {
			return
		}
		if v == Gap { // compaction has removed records from within a batch
			q.countRemoved(s.first, s.end, q.knownEnd(s))
		}
		q.judge(s, h, v, l)
		changed = true
	})
	if changed {
		q.changed++
	}
	return nil
}

// Leave releases all records of a holder. It returns their number.
func (q *Queue) Leave(h Holder, l Limits) int64 {
	return q.release(l, func(s *span) bool { return s.holder == h })
}

// HasExpired reports whether Expire would release records.
func (q *Queue) HasExpired(now int64) bool {
	return slices.ContainsFunc(q.spans, func(s span) bool { return s.phase == locked && s.until <= now })
}

// Expire releases the records whose locks have ended. It returns their number.
func (q *Queue) Expire(now int64, l Limits) int64 {
	return q.release(l, func(s *span) bool { return s.until <= now })
}

func (q *Queue) release(l Limits, ends func(*span) bool) (records int64) {
	for i := range q.spans {
		if s := &q.spans[i]; s.phase == locked && ends(s) {
			q.judge(s, 0, Release, l)
			records += s.end - s.first
		}
	}
	if records > 0 {
		q.changed++
	}
	return records
}

// SkipTo finishes all offsets below the start of the log (rule Q7). Dead-letter records stay, and so do the changes that
// may begin or end one (rule Q11).
func (q *Queue) SkipTo(logStart int64) {
	if logStart <= q.Start() {
		return
	}
	// Locked records count, too: they can have no further delivery and no dead-letter record.
	v := q.View(q.Start(), logStart)
	q.removed += v.Waiting + v.Delayed + v.InFlight

	if q.schedule != nil {
		q.schedule.removeBelow(logStart)
	}
	for i := range q.spans {
		if s := &q.spans[i]; s.phase != archiving && (s.phase != storing || s.ackType == Release) {
			s.first = max(s.first, logStart)
		}
	}
	q.spans = slices.DeleteFunc(q.spans, func(s span) bool { return s.first >= s.end })
	q.floor, q.next = logStart, max(q.next, logStart)
	q.changed++
}

// Mark stands for all changes so far.
func (q *Queue) Mark() uint64 { return q.changed }

// IsStored reports whether the changes up to a mark are stored.
func (q *Queue) IsStored(mark uint64) bool { return q.stored >= mark }

// run returns the form in which the shard stores a span that has an AckType.
func (s *span) run(f Fate) Run {
	r := Run{s.first, s.end, Finished}
	switch {
	case s.ackType == Release:
		r.FailedDeliveries = s.failures + 1
	case s.ackType < Reject, f == Forget:
	case f == Count:
		r.FailedDeliveries = failed
	case s.ackType == Reject:
		r.FailedDeliveries = deadLetterOfRejected + s.failures
	default:
		r.FailedDeliveries = deadLetterOfExhausted + s.failures
	}
	return r
}

// Change returns a state update with all changes that are not stored, up to Mark. It lacks the group and the partition.
func (q *Queue) Change() Update {
	return Update{Kind: Write, Number: q.number, Offset: q.floor, Runs: q.runsUpTo(q.changed)}
}

// runsUpTo returns the changes up to a mark that are not stored.
func (q *Queue) runsUpTo(mark uint64) (runs []Run) {
	for i := range q.spans {
		if s := &q.spans[i]; s.phase == storing && s.mark <= mark {
			runs = appendRun(runs, s.run(q.Fate))
		}
	}
	return runs
}

// Stored takes the shard's confirmation of the changes up to a mark. It calls each with their offsets and types.
func (q *Queue) Stored(mark uint64, each func(Range)) {
	q.stored = max(q.stored, mark)
	if q.schedule != nil {
		q.schedule.ended(q.floor, q.runsUpTo(mark))
		defer q.removeAvailable()
	}
	out := q.spare[:0]
	for _, s := range q.spans {
		if s.phase == storing && s.mark <= mark {
			each(Range{s.first, s.end, s.ackType})
			switch r := s.run(q.Fate); {
			case r.AwaitsDeadLetter():
				s = r.deadLetterSpan()
			case s.ackType == Release:
				s = span{first: s.first, end: s.end, failures: r.FailedDeliveries}
			default:
				continue
			}
		}
		out = appendSpan(out, s)
	}
	q.spans, q.spare = out, q.spans
}
