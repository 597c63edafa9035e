package raftlog

import (
	"cmp"
	"slices"

	"chronik/internal/base/ident"
)

// A log may lack frames that were durable, without knowing whose they were: its end is lost, or it has a hole that no
// later write describes. Then all its replicas are unsure (rule Y3). This file keeps what is right of their logs.

// Doubt returns a term that the replica has never exceeded, if its log may have lost votes and acknowledged entries.
// It is 0 once the log has an entry of a later term, because the leader of that term had all committed entries.
func (v *View) Doubt() ident.Term {
	r := v.r
	r.mu.Lock()
	defer r.mu.Unlock()
	if term, _ := r.term(r.last()); term > r.doubt {
		return 0
	}
	return r.doubt
}

// holes is the state of a replay that may skip frames.
type holes struct {
	// skips: a hole is no error.
	skips bool
	// first describes the first hole, or is nil.
	first error
	// tails are the entries that were not committed before a hole. Its frames may have replaced them.
	tails map[*replica][]tail
}

// tail is the entries behind commit, up to last, whose term is term.
type tail struct {
	commit, last ident.Index
	term         ident.Term
}

// skipHole goes on behind frames of unknown owners, or returns why that cannot be done.
func (l *Log) skipHole(why error) error {
	h := &l.w.holes
	if !h.skips {
		return why
	}

	h.first = cmp.Or(h.first, why)
	if h.tails == nil {
		h.tails = map[*replica][]tail{}
	}
	for _, r := range l.replicas {
		if n := len(r.refs); n > 0 && r.last() > r.hs.Commit {
			h.tails[r] = append(h.tails[r], tail{r.hs.Commit, r.last(), r.refs[n-1].term})
		}
	}
	return nil
}

// mend leaves each replica a log that some leader has had, after a replay with holes (rule Y4).
func (l *Log) mend() {
	for _, r := range l.replicas {
		for _, t := range l.w.holes.tails[r] {
			if t.last > r.base && !r.confirms(t) {
				r.truncate(max(t.commit, r.base) + 1)
			}
		}
		r.closeGaps(l.w.parity)
		r.hs.Commit = min(r.hs.Commit, r.last())
		l.w.cache.clear(r)
	}
	l.w.holes.tails = nil
}

// confirms reports whether no frame in a hole has replaced a tail. Only the leader of a later term could have done so.
func (r *replica) confirms(t tail) bool {
	next := r.find(t.last + 1)
	return r.hs.Term == t.term || (next < len(r.refs) && r.refs[next].term == t.term)
}

// lostRun bounds the lost entries of one frame.
const lostRun = 4096

// closeGaps ends the log before its first gap. But with mayLose, a gap between two entries of one term becomes lost
// entries of that term, which the replica can fetch.
func (r *replica) closeGaps(mayLose bool) {
	next, term := r.loggedBase+1, r.baseTerm
	for i := 0; i < len(r.refs); i++ {
		if e := r.refs[i]; e.first > next {
			if !mayLose || e.term != term {
				r.truncate(next)
				return
			}
			n := uint32(min(e.first-next, lostRun))
			// No frame lies at the beginning of a file.
			gap := entryRef{first: next, term: term, file: e.file, size: frameHeaderBytes, n: n}
			r.refs = slices.Insert(r.refs, i, r.addRef(gap))
		}
		next, term = r.refs[i].last()+1, r.refs[i].term
	}
}

// rewrite relocates all that is live, and only then frees the old files, in one step. With only some of them, a replay
// would not see the hole, and would take entries that mend has dropped.
func (l *Log) rewrite() {
	w := &l.w
	old := slices.Clone(w.files)
	l.roll(0)
	for _, f := range old {
		w.move = &move{file: f, queue: owners(f)}
		for w.move != nil && w.err == nil {
			l.encodeMove(false)
			l.flush()
		}
	}
	if w.err == nil {
		l.freeOldest()
	}
}
