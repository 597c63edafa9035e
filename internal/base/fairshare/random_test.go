package fairshare

import (
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
)

// Random loads check the guarantees of docs/reference/scheduling.md, beside a run without the scheduler.

// scenario is a random node and its clients.
type scenario struct {
	*model
	rng *rand.Rand
}

// between returns a number that is uniform on a logarithmic scale.
func (s scenario) between(least, most float64) float64 {
	return least * math.Pow(most/least, s.rng.Float64())
}

func seconds(n float64) time.Duration { return time.Duration(n * float64(time.Second)) }

// heartbeat starts a quiet producer, whose flow differs from that of the first application at a random level.
func (s scenario) heartbeat() *load {
	flows := []Flow{{User: "quiet"}, {User: "0", ClientID: "quiet"}, {User: "0", Topic: 1}, {User: "0"}}
	f := flows[s.rng.IntN(len(flows))]
	f.Connection = math.MaxUint32
	return s.offer(f, seconds(s.between(0.1, 1)), 1, 100)
}

// withAndWithout runs each seed twice.
func withAndWithout(t *testing.T, run func(scenario) []result, judge func(t *testing.T, on, off []result)) {
	testkit.SkipRacing(t)
	for seed := range uint64(40) {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			results := map[bool][]result{}
			for _, on := range []bool{true, false} {
				simulate(t, func(m *model) {
					s := scenario{m, rand.New(rand.NewPCG(seed, 0))}
					m.ScheduleClients(on)
					m.speed, m.delay = s.between(20*mib, 200*mib), seconds(s.between(0.001, 0.8))
					jitter, spread := rand.New(rand.NewPCG(seed, 1)), s.rng.Float64()*min(4*m.delay.Seconds(), 0.1)
					m.jitter = func() time.Duration { return m.delay + seconds(jitter.Float64()*spread) }
					t.Logf("%.0f MiB/s, a commit takes %v", m.speed/mib, m.delay)
					results[on] = run(s)
				})
			}
			judge(t, results[true], results[false])
		})
	}
}

// Applications below the capacity get what they get without the scheduler, from the node's first write on.
func TestRandomLoadsBelowCapacity(t *testing.T) {
	withAndWithout(t, func(s scenario) []result {
		loads, left := []*load{s.heartbeat()}, s.between(0.3, 0.9)*s.speed
		for i := range 1 + s.rng.IntN(4) {
			rate, size := left*s.between(0.3, 1), Cost{int(s.between(4*kib, mib)), 1}
			left -= rate
			burst := max(int(s.between(0.001, 0.1)*s.speed/size.ofWrite()), 1)
			every := seconds(min(float64(burst)*size.ofWrite()/rate, 60))
			synctest.Wait() // otherwise the Go scheduler orders the first bursts, and differently in the two runs
			loads = append(loads, s.offer(Flow{User: strconv.Itoa(i)}, every, burst, size.Bytes))
		}

		r := observe(15, loads...)
		waited := s.Report().Writes.Waited
		if (s.speed*(s.delay.Seconds()+0.4) < firstWindow && waited > 0) || waited > 4*s.delay+queueTime {
			s.t.Errorf("writes have waited for %v", waited)
		}
		return r
	}, func(t *testing.T, on, off []result) {
		for i := range on {
			if on[i].rate < 0.97*off[i].rate || on[i].p50 > 1.2*off[i].p50+50 {
				t.Errorf("load %d gets %+v, and %+v without the scheduler", i, on[i], off[i])
			}
		}
	})
}

// At full load, the node stays busy, two users get equal shares, and a quiet producer does not queue. One of the users
// also has many small connections, and a third one has writes that wait for a coordinator.
func TestRandomLoadsAboveCapacity(t *testing.T) {
	withAndWithout(t, func(s scenario) []result {
		loads := []*load{s.heartbeat()}
		for _, user := range []string{"0", "1"} {
			connections, size := int(s.between(1, 20)), s.between(64*kib, mib)
			loads = append(loads, s.heavy(Flow{User: user}, connections, int(3*s.speed/size)/connections+1, int(size)))
		}
		small, share := s.rng.IntN(80), s.between(0.1, 0.8)
		for i := range small {
			f := Flow{User: "1", Connection: uint64(1000 + i)}
			loads = append(loads, s.offer(f, time.Second/4, 1, int(share*s.speed/4/float64(small))))
		}
		s.stuck(Flow{User: "transactions"}, s.rng.IntN(2)*s.rng.IntN(100), 600*kib)

		pass(15)
		r := observe(15, loads...)
		for _, one := range r[3:] {
			r[2].rate += one.rate
		}
		r[0].p99 -= 1000*s.delay.Seconds() + 100
		return r
	}, func(t *testing.T, on, off []result) {
		sum := on[1].rate + on[2].rate
		if ratio := sum / (off[1].rate + off[2].rate); ratio < 0.95 {
			t.Errorf("the heavy users get %.2f of their rate without the scheduler", ratio)
		}
		if share := on[1].rate / sum; share < 0.4 || share > 0.6 {
			t.Errorf("the first user's share is %.2f", share)
		}
		if on[0].rate == 0 || on[0].p99 > 10 || off[0].p99 < 1000 {
			t.Errorf("the quiet producer queues for %.0f ms, and for %.0f without the scheduler", on[0].p99, off[0].p99)
		}
	})
}
