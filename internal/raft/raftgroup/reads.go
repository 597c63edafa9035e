package raftgroup

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
)

// readRequest is one ReadIndex call.
type readRequest struct {
	deadline time.Time
	done     func(ident.Index, error)
	// index is raft's answer: the call is done when that index is applied.
	index ident.Index
}

// reads are a replica's ReadIndex calls: those that wait for the next request
// to raft, those that share the one in flight, those that wait for apply.
type reads struct {
	*raftCore

	waiting  []readRequest
	inflight []readRequest
	applying []readRequest
	// seq is the context of the request in flight. It begins with a random number, so that a leader's answer to an
	// earlier process, or to another follower, does not match it (correctness rule 26).
	seq uint64
	// since is when it was sent. Raft may drop it silently, so another request is sent for the same calls after an
	// election timeout. repeats counts those. A late answer to any of them counts, because all were sent after the
	// calls.
	since   time.Time
	repeats uint64
}

func (q *reads) empty() bool { return len(q.waiting)+len(q.inflight)+len(q.applying) == 0 }

func (q *reads) fail(err error) {
	for _, l := range []*[]readRequest{&q.waiting, &q.inflight, &q.applying} {
		all := *l
		*l = nil
		for _, rq := range all {
			rq.done(0, err)
		}
	}
}

// step accepts new calls.
func (q *reads) step(calls []readRequest) {
	if len(calls) == 0 {
		return
	}
	var err error
	switch {
	case q.state == StateHalted:
		err = fmt.Errorf("%w: %w", ErrQuarantined, q.reason)
	case q.lead == raft.None:
		err = ErrNotLeader
	}
	if err != nil {
		for _, c := range calls {
			c.done(0, err)
		}
		return
	}
	q.waiting = append(q.waiting, calls...)
	q.request()
}

// request sends one request to raft for all calls that wait, unless one is in flight: a call that comes
// after the request was sent must wait for the next.
func (q *reads) request() {
	if len(q.inflight) > 0 || len(q.waiting) == 0 {
		return
	}
	q.inflight, q.waiting = q.waiting, nil
	if q.seq == 0 {
		q.seq = rand.Uint64()
	}
	q.repeats = 0
	q.send()
}

func (q *reads) send() {
	q.seq++
	q.since = time.Now()
	q.rn.ReadIndex(binary.LittleEndian.AppendUint64(nil, q.seq))
}

// answered handles raft's answers.
func (q *reads) answered(states []raft.ReadState) {
	for _, s := range states {
		if len(s.RequestCtx) != 8 || q.seq-binary.LittleEndian.Uint64(s.RequestCtx) > q.repeats {
			continue // it was sent for earlier calls
		}
		for _, rq := range q.inflight {
			// Raft lets a sole voter answer before it has committed an entry of its own term, with an index that may be
			// older than the last acknowledged write.
			rq.index = max(ident.Index(s.Index), q.termStart)
			q.applying = append(q.applying, rq)
		}
		q.inflight = nil
		q.request()
	}
}

// finish finishes the calls whose index is applied.
func (q *reads) finish() {
	if len(q.applying) == 0 {
		return
	}
	applied := ident.Index(q.applied.Load())
	kept := q.applying[:0]
	var ready []readRequest
	for _, rq := range q.applying {
		if rq.index <= applied {
			ready = append(ready, rq)
		} else {
			kept = append(kept, rq)
		}
	}
	clear(q.applying[len(kept):])
	q.applying = kept
	for _, rq := range ready {
		rq.done(rq.index, nil)
	}
}

// expire ends the calls whose deadline has passed, and repeats the request for the others if raft has lost it.
func (q *reads) expire(now time.Time) {
	if q.empty() {
		return
	}
	var late []readRequest
	for _, l := range []*[]readRequest{&q.waiting, &q.inflight, &q.applying} {
		kept := (*l)[:0]
		for _, rq := range *l {
			if rq.deadline.After(now) {
				kept = append(kept, rq)
			} else {
				late = append(late, rq)
			}
		}
		clear((*l)[len(kept):])
		*l = kept
	}
	for _, rq := range late {
		rq.done(0, ErrTimeout)
	}
	if len(q.inflight) > 0 && now.Sub(q.since) >= q.h.opt.ElectionTimeout {
		q.repeats++
		q.send()
	}
	if q.lead == raft.None {
		q.fail(ErrNotLeader)
		return
	}
	q.request()
}

// ReadIndex calls done, with the index, when this replica has applied everything that was committed in the group when
// ReadIndex was called. A follower asks its leader. done runs on a raft worker, or before ReadIndex returns on a
// closed replica, and must not block. Errors: ErrNotLeader when no leader is known, ErrLeadershipLost, ErrTimeout at
// the deadline, whose grain is a heartbeat interval. Zero deadline: five election timeouts.
func (r *Replica) ReadIndex(deadline time.Time, done func(ident.Index, error)) {
	if deadline.IsZero() {
		deadline = time.Now().Add(5 * r.h.opt.ElectionTimeout)
	}
	err := r.toRaft.update(func(in *inbox) { in.reads = append(in.reads, readRequest{deadline: deadline, done: done}) })
	if err != nil {
		done(0, err)
	}
}
