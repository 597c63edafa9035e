package pending

import (
	"encoding/binary"
	"math"
	"math/rand/v2"
	"time"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
)

// Read is one linearizable read.
type Read struct {
	Deadline time.Time
	Done     func(ident.Index, error)

	// index is raft's answer: the read is done when that index is applied.
	index ident.Index
}

// ReadIndexer is the part of a raft.RawNode that reads need.
type ReadIndexer interface{ ReadIndex(context []byte) }

// Reads keeps the reads of one replica. Many share one request to raft. The zero value is empty, and only the raft
// worker uses it.
type Reads struct {
	// A read waits for the next request to raft, then for the answer to that request, and then for apply.
	waiting, inflight, applying []Read
	// seq is the context of the request in flight. It begins with a random number, so that a leader's answer to an
	// earlier process, or to another follower, does not match it (correctness rule 26).
	seq uint64
	// sentAt is when it was sent. Raft may drop it silently, so another request is sent for the same reads after a
	// while. repeats counts those. A late answer to any of them counts, because all were sent after the reads began.
	sentAt  time.Time
	repeats uint64
}

// Empty reports whether no read waits.
func (q *Reads) Empty() bool { return len(q.waiting)+len(q.inflight)+len(q.applying) == 0 }

// Add accepts new reads. The replica must know a leader.
func (q *Reads) Add(rn ReadIndexer, reads []Read) {
	q.waiting = append(q.waiting, reads...)
	q.requestIfIdle(rn)
}

// requestIfIdle sends one request to raft for all reads that wait, unless one is in flight. A read that comes after the
// request was sent must wait for the next.
func (q *Reads) requestIfIdle(rn ReadIndexer) {
	if len(q.inflight) > 0 || len(q.waiting) == 0 {
		return
	}
	q.inflight = q.waiting
	q.waiting = nil

	if q.seq == 0 {
		q.seq = rand.Uint64()
	}
	q.repeats = 0
	q.sendRequest(rn)
}

func (q *Reads) sendRequest(rn ReadIndexer) {
	q.seq++
	q.sentAt = time.Now()
	rn.ReadIndex(q.RequestContext())
}

// RequestContext returns the bytes that identify the latest request to raft.
func (q *Reads) RequestContext() []byte { return binary.LittleEndian.AppendUint64(nil, q.seq) }

// HandleAnswers takes raft's answers. termStart is the first entry of this replica's leadership, or 0.
func (q *Reads) HandleAnswers(rn ReadIndexer, states []raft.ReadState, termStart ident.Index) {
	for _, s := range states {
		if len(s.RequestCtx) != 8 || q.seq-binary.LittleEndian.Uint64(s.RequestCtx) > q.repeats {
			continue // it was sent for earlier reads
		}

		for _, read := range q.inflight {
			// Raft lets a sole voter answer before it has committed an entry of its own term, with an index that may be
			// older than the last acknowledged write.
			read.index = max(ident.Index(s.Index), termStart)
			q.applying = append(q.applying, read)
		}
		q.inflight = nil
		q.requestIfIdle(rn)
	}
}

// AwaitedIndex returns the lowest index for which a read waits, or math.MaxUint64.
func (q *Reads) AwaitedIndex() ident.Index {
	at := ident.Index(math.MaxUint64)
	for i := range q.applying {
		at = min(at, q.applying[i].index)
	}
	return at
}

// Applied finishes the reads whose index is at most upTo.
func (q *Reads) Applied(upTo ident.Index) {
	if len(q.applying) == 0 {
		return
	}
	for _, read := range extractReads(nil, &q.applying, func(r *Read) bool { return r.index <= upTo }) {
		read.Done(read.index, nil)
	}
}

// Expire ends the reads whose deadline has passed. It repeats the request for the others if that is retryAfter old,
// because raft may have lost it. Without a leader, they fail.
func (q *Reads) Expire(rn ReadIndexer, now time.Time, retryAfter time.Duration, hasLeader bool) {
	if q.Empty() {
		return
	}

	var late []Read
	for _, l := range []*[]Read{&q.waiting, &q.inflight, &q.applying} {
		late = extractReads(late, l, func(r *Read) bool { return !r.Deadline.After(now) })
	}
	for _, read := range late {
		read.Done(0, ErrTimeout)
	}

	if len(q.inflight) > 0 && now.Sub(q.sentAt) >= retryAfter {
		q.repeats++
		q.sendRequest(rn)
	}
	if !hasLeader {
		q.Fail(ErrNotLeader)
		return
	}
	q.requestIfIdle(rn)
}

// Fail ends all reads with err.
func (q *Reads) Fail(err error) {
	for _, l := range []*[]Read{&q.waiting, &q.inflight, &q.applying} {
		all := *l
		*l = nil
		for _, read := range all {
			read.Done(0, err)
		}
	}
}

// extractReads moves the matching reads from a list to the end of to, and returns that.
func extractReads(to []Read, from *[]Read, matches func(*Read) bool) []Read {
	all := *from
	kept := all[:0]
	for i := range all {
		if matches(&all[i]) {
			to = append(to, all[i])
		} else {
			kept = append(kept, all[i])
		}
	}

	clear(all[len(kept):])
	*from = kept
	return to
}
