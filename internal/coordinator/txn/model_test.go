package txn

import (
	"fmt"
	"hash/maphash"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// The model is an exhaustive search of the protocol of transactions. Its world has a client with its successors, two
// partitions and the coordinator, whose decisions the real apply code makes (modelCoordinator.call). Clients and
// partitions are models of the rules in docs/internals/formats/txn.md. A message that was sent may arrive at any later
// time, again and again. The search visits every world that can result and checks each of them (modelWorld.fault).

const (
	modelParts   = 2
	modelTxns    = 4 // of the client, at most; a search may use fewer
	modelConns   = 3 // connections of a client to the coordinator, one after another
	modelNumbers = modelTxns + 2
	modelEpochs  = 4 // the last epoch that an InitProducerId request of the model replaces
)

// rules are the settings of a search. The zero value is the protocol with a client of KIP-890 part 2.
type rules struct {
	txns int
	v1   bool // the client keeps its epoch when a transaction ends
	// careless clients keep the epoch after an abort, also if they do not know the fate of a batch (kafkajs, Java
	// before 2.5). They may use its sequence again. The model then has no batch that is late by a transaction.
	careless bool

	// Each of these breaks a rule of the protocol.
	opensAgain    bool // T3: a batch opens its transaction also after the marker
	begins        bool // T5: the next transaction begins before the last one is settled
	hasty         bool // T5: the next transaction waits in the log, but its client gets the TxnRef at once
	remembers     bool // T7: batches of ended transactions count as duplicates
	ignoresEmpty  bool // T8: a marker that finds no open transaction stores no number
	anyConnection bool // T21: requests of older connections are accepted
	lateBatches   bool // a careless client's batch may be late by a transaction
}

// modelOutcome is the end of a transaction, as decided or as a client knows it.
type modelOutcome int8

const (
	undecided modelOutcome = iota
	committed
	aborted
	unanswered // the client has asked for a commit and knows no answer
)

// String returns the name of the outcome.
func (o modelOutcome) String() string {
	return [...]string{"undecided", "commit", "abort", "unanswered"}[o]
}

// partSet and numberSet are sets of partitions and of transactions' numbers, as bits.
type (
	partSet   uint8
	numberSet uint8
)

const allParts partSet = 1<<modelParts - 1

func only(part int) partSet { return 1 << part }

// modelWorld is a moment of the whole system. It is comparable, so that the search recognizes it.
type modelWorld struct {
	coordinator modelCoordinator
	markers     [modelNumbers]modelMarker // by number - 1; those of decided transactions arrive any number of times
	client      modelClient
	txns        [modelTxns]modelTxn // the client's transactions, with their messages
	parts       [modelParts]modelPart
}

// visit gets a world that follows from the present one. The format with a and b describes the step.
type visit func(w modelWorld, format string, a, b int)

// next calls f with each world that may follow.
func (r *rules) next(w *modelWorld, f visit) {
	r.coordinatorSteps(w, f)
	if int(w.client.txn) < r.txns {
		r.clientSteps(w, f)
	}
	for k := range r.txns {
		r.requestSteps(w, k, f)
		r.batchSteps(w, k, f)
	}
}

// search visits all worlds. It returns their number, and the steps to the first fault.
func (r *rules) search(t *testing.T, limit int) (worlds int, fault string, path []string) {
	seen := newWorldSet()
	var start modelWorld
	for p := range start.parts {
		start.parts[p] = modelPart{epoch: -1, next: -1}
	}
	start.coordinator.epoch = -1
	if err := start.coordinator.call(modelRequest{kind: kindInit, previous: -1}); err != nil {
		t.Fatal(err)
	}
	seen.add(&start, 0)
	for at := 0; at < len(seen.worlds) && fault == ""; at++ {
		if len(seen.worlds) > limit {
			t.Fatalf("more than %d worlds", limit)
		}
		w := seen.worlds[at]
		r.next(&w, func(n modelWorld, _ string, _, _ int) {
			r.tidy(&n)
			if fault == "" && seen.add(&n, at) {
				if fault = n.fault(r); fault != "" {
					path = r.path(seen)
				}
			}
		})
	}
	return len(seen.worlds), fault, path
}

// path returns the steps from the start to the world that was added last.
func (r *rules) path(seen *worldSet) []string {
	var path []string
	for at := len(seen.worlds) - 1; at > 0; at = int(seen.from[at]) {
		from, name := seen.worlds[seen.from[at]], ""
		r.next(&from, func(n modelWorld, format string, a, b int) {
			r.tidy(&n)
			if name == "" && n == seen.worlds[at] {
				name = fmt.Sprintf(format, a, b)
			}
		})
		path = append([]string{name}, path...)
	}
	return path
}

// worldSet is a hash table with open addressing. A Go map of worlds takes several times the memory.
type worldSet struct {
	worlds []modelWorld
	from   []int32 // the world before, for each of worlds
	slots  []int32 // indexes of worlds plus 1
	seed   maphash.Seed
}

func newWorldSet() *worldSet { return &worldSet{slots: make([]int32, 1<<16), seed: maphash.MakeSeed()} }

// add reports whether w is new.
func (s *worldSet) add(w *modelWorld, from int) bool {
	slot := s.slot(w)
	if s.slots[slot] != 0 {
		return false
	}
	s.worlds, s.from = append(s.worlds, *w), append(s.from, int32(from))
	s.slots[slot] = int32(len(s.worlds))
	if 2*len(s.worlds) > len(s.slots) {
		s.slots = make([]int32, 2*len(s.slots))
		for i := range s.worlds {
			s.slots[s.slot(&s.worlds[i])] = int32(i) + 1
		}
	}
	return true
}

// slot returns the slot of w, or the free one where it belongs.
func (s *worldSet) slot(w *modelWorld) int {
	mask := len(s.slots) - 1
	slot := int(maphash.Comparable(s.seed, *w)) & mask
	for s.slots[slot] != 0 && s.worlds[s.slots[slot]-1] != *w {
		slot = (slot + 1) & mask
	}
	return slot
}

// fault describes an error that no world of a correct protocol has.
func (w *modelWorld) fault(r *rules) string {
	for p := range w.parts {
		if fault := w.faultIn(p); fault != "" {
			return fault
		}
	}
	for k := range r.txns {
		if fault := w.faultOf(k); fault != "" {
			return fault
		}
	}
	return ""
}

// faultIn looks at a partition.
func (w *modelWorld) faultIn(p int) string {
	q, c := &w.parts[p], &w.coordinator
	if q.twice {
		return fmt.Sprintf("partition %d has a record twice", p)
	}
	known := c.phase != PhaseIdle && c.participants&only(p) != 0 && c.applied&only(p) == 0
	switch {
	case q.open == 0 || (known && q.open == c.number):
	case q.open == c.number+1 && c.next&only(p) != 0:
		if !w.ended(c.number) {
			return fmt.Sprintf("transaction %d begins in partition %d before the last one has ended everywhere", q.open,
				p)
		}
	default:
		return fmt.Sprintf("transaction %d stays open in partition %d", q.open, p)
	}
	for n, o := range q.ended {
		if o != undecided && o != w.markers[n].outcome {
			return fmt.Sprintf("partition %d has ended transaction %d with %v", p, n+1, o)
		}
	}
	return ""
}

// ended reports whether all participants of the last transaction, which is decided, have applied its marker.
func (w *modelWorld) ended(number int8) bool {
	for p := range w.parts {
		if w.coordinator.participants&only(p) != 0 && w.parts[p].last < number {
			return false
		}
	}
	return true
}

// faultOf looks at the records of a transaction of the client.
func (w *modelWorld) faultOf(k int) string {
	visible := 0
	for p := range w.parts {
		n := w.parts[p].records[k]
		if n == 0 {
			continue
		}
		if w.markers[n-1].outcome == committed {
			visible++
		}
		for j := range w.txns {
			for o := range w.parts {
				if j != k && w.parts[o].records[j] == n {
					return fmt.Sprintf("transactions %d and %d of the client are one", j+1, k+1)
				}
			}
		}
	}
	switch fate := w.txns[k].fate; {
	case fate == committed && visible != modelParts:
		return fmt.Sprintf("the client has committed transaction %d, and %d of its %d records are visible", k+1,
			visible, modelParts)
	case fate == aborted && visible != 0:
		return fmt.Sprintf("the client has aborted transaction %d, and %d records are visible", k+1, visible)
	case fate == unanswered && visible != 0 && visible != modelParts:
		return fmt.Sprintf("half of transaction %d is visible", k+1)
	}
	return ""
}

// TestLongModel searches small worlds completely, with each kind of client.
func TestLongModel(t *testing.T) {
	testkit.Long(t)
	for name, r := range map[string]rules{
		"KIP-890":  {txns: 3},
		"V1":       {txns: 2, v1: true},
		"careless": {txns: 2, v1: true, careless: true},
	} {
		t.Run(name, func(t *testing.T) { r.mustHold(t, 1_000_000) })
	}
}

// TestFull_Model searches larger worlds. It needs 6 GB of memory.
func TestFull_Model(t *testing.T) {
	testkit.Full(t)
	for name, r := range map[string]rules{
		"KIP-890": {txns: 4},
		"V1":      {txns: 3, v1: true},
	} {
		t.Run(name, func(t *testing.T) { r.mustHold(t, 30_000_000) })
	}
}

func (r *rules) mustHold(t *testing.T, limit int) {
	if testkit.Racing {
		t.Skip("the search has one goroutine")
	}
	worlds, fault, path := r.search(t, limit)
	t.Logf("%d worlds", worlds)
	if fault != "" {
		t.Errorf("%s after:\n\t%s", fault, strings.Join(path, "\n\t"))
	}
}

// TestModelNeedsEachRule: without one of these rules the search finds a fault.
func TestModelNeedsEachRule(t *testing.T) {
	testkit.SkipRacing(t)
	for name, r := range map[string]rules{
		"T3":              {txns: 2, v1: true, opensAgain: true},
		"T5, KIP-890":     {txns: 2, begins: true},
		"T5, V1":          {txns: 2, v1: true, begins: true},
		"T5, early":       {txns: 2, hasty: true},
		"T7":              {txns: 2, v1: true, careless: true, remembers: true},
		"T8, KIP-890":     {txns: 2, ignoresEmpty: true},
		"T8, V1":          {txns: 2, v1: true, ignoresEmpty: true},
		"T21":             {txns: 2, v1: true, anyConnection: true},
		"no late batches": {txns: 2, v1: true, careless: true, lateBatches: true}, // docs/start/guarantees.md names this gap
	} {
		t.Run(name, func(t *testing.T) {
			worlds, fault, path := r.search(t, 3_000_000)
			if fault == "" {
				t.Fatalf("no fault in %d worlds", worlds)
			}
			t.Logf("%d worlds, %s:\n\t%s", worlds, fault, strings.Join(path, "\n\t"))
		})
	}
}
