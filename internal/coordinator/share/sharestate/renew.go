package sharestate

import (
	"fmt"
	"math"
)

// Renew is the AckType of a lock that goes on (KIP-1222). It ends no delivery, so no span has it and nothing is stored.
// Its number in Kafka's requests is 4.
const Renew AckType = math.MaxUint8

// Renew is Acknowledge for ranges of which some have the type Renew. The locks of these records then end at until. All
// ranges count, or none with an error. It returns the number of renewed locks.
func (q *Queue) Renew(h Holder, ranges []Range, until int64, l Limits) (renewed int64, err error) {
	var renewals, others []Range
	for _, r := range ranges {
		if r.AckType == Renew {
			renewals = append(renewals, r)
		} else {
			others = append(others, r)
		}
	}
	if err := q.checkLocks(h, renewals); err != nil {
		return 0, err
	}
	if err := q.Acknowledge(h, others, l); err != nil {
		return 0, err
	}
	q.update(renewals, func(s *span, _ AckType) {
		s.until = until
		renewed += s.end - s.first
	})
	return renewed, nil
}

// checkLocks checks that a holder has the lock of each offset from the start offset on. A record that it has
// acknowledged is not locked, even before that is stored.
func (q *Queue) checkLocks(h Holder, ranges []Range) error {
	spans := q.spans
	for _, r := range ranges {
		if r.End > q.next {
			return fmt.Errorf("offset %d: %w", r.End-1, ErrNeverSent)
		}
		for at := max(r.First, q.Start()); at < r.End; at = spans[0].end {
			for len(spans) > 0 && spans[0].end <= at {
				spans = spans[1:]
			}
			if len(spans) == 0 || spans[0].first > at || spans[0].holder != h || spans[0].phase != locked {
				return fmt.Errorf("offset %d: %w", at, ErrNotLocked)
			}
		}
	}
	return nil
}
