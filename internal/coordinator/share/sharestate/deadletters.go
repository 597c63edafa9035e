package sharestate

import "slices"

// Fate is what becomes of a record that is rejected or delivered too often.
type Fate uint8

// The fates.
const (
	Forget  Fate = iota // it is finished like an accepted record, as up to release 0.6.0
	Count               // it is finished, and counts in State.Failed
	Archive             // it counts in State.Failed, and is finished after its dead-letter record (rule Q11)
)

func (r Run) isFailed() bool {
	return r.FailedDeliveries >= deadLetterOfRejected && r.FailedDeliveries != Finished
}

// AwaitsDeadLetter reports whether the records have failed, and their dead-letter records may not be written yet.
func (r Run) AwaitsDeadLetter() bool { return r.isFailed() && r.FailedDeliveries != failed }

// DeadLetter returns the reason why records await their dead-letter records, Reject or Exhausted, and the number of
// their deliveries.
func (r Run) DeadLetter() (reason AckType, deliveries uint8) {
	if r.FailedDeliveries >= deadLetterOfExhausted {
		return Exhausted, r.FailedDeliveries - deadLetterOfExhausted + 1
	}
	return Reject, r.FailedDeliveries - deadLetterOfRejected + 1
}

func (r Run) deadLetterSpan() span {
	reason, deliveries := r.DeadLetter()
	return span{first: r.First, end: r.End, phase: archiving, failures: deliveries - 1, ackType: reason}
}

// HasFailedRecords reports whether the update contains failed records. Older releases do not know them (rule Q14).
func (o *Update) HasFailedRecords() bool { return slices.ContainsFunc(o.Runs, Run.isFailed) }

// WaitingDeadLetters returns the number of records that await their dead-letter records. p may be nil.
func (p *State) WaitingDeadLetters() int64 {
	if p == nil {
		return 0
	}
	n := int64(0)
	for _, c := range p.Runs.chunks {
		n += c.deadLetters
	}
	return n
}

func deadLettersIn(runs []Run) (n int64) {
	for _, r := range runs {
		if r.AwaitsDeadLetter() {
			n += r.End - r.First
		}
	}
	return n
}

// WaitingDeadLetters returns the number of records in DeadLetters.
func (q *Queue) WaitingDeadLetters() int64 { return deadLettersIn(q.DeadLetters()) }

// DeadLetters returns the records whose dead-letter records must be written now, in order.
func (q *Queue) DeadLetters() (deadLetters []Run) {
	for i := range q.spans {
		if s := &q.spans[i]; s.phase == archiving {
			deadLetters = append(deadLetters, s.run(Archive))
		}
	}
	return deadLetters
}

// Archived finishes those records of a result of DeadLetters that lie below end. Their dead-letter records are
// committed (rule Q11).
func (q *Queue) Archived(deadLetters []Run, end int64) {
	var ranges []Range
	for _, r := range deadLetters {
		if r.First < end {
			ranges = append(ranges, Range{r.First, min(r.End, end), Gap})
		}
	}
	q.update(ranges, func(s *span, v AckType) {
		if s.phase == archiving {
			q.judge(s, 0, v, Limits{})
		}
	})
	q.changed++
}

// Knows reports whether the Queue will finish all records that await their dead-letter records in a State. That is not
// so if the message of an earlier leader has reached the shard after this leader has read the State.
func (q *Queue) Knows(p *State) bool {
	unknown, runs := p.WaitingDeadLetters(), p.Runs.deadLetters()
	for _, s := range q.spans {
		runs = after(runs, s.first)
		for i := 0; i < len(runs) && runs[i].First < s.end; i++ {
			if s.phase != available && runs[i].AwaitsDeadLetter() {
				unknown -= min(s.end, runs[i].End) - max(s.first, runs[i].First)
			}
		}
	}
	return q.number == p.Number && unknown == 0
}
