package fairshare

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// meanQueue returns the seconds of work in progress. They rise and fall, because the window drains at times.
func (m *model) meanQueue() (mean float64) {
	for range 100 {
		pass(0.1)
		mean += m.serve(0).Seconds() / 100
	}
	return mean
}

// On slow and fast nodes, a write that has begun takes about queueTime, and the node is never idle.
func TestWindowIsAboutTime(t *testing.T) {
	for _, rate := range []float64{8 * mib, 40 * mib, 400 * mib} {
		simulate(t, func(m *model) {
			m.speed = rate
			heavy := m.heavy(Flow{}, 4, 1000, int(rate/100))
			pass(20)
			m.within("share", observe(5, heavy)[0].rate/rate, 0.98, 1.02)
			m.within("seconds of work in progress", m.meanQueue(), 0.4, 0.7)
		})
	}
}

// Writes that take long side by side, as replication does, get the node's whole speed.
func TestWindowGrowsWithTheRate(t *testing.T) {
	simulate(t, func(m *model) {
		m.setDelay(time.Second)
		heavy := m.heavy(Flow{}, 4, 1000, 100*kib)
		pass(5)
		m.within("share", observe(5, heavy)[0].rate/speed, 0.98, 1.02)
	})
}

// A link that has become slow is no overload. When it is fast again, the window follows.
func TestWindowFollowsTheRoundTrip(t *testing.T) {
	for _, delay := range []float64{0.55, 0.8, 1.5} {
		simulate(t, func(m *model) {
			steady := m.offer(Flow{}, 10*time.Millisecond, 1, 176*kib)
			pass(2)
			m.setDelay(seconds(delay))
			pass(30 * delay)
			m.within("p50 ÷ a commit's time", observe(5, steady)[0].p50/1000/delay, 1, 1.05)

			m.setDelay(2 * time.Millisecond)
			pass(2)
			m.heavy(Flow{}, 4, 1000, 100*kib)
			pass(20)
			m.within("seconds of work in progress", m.meanQueue(), 0.4, 0.7)
		})
	}
}

// Leaders that share a disk each get a share, also a late one. None takes the others' queue for a slow link.
func TestLeadersShareAQueue(t *testing.T) {
	for _, rate := range []float64{12 * mib, 100 * mib} {
		simulate(t, func(m *model) {
			m.speed = rate
			var loads []*load
			for range 3 {
				leader, l := New(Options{}), m.newLoad()
				leader.writes.roundTrip = m.delay
				loads = append(loads, l.repeat(300, func() {
					c := Cost{Bytes: int(rate / 100)}
					if w, err := leader.AdmitWrite(l.ctx, &Flow{}, c); err == nil {
						time.Sleep(m.serve(c.ofWrite()))
						w.Done()
						l.record(c.ofWrite(), time.Now())
					}
				}))
				pass(3.3)
			}

			pass(60)
			for _, r := range observe(20, loads...) {
				m.within("share", r.rate/rate, 0.15, 0.65)
			}
			m.within("seconds of work in progress", m.meanQueue(), 0.4, 0.7)
		})
	}
}

func TestWindowDoesNotGrowByDroppedWrites(t *testing.T) {
	simulate(t, func(m *model) {
		l := m.newLoad()
		l.repeat(1000, func() {
			if w, err := m.AdmitWrite(l.ctx, &Flow{}, Cost{Bytes: 112 * kib}); err == nil {
				pass(0.2)
				w.Drop()
				w.Done()
				l.record(128*kib, time.Now())
			}
		})
		pass(5)
		m.within("windows a second", observe(5, l)[0].rate/firstWindow, 4.5, 5.5)
	})
}

// admit waits for a write, which must be admitted.
func (m *model) admit(f Flow, bytes int) *Write {
	w, err := m.AdmitWrite(m.ctx, &f, Cost{Bytes: bytes, Partitions: 1})
	if err != nil {
		m.t.Error(err)
	}
	return w
}

// A write that waits for something else, perhaps for a majority, keeps its own flow waiting, for a time.
func TestStuckWriteLeavesTheWindow(t *testing.T) {
	simulate(t, func(m *model) {
		stuck, began := m.admit(Flow{}, 2*firstWindow), time.Now()
		m.admit(Flow{ClientID: "checkout"}, 100).Done()
		m.within("a light write's wait", time.Since(began).Seconds(), 0, 0)
		m.admit(Flow{ClientID: "other"}, firstWindow/3).Done()
		m.within("the wait of another heavy flow", time.Since(began).Seconds(), 0, 0)
		m.admit(Flow{}, 100).Done()
		m.within("the wait of its own flow", time.Since(began).Seconds(), 2, 2.5)
		m.within("reported wait", m.Report().Writes.Waited.Seconds(), 2, 2.5)
		stuck.Done()
	})
}

func TestWindowClosesWhileNothingCompletes(t *testing.T) {
	simulate(t, func(m *model) {
		m.setDelay(time.Minute)
		m.heavy(Flow{}, 1, 1000, mib)
		pass(20)
		m.lock()
		defer m.Scheduler.mu.Unlock()
		m.within("MiB in the window", m.writes.flows.inFlight/mib, 1, 2)
	})
}

func TestExemptionEndsTheWait(t *testing.T) {
	simulate(t, func(m *model) {
		defer m.admit(Flow{}, 64*mib).Drop()
		time.AfterFunc(time.Millisecond, func() { m.ScheduleClients(false) })
		m.admit(Flow{}, 64*mib).Drop()
		m.within("seconds waited", m.Report().Writes.Waited.Seconds(), 0.001, 0.001)
	})
}

func TestUsersTakeTurnsAtTheWindow(t *testing.T) {
	simulate(t, func(m *model) {
		first, order := m.admit(Flow{}, 64*mib), ""
		for _, user := range []string{"a", "a", "a", "b", "c", "b"} {
			m.wg.Go(func() {
				w := m.admit(Flow{User: user}, 64*mib) // one at a time
				order += user
				w.Drop()
			})
			synctest.Wait()
		}
		first.Drop()
		m.wg.Wait()
		if order != "cbbaaa" {
			t.Errorf("order %s, want the least use first", order)
		}
	})
}

// A small write does not overtake a large one of its flow, and begins at once when that one leaves.
func TestLeavingTheQueue(t *testing.T) {
	simulate(t, func(m *model) {
		m.admit(Flow{}, 64*mib).Drop() // the flow is heavy
		defer m.admit(Flow{}, 1).Drop()

		ctx, cancel := context.WithTimeout(m.ctx, 10*time.Millisecond)
		defer cancel()
		m.wg.Go(func() {
			if _, err := m.AdmitWrite(ctx, &Flow{}, Cost{Bytes: 64 * mib}); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the large write: %v", err)
			}
		})
		synctest.Wait()

		began := time.Now()
		m.admit(Flow{}, 10).Drop()
		m.within("the small write's wait", time.Since(began).Seconds(), 0.01, 0.01)
	})
}

// The caller gets a write that is admitted at the moment it leaves, and so can end it.
func TestAdmittedWhileLeaving(t *testing.T) {
	simulate(t, func(m *model) {
		for range 100 {
			first := m.admit(Flow{}, 64*mib)
			ctx, cancel := context.WithCancel(m.ctx)
			m.wg.Go(func() {
				w, _ := m.AdmitWrite(ctx, &Flow{}, Cost{Bytes: 64 * mib})
				w.Drop()
			})
			synctest.Wait()
			cancel()
			first.Drop()
			m.wg.Wait()
		}
		m.within("seconds waited", m.Report().Writes.Waited.Seconds(), 0, 0)
	})
}

func TestNilDelaysNothing(t *testing.T) {
	var s *Scheduler
	ctx, f := t.Context(), &Flow{}
	w, err := s.AdmitWrite(ctx, f, Cost{})
	w.Done()
	s.ChargeRead(f, 1)
	work := s.Background(Kind{})
	err = errors.Join(err, s.AdmitAfterRefusal(ctx, f, Cost{}), s.AdmitBacklog(ctx, f, 1), work.Wait(ctx, 1))
	if err != nil || w.Light() || work.Guaranteed() != 0 {
		t.Errorf("a nil scheduler has an effect: %v", err)
	}
}
