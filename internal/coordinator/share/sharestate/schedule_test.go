package sharestate

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

// modelJob is a record with all that rule Q15 asks about it.
type modelJob struct {
	key               []byte
	timestamp, header int64
	void              bool

	locked   bool
	answer   AckType // that is not stored yet; Gap for none
	over     bool
	failures uint8
	pausedAt int64
}

// scheduleModel runs a Queue beside a plain list of jobs.
type scheduleModel struct {
	*rand.Rand
	t      *testing.T
	q      *Queue
	state  *State
	policy Policy
	now    Time
	hold   Hold
	log    []*modelJob
	start  int64
}

var modelLimits = Limits{DeliveryLimit: 4, MaxLocks: 1000}

// isAvailable is rule Q15.
func (m *scheduleModel) isAvailable(offset int64) bool {
	j := m.log[offset]
	ordered := m.policy.OrderByKey && j.key != nil
	comesFirst := func(o *modelJob) bool { return !o.over && !o.void && slices.Equal(o.key, j.key) }
	switch {
	case j.void, j.over, j.locked, j.answer != Gap:
	case ordered && slices.ContainsFunc(m.log[:offset], comesFirst):
	case m.policy.Delay > 0 && m.now.Date < j.timestamp+m.policy.Delay:
	case m.policy.DeliverAt && m.now.Date < j.header:
	case m.policy.Backoff > 0 && j.failures > 0 && m.now.Elapsed <= j.pausedAt+m.policy.pause(offset, j.failures):
	case ordered && offset < m.hold.Below && m.now.Elapsed < m.hold.Until:
	default:
		return true
	}
	return false
}

func (m *scheduleModel) produce() {
	m.log = append(m.log, &modelJob{
		key: [][]byte{nil, {1}, {2}, {3}}[m.IntN(4)], void: m.IntN(8) == 0,
		timestamp: m.now.Date - m.Int64N(500), header: m.Int64N(2) * (m.now.Date + m.Int64N(3000)),
	})
}

func (m *scheduleModel) scan() bool {
	if !m.q.NeedsScan(int64(len(m.log))) {
		return false
	}
	from := m.q.ScanFrom()
	end := min(from+1+m.Int64N(5), int64(len(m.log)))
	var records []Record
	for at := from; at < end; at++ {
		if j := m.log[at]; !j.void {
			records = append(records, Record{at, m.policy.Due(j.timestamp, j.header), m.policy.KeyOf(j.key)})
		}
	}
	m.q.Scanned(records, nil, end, m.hold)
	return true
}

func (m *scheduleModel) take() bool {
	m.q.Tick(m.now)
	w := &AcquireRequest{Holder: 1, Records: 1 + m.Int64N(4), Limits: modelLimits}
	got, _ := m.q.Lock(w)
	if from, n := m.q.Next(w, int64(len(m.log))); n > 0 && !m.q.IsScheduled() {
		if got, _ = m.q.Acquire(w, from, []Batch{{from, from + 1, m.log[from].void}}); got == nil {
			return true
		}
	}
	for _, d := range got {
		for at := d.First; at < d.End; at++ {
			if !m.isAvailable(at) || d.Count != m.log[at].failures+1 {
				m.t.Fatalf("%+v is delivered at %v with %+v: %+v", d, m.now, m.policy, m.log[at])
			}
			m.log[at].locked = true
		}
		if m.IntN(10) == 0 {
			m.q.Unlock(1, []Range{{d.First, d.First + 1, Release}})
			m.log[d.First].locked = false
		}
	}
	return got != nil
}

// takeAll checks that each available job is delivered, and the numbers for operators.
func (m *scheduleModel) takeAll() {
	for more := true; more; {
		more = m.scan() || m.take()
	}
	unfinished := int64(0)
	for at, j := range m.log {
		if m.isAvailable(int64(at)) {
			m.t.Fatalf("offset %d is not delivered at %v with %+v: %+v", at, m.now, m.policy, j)
		}
		if !j.void && !j.over && (j.answer == Gap || j.answer == Release) {
			unfinished++
		}
	}
	if v := m.q.View(m.start, int64(len(m.log))); v.Waiting+v.Delayed+v.InFlight != unfinished {
		m.t.Fatalf("the view is %+v, with %d unfinished jobs", v, unfinished)
	}
	m.checkDelayed()
}

func (m *scheduleModel) answer() {
	for at, j := range m.log {
		if !j.locked || m.IntN(2) == 0 {
			continue
		}
		j.locked, j.answer = false, []AckType{Accept, Release, Release, Reject}[m.IntN(4)]
		if err := m.q.Acknowledge(1, []Range{{int64(at), int64(at) + 1, j.answer}}, modelLimits); err != nil {
			m.t.Fatal(err)
		}
		if j.answer == Release && int(j.failures)+1 == modelLimits.DeliveryLimit {
			j.answer = Exhausted
		}
	}
}

func (m *scheduleModel) store() {
	m.q.Fate = Archive
	m.state = m.state.Apply(1, new(m.q.Change()))
	m.q.Stored(m.q.Mark(), func(Range) {})
	for _, j := range m.log {
		if j.answer == Release {
			j.failures, j.pausedAt = j.failures+1, m.now.Elapsed
		} else if j.answer != Gap {
			j.over = true
		}
		j.answer = Gap
	}
}

// setPolicy changes the settings. Order and delays are turned on only while no job is in flight.
func (m *scheduleModel) setPolicy() {
	p := Policy{
		Backoff: 300 * m.Int64N(2), MaxBackoff: 1000, Delay: 700 * m.Int64N(2),
		DeliverAt: m.IntN(2) == 0, OrderByKey: m.IntN(3) > 0, Exponential: true,
	}
	if slices.ContainsFunc(m.log, func(j *modelJob) bool { return j.locked || j.answer != Gap }) {
		p.Delay, p.DeliverAt = min(p.Delay, m.policy.Delay), p.DeliverAt && m.policy.DeliverAt
		p.OrderByKey = p.OrderByKey && m.policy.OrderByKey
	}
	m.policy = p
	m.q.SetPolicy(p, m.now)
	for _, j := range m.log {
		j.pausedAt = m.now.Elapsed
	}
}

func (m *scheduleModel) newLeader() {
	m.q, m.hold = NewQueue(m.state), Hold{int64(len(m.log)), m.now.Elapsed + 800}
	for _, j := range m.log {
		j.locked, j.answer = false, Gap
	}
	m.setPolicy()
	m.q.SkipTo(m.start)
}

func (m *scheduleModel) retain() {
	m.start += m.Int64N(int64(len(m.log))-m.start+1) / 2
	m.q.SkipTo(m.start)
	for _, j := range m.log[:m.start] {
		j.over, j.locked = true, false
	}
}

func (m *scheduleModel) wait() {
	ms := m.Int64N(400)
	m.now = Time{m.now.Date + ms, m.now.Elapsed + ms}
	m.q.Tick(m.now)
}

func (m *scheduleModel) archive() { m.q.Archived(m.q.DeadLetters(), math.MaxInt64) }

// Rules Q15 and Q16, and the hold of rule Q17.
func TestScheduleAgreesWithAModel(t *testing.T) {
	for seed := range uint64(1000) {
		m := &scheduleModel{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, state: &State{Number: 1}, now: Time{Date: 1e12}}
		m.newLeader()
		often := []func(){m.produce, m.answer, m.store, m.wait, func() { m.scan() }, func() { m.take() }}
		steps := append(slices.Repeat(often, 6), m.takeAll, m.takeAll, m.setPolicy, m.newLeader, m.retain, m.archive)
		for range 300 {
			steps[m.IntN(len(steps))]()
		}
		for round := 0; m.state.Start < int64(len(m.log)); round++ {
			if round == 1000 {
				t.Fatalf("seed %d: offset %d is never finished", seed, m.state.Start)
			}
			for _, step := range []func(){m.wait, m.takeAll, m.answer, m.archive, m.store} {
				step()
			}
		}
		if size := m.q.Size(); size != (Size{}) {
			t.Fatalf("seed %d: an empty schedule has %+v", seed, size)
		}
	}
}

func TestPausesGrowUpToTheirLimit(t *testing.T) {
	growing, fixed := Policy{Backoff: 2000, MaxBackoff: 60_000, Exponential: true}, Policy{Backoff: 5000}
	for failures, least := range map[uint8]int64{1: 2000, 2: 4000, 5: 32_000, 6: 60_000, 62: 60_000} {
		for offset := range int64(10_000) {
			got := growing.pause(offset, failures)
			if got < least || got > min(least*6/5, 60_000) || fixed.pause(offset, failures) != 5000 {
				t.Fatalf("after %d failures: %d and %d", failures, got, fixed.pause(offset, failures))
			}
		}
	}
}

// The last record is delivered behind 100,000 that pause, and as many of one key. A step of the date ends no pause.
func TestWaitingRecordsHoldBackNoOthers(t *testing.T) {
	const many = 100_000
	q := NewQueue(&State{Number: 1, Runs: RunsOf(Run{0, many, 1})})
	q.SetPolicy(Policy{Backoff: 1000, OrderByKey: true}, Time{})
	records := make([]Record, 2*many+1)
	for i := range records {
		records[i] = Record{Offset: int64(i), Key: Key(i / many)}
	}
	q.Scanned(records, nil, 2*many+1, Hold{})
	q.Tick(Time{Date: 1e12, Elapsed: 900})
	got, _ := q.Lock(&AcquireRequest{Holder: 1, Records: 10, Limits: modelLimits})
	expect(t, got, Delivery{many, many + 1, 1}, Delivery{2 * many, 2*many + 1, 1})
	if v := q.View(0, 2*many+1); v.Delayed != many || v.Retried != many || v.Waiting != many-1 || v.First != many {
		t.Errorf("the view is %+v", v)
	}
}
