package fairshare

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

// A delay that background work does not cause does not hold it down, however rare the writes are.
func TestBaseDelayIsNoCongestion(t *testing.T) {
	testkit.SkipRacing(t)
	for _, every := range []time.Duration{20 * time.Millisecond, time.Second} {
		simulate(t, func(m *model) {
			rng := rand.New(rand.NewPCG(1, 2))
			m.jitter = func() time.Duration { return m.delay + time.Duration(rng.Int64N(int64(m.delay))) }
			m.setDelay(40 * time.Millisecond)
			m.steady(every, 100)
			pass(3)

			w, work := m.Background(Kind{Floor: floor}), m.newLoad()
			work.repeat(1, func() {
				if w.Wait(work.ctx, mib) == nil {
					work.record(mib, time.Now())
					pass(0.02)
				}
			})
			m.within("MiB/s", observe(10, work)[0].rate/mib, 45, 51)
			m.setDelay(100 * time.Millisecond)
			pass(100)
			m.within("MiB/s after the disk has become slower", observe(30, work)[0].rate/mib, 30, 51)
		})
	}
}

func TestBackgroundGetsItsFloorOnAnOverloadedNode(t *testing.T) {
	simulate(t, func(m *model) {
		m.heavy(Flow{}, 4, 1000, 256*kib)
		work := m.greedy(100, 256*kib, m.Background(Kind{Floor: floor}).Wait)
		pass(20)
		m.within("floors", observe(10, work)[0].rate/floor, 0.9, 1.2)
	})
}

func TestClientsGiveWayUnlessExempt(t *testing.T) {
	for name, admit := range map[string]func(context.Context, *model, int) error{
		"backlog": func(ctx context.Context, m *model, cost int) error { return m.AdmitBacklog(ctx, &Flow{}, cost) },
		"refused writes": func(ctx context.Context, m *model, cost int) error {
			return m.AdmitAfterRefusal(ctx, &Flow{}, Cost{Bytes: cost - requestCost})
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(m *model) {
				light := m.light()
				pass(1)
				heavy := m.greedy(32, 128*kib, func(ctx context.Context, cost int) error { return admit(ctx, m, cost) })
				pass(5)
				r := observe(10, light, heavy)
				m.within("light p50", r[0].p50, 2, 35)
				m.within("heavy share", r[1].rate/speed, 0.55, 1)

				m.ScheduleClients(false)
				pass(1)
				m.within("light p50 without the scheduler", observe(2, light)[0].p50, 90, 110)
			})
		})
	}
}

func TestFloorOfBacklog(t *testing.T) {
	for _, c := range []struct {
		setting int64
		want    float64
	}{{0, leastRate / readCost}, {floor, floor}, {8 << 30, speed}} {
		simulate(t, func(m *model) {
			m.Scheduler = New(Options{BacklogFloor: c.setting})
			m.keepLate()
			reader := m.greedy(8, 128*kib, func(ctx context.Context, bytes int) error {
				return m.AdmitBacklog(ctx, &Flow{}, bytes)
			})
			pass(15)
			m.within("part of the expected rate", observe(5, reader)[0].rate/c.want, 0.95, 1.05)
		})
	}
}

// Readers that begin after a time of slow writes give way, too.
func TestBaseDelayIsMeasuredAgain(t *testing.T) {
	simulate(t, func(m *model) {
		m.setDelay(400 * time.Millisecond)
		light := m.light()
		pass(10)
		m.greedy(32, 128*kib, func(ctx context.Context, cost int) error { return m.AdmitBacklog(ctx, &Flow{}, cost) })
		m.setDelay(2 * time.Millisecond)
		pass(5)
		m.within("light p50", observe(10, light)[0].p50, 2, 35)
	})
}

// The queue of these readers stays below targetDelay, which only other background work may use up.
func TestRemoteReadsGiveWayLikeClients(t *testing.T) {
	simulate(t, func(m *model) {
		light := m.light()
		pass(1)
		m.greedy(7, 128*kib, m.Background(Kind{Floor: floor, ForClients: true}).Wait)
		pass(5)
		m.within("light p50", observe(10, light)[0].p50, 2, 15)

		m.greedy(1, 16*kib, m.Background(Kind{Floor: floor, Recovery: true}).Wait)
		pass(10)
		m.within("light p50 beside a recovery", observe(10, light)[0].p50, 15, 35)
	})
}

// The first base delay opens a throttle that has just held work. A moderate delay in the next step must leave it open.
func TestOpenThrottleStaysOpenAfterModerateDelay(t *testing.T) {
	simulate(t, func(m *model) {
		w := m.Background(Kind{Floor: floor})
		stepWithWrite := func(latency time.Duration) {
			write, _ := m.AdmitWrite(m.ctx, &Flow{}, Cost{})
			time.Sleep(latency)
			write.Done()
			time.Sleep(controlStep)
			m.Report()
		}

		w.ask(100 * floor)
		stepWithWrite(2 * targetDelay)
		m.within("floors while the base delay is unknown", float64(w.Guaranteed())/floor, 1, 1)

		w.ask(100 * floor)
		w.ask(kib)
		time.Sleep(smoothing)
		stepWithWrite(time.Millisecond)
		m.within("guaranteed after the first base delay", float64(w.Guaranteed()), 0, 0)

		stepWithWrite(targetDelay)
		if turn := w.ask(kib); turn != nil {
			t.Errorf("work waits for a limit of %v", m.background.limit)
			turn.cancel()
		}
	})
}
