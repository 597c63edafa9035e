package pending

import (
	"sort"
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
)

// Result is the result of applying one entry.
type Result any

// Waiter receives the outcome of a proposal. It must not block.
type Waiter interface {
	Applied(index ident.Index, term ident.Term, res Result, err error)
}

// Proposal is a proposal that was appended and waits to be applied, or applied and waits for replicas.
type Proposal struct {
	Index ident.Index
	Term  ident.Term
	// Waiter is nil once it was answered.
	Waiter Waiter
	// Bytes is the size of the data.
	Bytes int
	// MinReplicas is the number of voters that must hold the entry durably.
	MinReplicas  int
	IsConfChange bool
	// Deadline is zero if there is none.
	Deadline time.Time

	result Result
}

// outcome is a result for a waiter. It is delivered outside the lock.
type outcome struct {
	p   Proposal
	err error
}

func deliverOutcomes(outs []outcome) {
	for i := range outs {
		o := &outs[i]
		o.p.Waiter.Applied(o.p.Index, o.p.Term, o.p.result, o.err)
	}
}

// Proposals keeps the proposals of one replica, keyed by (index, term) (correctness rule 4). The raft worker adds in
// index order, the apply worker takes in index order.
type Proposals struct {
	mu sync.Mutex
	// unapplied holds the proposals that are not applied yet, by ascending index.
	unapplied []Proposal
	// underReplicated holds the applied proposals that wait for MinReplicas (rule 27).
	underReplicated []Proposal
	// replicated[k] is the highest index that k+1 voters hold durably; only the leader keeps it.
	replicated []ident.Index
	// majority of the current voters: a commit implies that many.
	majority int
	// earliest is a lower bound of the deadlines of all proposals; zero: none.
	earliest time.Time
}

// Add appends a proposal whose index is above all that wait.
func (w *Proposals) Add(p Proposal) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if n := len(w.unapplied); n > 0 && w.unapplied[n-1].Index >= p.Index {
		invariant.Check(false, "waiter for index %d behind one for %d", p.Index, w.unapplied[n-1].Index)
	}
	w.unapplied = append(w.unapplied, p)
	w.noteDeadlineLocked(p.Deadline)
}

// AnyAbove reports whether a proposal with a higher index waits.
func (w *Proposals) AnyAbove(index ident.Index) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.unapplied) > 0 && w.unapplied[len(w.unapplied)-1].Index > index
}

// noteDeadlineLocked lowers earliest to a deadline; zero: there is none.
func (w *Proposals) noteDeadlineLocked(deadline time.Time) {
	if !deadline.IsZero() && (w.earliest.IsZero() || deadline.Before(w.earliest)) {
		w.earliest = deadline
	}
}

// Applied releases the waiters of entries up to upTo. resultOf gives the result or error of an entry.
func (w *Proposals) Applied(
	upTo ident.Index, resultOf func(index ident.Index, term ident.Term, conf bool) (Result, error),
) {
	w.mu.Lock()
	outs := make([]outcome, 0, 16) // on the stack
	n := 0
	for ; n < len(w.unapplied) && w.unapplied[n].Index <= upTo; n++ {
		p := w.unapplied[n]
		if p.Waiter == nil {
			continue
		}

		res, err := resultOf(p.Index, p.Term, p.IsConfChange)
		p.result = res
		if err == nil && p.MinReplicas > w.majority && !w.isReplicatedLocked(p) {
			w.underReplicated = append(w.underReplicated, p)
			continue
		}
		outs = append(outs, outcome{p: p, err: err})
	}
	w.dropFirstLocked(n)
	w.mu.Unlock()

	deliverOutcomes(outs)
}

// dropFirstLocked removes the first n of unapplied, keeping the array for reuse.
func (w *Proposals) dropFirstLocked(n int) {
	if n == 0 {
		return
	}
	rest := copy(w.unapplied, w.unapplied[n:])
	clear(w.unapplied[rest:])
	w.unapplied = w.unapplied[:rest]
}

func (w *Proposals) isReplicatedLocked(p Proposal) bool {
	return p.MinReplicas <= len(w.replicated) && w.replicated[p.MinReplicas-1] >= p.Index
}

// SetReplicated takes the voters' match indexes, in descending order, and releases the proposals that waited for them.
func (w *Proposals) SetReplicated(replicated []ident.Index) {
	w.mu.Lock()
	w.replicated = append(w.replicated[:0], replicated...)
	w.majority = len(replicated)/2 + 1
	var outs []outcome

	kept := w.underReplicated[:0]
	for _, p := range w.underReplicated {
		if w.isReplicatedLocked(p) {
			outs = append(outs, outcome{p: p})
		} else {
			kept = append(kept, p)
		}
	}
	clear(w.underReplicated[len(kept):])
	w.underReplicated = kept
	w.mu.Unlock()

	deliverOutcomes(outs)
}

// NeedMoreThanMajority reports whether a proposal waits for more voters than a commit takes.
func (w *Proposals) NeedMoreThanMajority() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	// Proposals of the same time have the same MinReplicas, unless the topic's setting has just changed.
	q := w.unapplied
	return len(w.underReplicated) > 0 || (len(q) > 0 && max(q[0].MinReplicas, q[len(q)-1].MinReplicas) > w.majority)
}

// Any reports whether any proposal waits.
func (w *Proposals) Any() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.unapplied)+len(w.underReplicated) > 0
}

// Expire ends the proposals whose deadline has passed.
func (w *Proposals) Expire(now time.Time) {
	w.mu.Lock()
	if w.earliest.IsZero() || now.Before(w.earliest) {
		w.mu.Unlock()
		return
	}
	var outs []outcome
	w.earliest = time.Time{}

	isLate := func(p *Proposal) bool {
		if p.Waiter == nil || p.Deadline.IsZero() {
			return false
		}
		if p.Deadline.After(now) {
			w.noteDeadlineLocked(p.Deadline)
			return false
		}
		return true
	}

	// A late proposal keeps its place until its index is applied.
	for i := range w.unapplied {
		if p := &w.unapplied[i]; isLate(p) {
			outs = append(outs, outcome{p: *p, err: ErrTimeout})
			p.Waiter = nil
			p.result = nil
		}
	}

	kept := w.underReplicated[:0]
	for _, p := range w.underReplicated {
		if isLate(&p) {
			outs = append(outs, outcome{p: p, err: ErrNotEnoughReplicasAfterAppend})
		} else {
			kept = append(kept, p)
		}
	}
	clear(w.underReplicated[len(kept):])
	w.underReplicated = kept
	w.mu.Unlock()

	deliverOutcomes(outs)
}

// Fail ends all proposals above keep with err, and all that wait for replicas.
func (w *Proposals) Fail(keep ident.Index, err error) {
	w.mu.Lock()
	var outs []outcome
	n := 0
	for n < len(w.unapplied) && w.unapplied[n].Index <= keep {
		n++
	}
	for _, p := range w.unapplied[n:] {
		if p.Waiter != nil {
			outs = append(outs, outcome{p: p, err: err})
		}
	}
	clear(w.unapplied[n:])
	w.unapplied = w.unapplied[:n]

	for _, p := range w.underReplicated {
		p.result = nil
		outs = append(outs, outcome{p: p, err: err})
	}
	clear(w.underReplicated)
	w.underReplicated = w.underReplicated[:0]
	w.replicated = w.replicated[:0]
	w.mu.Unlock()

	deliverOutcomes(outs)
}

// CheckEntries asserts that the entries leaving for the log are those their waiters proposed.
func (w *Proposals) CheckEntries(es []*pb.Entry) {
	if len(es) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()

	at := sort.Search(len(w.unapplied), func(i int) bool { return uint64(w.unapplied[i].Index) >= es[0].GetIndex() })
	for _, e := range es {
		for at < len(w.unapplied) && uint64(w.unapplied[at].Index) < e.GetIndex() {
			at++
		}
		if at == len(w.unapplied) {
			return
		}

		p := &w.unapplied[at]
		if uint64(p.Index) == e.GetIndex() && uint64(p.Term) == e.GetTerm() && !p.IsConfChange &&
			p.Bytes != len(e.GetData()) {
			invariant.Check(false, "entry %d of term %d has %d bytes, proposed were %d", p.Index, p.Term,
				len(e.GetData()), p.Bytes)
		}
	}
}
