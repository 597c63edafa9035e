package sharestate

import (
	"errors"
	"math"
	"reflect"
	"testing"

	"pgregory.net/rapid"
)

// rig is a Queue with its shard and its log.
type rig struct {
	*Queue
	state  *State
	log    []Batch
	limits Limits
}

func newRig(l Limits, log ...Batch) *rig {
	p := &State{Number: 1}
	return &rig{NewQueue(p), p, log, l}
}

func (r *rig) take(h Holder, records int64) []Delivery {
	w := &AcquireRequest{Holder: h, Records: records, Until: int64(h), Limits: r.limits}
	from, n := r.Next(w, r.log[len(r.log)-1].End)
	if n == 0 {
		return nil
	}
	batches := r.log
	for batches[0].End <= from {
		batches = batches[1:]
	}
	got, _ := r.Acquire(w, from, batches)
	return got
}

func (r *rig) store() {
	o := r.Change()
	r.state = r.state.Apply(2, &o)
	r.Stored(r.Mark(), func(Range) {})
}

func (r *rig) ack(t *testing.T, h Holder, ranges ...Range) {
	t.Helper()
	if err := r.Acknowledge(h, ranges, r.limits); err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, got []Delivery, want ...Delivery) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// Rule Q2.
func TestReleasedRecordsComeAgainOnceTheirTryIsStored(t *testing.T) {
	r := newRig(Limits{5, 100}, Batch{First: 0, End: 4}, Batch{First: 4, End: 8})
	expect(t, r.take(1, 1), Delivery{0, 4, 1})
	expect(t, r.take(2, 1), Delivery{4, 8, 1})
	r.ack(t, 1, Range{0, 1, Accept}, Range{1, 3, Release}, Range{3, 4, Reject})
	r.ack(t, 1, Range{0, 4, Accept}) // a repetition changes nothing
	expect(t, r.take(3, 10))
	r.store()
	expect(t, r.take(3, 10), Delivery{1, 3, 2})
	if want := (&State{1, 1, RunsOf([]Run{{1, 3, 1}, {3, 4, Finished}}...), 0}); !reflect.DeepEqual(r.state, want) {
		t.Fatalf("%+v, want %+v", r.state, want)
	}
}

func TestWrongAcknowledgementChangesNothing(t *testing.T) {
	r := newRig(Limits{5, 100}, Batch{First: 0, End: 4}, Batch{First: 4, End: 8})
	r.take(1, 1)
	r.take(2, 1)
	r.ack(t, 1, Range{0, 1, Accept}, Range{2, 3, Accept})
	r.store()
	for bad, want := range map[Range]error{
		{3, 5, Accept}: ErrNotLocked, {2, 3, Accept}: ErrNotLocked, {3, math.MaxInt64, Accept}: ErrNeverSent,
	} {
		if err := r.Acknowledge(1, []Range{{1, 2, Accept}, bad}, r.limits); !errors.Is(err, want) {
			t.Errorf("%v: %v, want %v", bad, err, want)
		}
	}
	r.ack(t, 2, Range{0, 1, Release}) // below the start offset
	if !r.IsStored(r.Mark()) {
		t.Fatalf("there is a change: %+v", r.Change())
	}
}

// Rule Q7.
func TestOffsetsWithoutARecordAreFinished(t *testing.T) {
	r := newRig(Limits{5, 100}, Batch{First: 12, End: 14}, Batch{14, 15, true}, Batch{First: 1 << 40, End: 1<<40 + 1})
	r.SkipTo(10)
	expect(t, r.take(1, 10), Delivery{12, 14, 1}, Delivery{1 << 40, 1<<40 + 1, 1})
	r.ack(t, 1, Range{12, 14, Accept})
	r.store()
	if r.state.Start != 1<<40 {
		t.Fatalf("%+v", r.state)
	}
}

// Rule Q9.
func TestRecordsInFlightAreLimited(t *testing.T) {
	r := newRig(Limits{5, 5}, Batch{First: 0, End: 4}, Batch{First: 4, End: 8}, Batch{First: 8, End: 1 << 30})
	expect(t, r.take(1, 100), Delivery{0, 8, 1})
	expect(t, r.take(2, 100))
	r.ack(t, 1, Range{1, 8, Accept})
	expect(t, r.take(2, 100))
	r.store()
	expect(t, r.take(2, 100), Delivery{8, 7 + MaxInFlight, 1})
}

func TestBadRecordDoesNotUseUpTheTriesOfItsNeighbours(t *testing.T) {
	for tries := 2; tries <= 10; tries++ {
		r := newRig(Limits{tries, 1000}, Batch{First: 0, End: 100}, Batch{First: 100, End: 200})
		accepted, failed := int64(0), 0
		for got := r.take(1, 500); len(got) > 0; got = r.take(1, 500) {
			if got[0].First <= 37 && 37 < got[len(got)-1].End {
				r.Leave(1, r.limits)
				failed++
			} else {
				for _, d := range got {
					r.ack(t, 1, Range{d.First, d.End, Accept})
					accepted += d.End - d.First
				}
			}
			r.store()
		}
		if accepted != 199 || failed != tries || r.state.Start != 200 {
			t.Errorf("%d tries: %d accepted, %d failed, %+v", tries, accepted, failed, r.state)
		}
	}
}

// queueModel has the state of each offset beside a Queue.
type queueModel struct {
	*rig
	holder [modelOffsets]Holder
	// tries has the verdicts so far. isRecord is false for offsets that must never be delivered.
	tries    [modelOffsets]uint8
	isRecord [modelOffsets]bool
}

func (m *queueModel) takes(t *rapid.T, h Holder) bool {
	got := m.take(h, rapid.Int64Range(1, 9).Draw(t, "records"))
	stored := triesOf(m.state.Start, m.state.Runs.Between(0, modelOffsets))
	for _, d := range got {
		for o := d.First; o < d.End; o++ {
			if !m.isRecord[o] || m.holder[o] != 0 || stored[o] != m.tries[o] || int(d.Count) != int(m.tries[o])+1 {
				t.Fatalf("offset %d of %v: holder %d, tries %d, stored %d", o, d, m.holder[o], m.tries[o], stored[o])
			}
			m.holder[o] = h
		}
	}
	return len(got) > 0
}

func (m *queueModel) ended(o int, v AckType) {
	m.holder[o] = 0
	m.tries[o]++
	if v != Release || int(m.tries[o]) >= m.limits.DeliveryLimit {
		m.tries[o] = Finished
	}
}

func (m *queueModel) acknowledges(t *rapid.T, h Holder, verdicts ...AckType) {
	var ranges []Range
	for o := range m.holder {
		if v := rapid.SampledFrom(verdicts).Draw(t, "verdict"); m.holder[o] == h && v != Exhausted {
			ranges = append(ranges, Range{int64(o), int64(o) + 1, v})
			m.ended(o, v)
		}
	}
	if err := m.Acknowledge(h, ranges, m.limits); err != nil {
		t.Fatal(err)
	}
}

func (m *queueModel) expires(now Holder) {
	m.Expire(int64(now), m.limits)
	for o, h := range m.holder {
		if h != 0 && h <= now {
			m.ended(o, Release)
		}
	}
}

func TestQueueAgreesWithAModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limits := Limits{rapid.IntRange(2, 5).Draw(t, "tries"), rapid.IntRange(1, 30).Draw(t, "locks")}
		m := &queueModel{rig: newRig(limits)}
		for at := int64(0); at < modelOffsets; {
			b := Batch{First: min(at+rapid.Int64Range(0, 1).Draw(t, "gap"), modelOffsets-1)}
			b.End = min(b.First+rapid.Int64Range(1, 5).Draw(t, "size"), modelOffsets)
			b.Void = rapid.IntRange(0, 4).Draw(t, "void") == 4
			for o := b.First; o < b.End; o++ {
				m.isRecord[o] = !b.Void
			}
			m.log, at = append(m.log, b), b.End
		}
		holder := func(t *rapid.T) Holder { return Holder(rapid.IntRange(1, 3).Draw(t, "holder")) }
		t.Repeat(map[string]func(*rapid.T){
			"take":        func(t *rapid.T) { m.takes(t, holder(t)) },
			"acknowledge": func(t *rapid.T) { m.acknowledges(t, holder(t), Exhausted, Accept, Release, Reject) },
			"expire":      func(t *rapid.T) { m.expires(holder(t)) },
			"store":       func(*rapid.T) { m.store() },
			"new leader": func(*rapid.T) {
				m.Queue, m.holder = NewQueue(m.state), [modelOffsets]Holder{}
				m.tries = triesOf(m.state.Start, m.state.Runs.Between(0, modelOffsets))
			},
		})
		m.expires(3)
		for range 2 * modelOffsets {
			m.store()
			if m.takes(t, 1) {
				m.acknowledges(t, 1, Accept)
			}
		}
		for o, isRecord := range m.isRecord {
			if (isRecord && m.tries[o] != Finished) || m.state.Start != modelOffsets {
				t.Fatalf("offset %d has %d tries; %+v", o, m.tries[o], m.state)
			}
		}
	})
}
