package sharestate

import (
	"reflect"
	"testing"

	"chronik/internal/base/codec"
)

// newRigOfFailedRecords returns a rig in which offsets 1 and 2 are rejected, 4 is exhausted, and the others are accepted.
func newRigOfFailedRecords(t *testing.T, f Fate) *rig {
	r := newRig(Limits{DeliveryLimit: 2, MaxLocks: 3}, Batch{First: 0, End: 5}, Batch{First: 5, End: 6})
	r.Fate = f
	r.take(1, 5)
	r.ack(t, 1, Range{0, 1, Accept}, Range{1, 3, Reject}, Range{3, 4, Accept}, Range{4, 5, Release})
	r.store()
	r.take(1, 1)
	r.Expire(1, r.limits)
	r.state = r.state.Apply(2, new(r.Change())) // the answer is lost
	r.store()
	return r
}

func (r *rig) expectState(t *testing.T, want State) {
	t.Helper()
	want.Number = 1
	if !reflect.DeepEqual(*r.state, want) {
		t.Fatalf("the state is %+v, want %+v", *r.state, want)
	}
}

func TestFailedRecordsWithoutDeadLetters(t *testing.T) {
	newRigOfFailedRecords(t, Forget).expectState(t, State{Start: 5})
	newRigOfFailedRecords(t, Count).expectState(t, State{Start: 5, Failed: 3})
}

// Rules Q9 and Q11, for the leader that has given the records up and for the next one.
func TestDeadLettersStayInFlightUntilTheyAreWritten(t *testing.T) {
	for _, next := range []bool{false, true} {
		r := newRigOfFailedRecords(t, Archive)
		if next {
			r.Queue = NewQueue(r.state)
		}
		deadLetters := r.DeadLetters()
		want := []Run{{1, 3, deadLetterOfRejected}, {4, 5, deadLetterOfExhausted + 1}}
		if !reflect.DeepEqual(deadLetters, want) {
			t.Fatalf("the dead-letter records are %v", deadLetters)
		}
		if lag := r.state.Lag(0, 6); lag != 4 || r.WaitingDeadLetters() != 3 {
			t.Fatalf("the lag is %d, and %d dead-letter records wait", lag, r.WaitingDeadLetters())
		}
		expect(t, r.take(1, 1))
		r.Archived(deadLetters, 2)
		r.store()
		expect(t, r.take(1, 1), Delivery{5, 6, 1})
		r.SkipTo(6)
		r.store()
		r.expectState(t, State{Start: 2, Failed: 3, Runs: RunsOf([]Run{
			{2, 3, deadLetterOfRejected}, {3, 4, Finished}, {4, 5, deadLetterOfExhausted + 1}, {5, 6, Finished},
		}...)})
		if r.Start() != 6 {
			t.Fatalf("the queue starts at %d, so its readers are woken again and again", r.Start())
		}
		r.Archived(deadLetters, 5)
		r.store()
		r.expectState(t, State{Start: 6, Failed: 3})
	}
}

// Rule Q14. Older releases refuse the kind 7 and the number 0.
func TestKeptFormatsOfDeadLetters(t *testing.T) {
	o := Update{Kind: Write, Group: "g", Partition: 7, Number: 1, Runs: []Run{
		{0, 1, deadLetterOfRejected + 1}, {1, 2, deadLetterOfExhausted + 4}, {2, 3, failed},
	}}
	b := AppendUpdates(nil, []Update{o})
	if string(b) != "\x01\x07\x01g\x07\x00\x01\x00\x03\x00\x01\x81\x00\x01\xc4\x00\x01\xfe" {
		t.Errorf("the update is %q", b)
	}
	b[1] = byte(Write)
	if r := codec.NewReader(b, errTest); ReadUpdates(&r, Write) != nil {
		t.Error("a plain write may give up records")
	}
	b = (&State{Number: 1}).Apply(2, &o).Append(nil)
	if string(b) != "\x00\x03\x01\x00\x03\x00\x01\x81\x00\x01\xc4\x00\x01\xff" {
		t.Errorf("the state is %q", b)
	}
}
