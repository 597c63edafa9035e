package sharestate

import "slices"

// Fate is what becomes of a record that is rejected or delivered too often.
type Fate uint8

// The fates.
const (
	Forget  Fate = iota // it is finished like an accepted record, as up to release 0.6.0
	Count               // it is finished, and counts in State.GivenUp
	Archive             // it counts in State.GivenUp, and is finished after its dead letter (rule Q11)
)

func (r Run) isGivenUp() bool {
	return r.FailedDeliveries >= letterOfRejected && r.FailedDeliveries != Finished
}

// AwaitsLetter reports whether the records are given up, and their dead letters may not be written yet.
func (r Run) AwaitsLetter() bool { return r.isGivenUp() && r.FailedDeliveries != givenUp }

// Letter returns the reason why records await their letters, Reject or Exhausted, and the number of their deliveries.
func (r Run) Letter() (reason AckType, deliveries uint8) {
	if r.FailedDeliveries >= letterOfExhausted {
		return Exhausted, r.FailedDeliveries - letterOfExhausted + 1
	}
	return Reject, r.FailedDeliveries - letterOfRejected + 1
}

func (r Run) letterSpan() span {
	reason, deliveries := r.Letter()
	return span{first: r.First, end: r.End, phase: archiving, failures: deliveries - 1, ackType: reason}
}

// GivesUp reports whether the update has records that are given up. Older releases do not know them (rule Q14).
func (o *Update) GivesUp() bool { return slices.ContainsFunc(o.Runs, Run.isGivenUp) }

// WaitingLetters returns the number of records that await their dead letters. p may be nil.
func (p *State) WaitingLetters() int64 {
	if p == nil {
		return 0
	}
	n := int64(0)
	for _, c := range p.Runs.chunks {
		n += c.letters
	}
	return n
}

func lettersIn(runs []Run) (n int64) {
	for _, r := range runs {
		if r.AwaitsLetter() {
			n += r.End - r.First
		}
	}
	return n
}

// WaitingLetters returns the number of records in Letters.
func (q *Queue) WaitingLetters() int64 { return lettersIn(q.Letters()) }

// Letters returns the records whose dead letters must be written now, in order.
func (q *Queue) Letters() (letters []Run) {
	for i := range q.spans {
		if s := &q.spans[i]; s.phase == archiving {
			letters = append(letters, s.run(Archive))
		}
	}
	return letters
}

// Archived finishes those records of a result of Letters that lie below end. Their letters are committed (rule Q11).
func (q *Queue) Archived(letters []Run, end int64) {
	var ranges []Range
	for _, r := range letters {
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

// Knows reports whether the Queue will finish all records that await their letters in a State. That is not so if the
// message of an earlier leader has reached the shard after this leader has read the State.
func (q *Queue) Knows(p *State) bool {
	unknown, runs := p.WaitingLetters(), p.Runs.letters()
	for _, s := range q.spans {
		runs = after(runs, s.first)
		for i := 0; i < len(runs) && runs[i].First < s.end; i++ {
			if s.phase != available && runs[i].AwaitsLetter() {
				unknown -= min(s.end, runs[i].End) - max(s.first, runs[i].First)
			}
		}
	}
	return q.number == p.Number && unknown == 0
}
