package raftgroup

import (
	"errors"
	"slices"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup/pending"
	"chronik/internal/raft/raftgroup/raftwire"
)

// confirmForReaders begins the next confirmation of a follower from which clients read, if it is due (readers.go).
func (r *raftDriver) confirmForReaders() {
	q := &r.ownReaders
	if !r.signs.wanted.Load() && !r.signs.behind.Load() {
		q.present = q.present && r.now.Sub(q.asked) < readersStay
		return
	}
	follows := r.state == StateRunning && r.role == raft.StateFollower && r.lead != raft.None
	due := !q.pending && (q.term != r.hs.Term || r.now.Sub(q.asked) >= confirmEvery)
	if !follows || !due || r.activity.IsIdle() || r.askedToQuiesce() {
		return
	}
	r.signs.wanted.Store(false)
	*q = ownReaders{present: true, asked: r.now, term: r.hs.Term, pending: true}
	r.stepReads([]pending.Read{{Deadline: time.Now().Add(confirmWithin), Done: func(_ ident.Index, err error) {
		q.pending = false
		if err == nil || errors.Is(err, ErrTimeout) {
			r.signs.behind.Store(err != nil)
		}
	}}})
}

// SentReaders records that this leader has sent clients to another node. If that node fails, the leader begins a new
// term: some clients ask the leader again only when its epoch has changed.
func (r *Replica) SentReaders(to ident.NodeID) {
	r.onRaftWorker(func(r *raftSide, _ *raftwire.Outbox) {
		if q := &r.theirReaders; r.role == raft.StateLeader && !slices.Contains(q.named, to) {
			q.named = append(q.named, to)
		}
	})
}

// recallReaders begins a new term, at a tick, namedAway after a node has gone to which clients were sent. It does so
// even if the node is back: it may have an older release now, which refuses these clients.
func (r *raftDriver) recallReaders() {
	q := &r.theirReaders
	switch {
	case q.awaySince.IsZero():
		if r.namedIsAway() {
			q.awaySince = r.now
		}
	case r.now.Sub(q.awaySince) >= namedAway && !r.handover.underWay():
		// The outcome of a proposal that is not committed at the end of a term is unknown (rule 4). A client retries
		// it, and may store it twice. So new proposals are held until the earlier ones are committed.
		q.draining = r.waiters.AnyAbove(r.hs.Commit) && r.now.Sub(q.awaySince) < namedAway+r.h.opt.ElectionTimeout
		if q.draining {
			return
		}
		r.log.Debug("beginning a new term: consumers were sent to a node that is unreachable",
			"term", uint64(r.hs.Term))
		r.nextTerm()
	}
}
