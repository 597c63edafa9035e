package pending

import (
	"slices"
	"testing"
	"time"
	"unsafe"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

type answer struct{ err error }

type waiter chan answer

func (w waiter) Applied(_ ident.Index, _ ident.Term, _ Result, err error) { w <- answer{err} }

// Rule 27: a proposal that waits for more voters than there are is not answered, nor is one whose leader does not
// know the voters' match yet.
func TestRule27FewerVotersThanAskedFor(t *testing.T) {
	for _, voters := range [][]ident.Index{nil, {7, 7}} {
		var w Proposals
		got := make(waiter, 1)
		if voters != nil {
			w.SetReplicated(voters)
		}
		w.Add(Proposal{Index: 7, Term: 1, Waiter: got, MinReplicas: 3, Deadline: time.Unix(0, 1)})
		w.Applied(7, func(ident.Index, ident.Term, bool) (Result, error) { return nil, nil })
		w.SetReplicated([]ident.Index{7, 7})
		w.Expire(time.Unix(1, 0))
		testkit.WantErr(t, (<-got).err, ErrNotEnoughReplicasAfterAppend)
	}
}

// A deadline is a time from now, even if the clock is set in the meantime.
func TestDeadlinesOutliveClockSteps(t *testing.T) {
	for _, step := range []time.Duration{-3 * time.Hour, 3 * time.Hour} {
		var w Proposals
		got := make(waiter, 1)
		asked := time.Now()
		w.Add(Proposal{Index: 7, Term: 1, Waiter: got, Deadline: asked.Add(time.Second)})
		w.Expire(stepped(asked.Add(900*time.Millisecond), step))
		select {
		case early := <-got:
			t.Fatalf("%v: ended before its time: %v", step, early.err)
		default:
		}
		w.Expire(stepped(asked.Add(1100*time.Millisecond), step))
		select {
		case late := <-got:
			testkit.WantErr(t, late.err, ErrTimeout)
		default:
			t.Fatalf("%v: waits beyond its time", step)
		}
	}
}

// stepped is the result of time.Now at t after the clock was set by d: another date, the same monotonic time.
func stepped(t time.Time, d time.Duration) time.Time {
	const secondsAt = 30                  // in the first word, above nanoseconds; its top bit marks a monotonic time
	wall := (*uint64)(unsafe.Pointer(&t)) //nolint:gosec // only setting the machine's clock makes such a time too
	*wall += uint64(int64(d/time.Second)) << secondsAt
	return t
}

// requestLog records the contexts of the requests to raft.
type requestLog [][]byte

func (l *requestLog) ReadIndex(context []byte) { *l = append(*l, context) }

// An answer counts only for the reads that began before its request was sent, however often that was repeated.
func TestRule26LaterReadNeedsItsOwnRequest(t *testing.T) {
	var q Reads
	var requests requestLog
	var done []ident.Index
	read := []Read{{
		Deadline: time.Now().Add(time.Hour),
		Done:     func(index ident.Index, _ error) { done = append(done, index) },
	}}
	answer := func(request int, index uint64) {
		q.HandleAnswers(&requests, []raft.ReadState{{Index: index, RequestCtx: requests[request]}}, 4)
	}

	q.Add(&requests, read)
	q.Add(&requests, read)
	q.Expire(&requests, time.Now().Add(time.Minute), time.Second, true)
	answer(0, 3) // below the start of the term
	answer(1, 5) // the repetition
	answer(2, 9)

	q.Applied(8)
	if !slices.Equal(done, []ident.Index{4}) || q.AwaitedIndex() != 9 {
		t.Errorf("done at %v, and the other one waits for %d", done, q.AwaitedIndex())
	}
}
