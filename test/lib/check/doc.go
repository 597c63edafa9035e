// Package check finds violations in the histories of a cluster's clients. It knows nothing about how the
// cluster works: it reads histories and reports results that a correct cluster cannot produce.
//
//	Partition     records that are lost, duplicated, out of order, or at another offset than acknowledged
//	Seen          an offset that held one record and then another
//	Replicas      replicas that differ
//	Offsets       committed offsets of a group that went back
//	Transactions  aborted, torn, doubled, missing and changing transactions
//	Metadata      calls whose answers no order explains (porcupine)
//
// The tests of this package show that each checker finds its faults: a checker that finds nothing
// would prove nothing.
package check

import "fmt"

// Kind is a class of violations.
type Kind string

// The violations.
const (
	Lost         Kind = "lost"        // an acknowledged record is missing
	Duplicate    Kind = "duplicate"   // a record of an idempotent producer appears twice
	Reordered    Kind = "reordered"   // a record appears before one that was sent earlier
	Divergent    Kind = "divergent"   // an offset holds two records, or a record that no producer sent
	Backward     Kind = "backward"    // a committed offset went back
	Unexplained  Kind = "unexplained" // no order of the calls explains the answers
	NotAvailable Kind = "unavailable" // producers waited too long
	Trouble      Kind = "trouble"     // a node reported or did something that a correct node does not
)

// Violation is a result that a correct cluster cannot produce.
type Violation struct {
	Kind  Kind
	Place string // a partition, a consumer group or a topic
	What  string
}

// String implements fmt.Stringer.
func (v Violation) String() string { return fmt.Sprintf("%s: %s: %s", v.Kind, v.Place, v.What) }

// maxEach is how many violations of one history are reported at most.
const maxEach = 20

// report collects violations.
type report struct {
	place string
	found []Violation
	more  int
}

func (r *report) add(kind Kind, format string, args ...any) {
	if len(r.found) >= maxEach {
		r.more++
		return
	}
	r.found = append(r.found, Violation{kind, r.place, fmt.Sprintf(format, args...)})
}

func (r *report) done() []Violation {
	if r.more > 0 {
		last := &r.found[len(r.found)-1]
		last.What += fmt.Sprintf(" (and %d more)", r.more)
	}
	return r.found
}
