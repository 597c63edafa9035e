package walk

import (
	"fmt"
	"slices"

	"chronik/internal/schema/jsontree"
)

const (
	// MaxPairs is the number of pairs of types after which a comparison ends (rule G14).
	MaxPairs = 100_000
	// StepsPerPair is the cost of a pair. A step is the work to look up one short name. So few pairs with many names
	// end a comparison, too.
	StepsPerPair = 32
	// MaxReasons is the number of reasons after which a comparison ends.
	MaxReasons = 50
)

// PairQueue holds the pairs of parts of two schemas that a comparison has to look at. It takes each pair once, so
// recursive schemas end, and long chains of references need no stack.
type PairQueue[P comparable] struct {
	waiting  []P
	places   map[P]*jsontree.Path
	Steps    int
	Refusals int
	reasons  []string // each one once
}

// Add queues a pair, unless it was added before.
func (q *PairQueue[P]) Add(pair P, at *jsontree.Path) {
	if _, seen := q.places[pair]; seen {
		return
	}
	if q.places == nil {
		q.places = map[P]*jsontree.Path{}
	}
	q.Steps += StepsPerPair
	q.places[pair] = at
	q.waiting = append(q.waiting, pair)
}

// Spend counts work, and reports whether the comparison goes on.
func (q *PairQueue[P]) Spend(steps int) bool {
	q.Steps += steps
	return !q.exhausted() && q.Refusals < MaxReasons
}

func (q *PairQueue[P]) exhausted() bool { return q.Steps > MaxPairs*StepsPerPair } // rule G14

// Refuse adds a reason why the schemas are not compatible.
func (q *PairQueue[P]) Refuse(at *jsontree.Path, format string, args ...any) {
	if !q.Spend(0) {
		return
	}
	q.Refusals++
	if reason := at.Errorf(format, args...).Error(); !slices.Contains(q.reasons, reason) {
		q.reasons = append(q.reasons, reason)
	}
}

// Run compares all pairs, also those that compare adds, and returns the reasons.
func (q *PairQueue[P]) Run(compare func(P, *jsontree.Path)) []string {
	for i := 0; i < len(q.waiting) && q.Spend(0); i++ {
		compare(q.waiting[i], q.places[q.waiting[i]])
	}
	if q.exhausted() {
		return append(q.reasons, fmt.Sprintf("the schemas are too large to compare: the limit is %d pairs of types",
			MaxPairs))
	}
	return q.reasons
}
