package fairshare

import (
	"context"
	"testing"
	"time"
)

func TestBackgroundGetsTheRest(t *testing.T) {
	simulate(t, func(m *model) {
		work := m.work(Kind{Name: "repairs", Floor: floor})
		pass(1)
		m.within("share alone", observe(2, work)[0].rate/speed, 0.99, 1.01)

		producer := m.steady(10*time.Millisecond, 100*kib) // 30 % of the resource
		pass(3)
		r := observe(10, producer, work)
		m.within("producer's p50", r[0].p50, 2, 30)
		m.within("share beside it", r[1].rate/speed, 0.5, 0.71)

		producer.stop()
		pass(2)
		m.within("share afterwards", observe(2, work)[0].rate/speed, 0.99, 1.01)
	})
}

func TestEachKindGetsItsFloor(t *testing.T) {
	simulate(t, func(m *model) {
		m.keepLate()
		many := m.work(Kind{Name: "snapshots", Floor: floor})
		large := m.greedy(1, mib, m.Background(Kind{Name: "repairs", Floor: 2 * floor}).Wait)
		rare := m.greedy(1, 256*kib, m.Background(Kind{Name: "replacements", Floor: 512 * kib}).Wait)
		pass(5)
		r := observe(30, many, large, rare)
		m.within("many transfers", r[0].rate/floor, 0.95, 1.2)
		m.within("large pieces", r[1].rate/(2*floor), 0.95, 1.2)
		m.within("rare pieces", r[2].rate/(512*kib), 0.95, 1.3)
	})
}

func TestLongPiecesLeaveOthersTheirFloors(t *testing.T) {
	simulate(t, func(m *model) {
		m.keepLate()
		long := m.greedy(4, mib, m.Background(Kind{Name: "snapshots", Floor: 128 * kib}).Wait)
		short := m.greedy(1, 256*kib, m.Background(Kind{Name: "replacements", Floor: 256 * kib}).Wait)
		pass(20)
		r := observe(80, long, short)
		m.within("long pieces", r[0].rate/(128*kib), 0.9, 1.1)
		m.within("short pieces", r[1].rate/(256*kib), 0.9, 1.1)
	})
}

// A kind that has rested does not get the others' shares for that time.
func TestWorkSavesNothingUp(t *testing.T) {
	simulate(t, func(m *model) {
		m.keepLate()
		rested := m.Background(Kind{Name: "snapshots", Floor: floor})
		steady := m.work(Kind{Name: "repairs", Floor: floor})
		pass(10)
		m.greedy(8, 128*kib, rested.Wait)
		m.within("floors", observe(2, steady)[0].rate/floor, 0.9, 1.1)
	})
}

func TestWorkStaysAheadOfProducers(t *testing.T) {
	simulate(t, func(m *model) {
		m.keepLate()
		m.steady(50*time.Millisecond, 256*kib)
		w := m.Background(Kind{Name: "snapshots", Floor: floor, Ahead: 3})
		m.within("guaranteed without a limit", float64(w.Guaranteed()), 0, 0)

		work := m.greedy(8, 128*kib, w.Wait)
		pass(5)
		m.within("MiB/s", observe(5, work)[0].rate/mib, 14, 17)
		m.within("guaranteed MiB/s", float64(w.Guaranteed())/mib, 14, 17)
	})
}

// The work waits for longer than restAfter for each piece, which is no break.
func TestEndlessWorkDoublesItsFloor(t *testing.T) {
	simulate(t, func(m *model) {
		m.keepLate()
		w := m.Background(Kind{Name: "scrub", Endless: true})
		work := m.greedy(1, mib, w.Wait)
		pass(10)
		m.within("floors at first", observe(32, work)[0].rate/leastRate, 0.85, 1.15)

		m.lock()
		w.began = w.began.Add(-doubleEvery)
		m.Scheduler.mu.Unlock()
		pass(30)
		m.within("floors after ten minutes", observe(48, work)[0].rate/leastRate, 1.6, 2.4)

		work.stop()
		pass(11)
		m.greedy(1, mib, w.Wait)
		pass(5)
		m.within("floors after a break", float64(w.Guaranteed())/leastRate, 1, 1)
	})
}

// Endless work that has run for hours, and needs little, does not lift the limit of the other kinds.
func TestUnusedDoublingIsNotLent(t *testing.T) {
	simulate(t, func(m *model) {
		scrub := m.Background(Kind{Name: "scrub", Floor: floor, Endless: true})
		for range 3600 / 5 {
			scrub.ask(kib)
			pass(5)
		}
		m.greedy(1, kib, func(ctx context.Context, bytes int) error {
			pass(0.5)
			return scrub.Wait(ctx, bytes)
		})

		m.keepLate()
		work := m.work(Kind{Name: "repairs", Floor: floor})
		pass(5)
		m.within("floors", observe(5, work)[0].rate/floor, 0.95, 2.1)
	})
}

func TestSpeedUp(t *testing.T) {
	simulate(t, func(m *model) {
		m.keepLate()
		snapshots, repairs := m.Background(Kind{Name: "snapshots", Recovery: true}), m.Background(Kind{Name: "repairs"})
		work := m.greedy(8, 128*kib, snapshots.Wait)
		pass(8)
		repairs.ask(mib)
		exempt, other := snapshots.ask(mib), repairs.ask(mib)

		m.SpeedUp(3 * time.Second)
		if !isReady(exempt) || isReady(other) {
			t.Errorf("recovery may begin: %v, other work: %v", isReady(exempt), isReady(other))
		}
		m.within("share", observe(2, work)[0].rate/speed, 0.9, 1)
		m.within("seconds left", m.SpeedUpLeft().Seconds(), 1, 1)
		m.within("guaranteed", float64(snapshots.Guaranteed()), 0, 0)

		pass(2)
		m.within("share afterwards", observe(2, work)[0].rate/speed, 0, 0.01)
		m.within("seconds left afterwards", m.SpeedUpLeft().Seconds(), 0, 0)
	})
}

func isReady(t *waiter) bool {
	select {
	case <-t.ready:
		return true
	default:
		return false
	}
}

// limit gives a throttle a limit, and a debt of one second.
func (m *model) limit(l *throttle, rate float64) {
	now := m.lock()
	defer m.Scheduler.mu.Unlock()
	l.limit = rate
	l.debt = rate
	l.paidAt = now
	l.loweredAt = now
}

// No call reaches the scheduler while the turns wait.
func TestQueueDrainsByItself(t *testing.T) {
	simulate(t, func(m *model) {
		w := m.Background(Kind{Name: "repairs"})
		m.limit(m.background, mib)
		cancelled, last := w.ask(1<<40), w.ask(mib)
		cancelled.cancel()
		if r := m.Report().Background; r.Waiting != 1 || !r.Limited {
			t.Errorf("%+v", r)
		}

		pass(1.1)
		if isReady(cancelled) || !isReady(last) {
			t.Errorf("the cancelled turn is ready: %v, the next one: %v", isReady(cancelled), isReady(last))
		}
		last.cancel()
		m.within("seconds waited", m.Report().Background.Waited.Seconds(), 0.1, 1)
	})
}
