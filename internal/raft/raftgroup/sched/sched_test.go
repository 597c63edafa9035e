package sched

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Several small checkpoints share the units of one large one.
func TestBackgroundShares(t *testing.T) {
	b := NewBackground(8)
	var now, most atomic.Int64
	step := make(chan struct{})
	job := func(units int64) func() {
		return func() {
			n := now.Add(units)
			for m := most.Load(); n > m && !most.CompareAndSwap(m, n); m = most.Load() {
			}
			<-step
			now.Add(-units)
		}
	}
	for range 4 {
		b.Run(8, job(8))
		for range 8 {
			b.Run(1, job(1))
		}
	}
	for range 36 {
		step <- struct{}{}
	}
	b.Close()
	if most.Load() != 8 {
		t.Errorf("%d units were in use at once, of 8", most.Load())
	}
}

func TestJitter(t *testing.T) {
	seen := map[time.Duration]bool{}
	for key := range ident.ReplicaID(1000) {
		d := Jitter(time.Hour, key)
		if d < 54*time.Minute || d > 66*time.Minute || d != Jitter(time.Hour, key) {
			t.Fatalf("key %d: %s", key, d)
		}
		seen[d] = true
	}
	if len(seen) < 300 {
		t.Fatalf("only %d different intervals for 1000 keys", len(seen))
	}
	if Jitter(0, 5) != 0 {
		t.Fatal("an interval that is off became one")
	}
}

func TestDeferredWorkNeitherDelaysNorStarves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := make(chan int)
		p := newTestPool(done)
		defer p.Close()

		for range deferredPerBatch + 1 {
			p.AddLater(0, 2)
		}
		p.Add(0, 1, false)
		if p.Stuck(1) || !p.Stuck(1) {
			t.Error("a worker without progress is not stuck exactly after its ticks")
		}

		got := []int{<-done, <-done}
		p.Add(0, 3, false)
		for range deferredPerBatch + 2 {
			got = append(got, <-done)
		}
		if got[1] != 1 || slices.Index(got, 3) != 2+deferredPerBatch {
			t.Errorf("the order is %v", got)
		}
	})
}

// newTestPool returns a pool whose one worker sends its items to done, and is busy with the item 0.
func newTestPool(done chan<- int) *Pool[int] {
	p := NewPool(1, false, func() Worker[int] {
		return Worker[int]{Do: func(item int) { done <- item }, Flush: func() {}}
	})
	p.Add(0, 0, false)
	synctest.Wait()
	return p
}

func TestLightWorkGoesFirstAndStarvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		done := make(chan int)
		p := newTestPool(done)
		defer p.Close()
		for item := 1; item <= 3; item++ {
			p.Add(0, item, false)
		}

		// Each light item comes while the worker has the item before it.
		got := []int{<-done}
		for _, light := range []int{-1, -2} {
			synctest.Wait()
			p.Add(0, light, true)
			got = append(got, <-done)
		}
		got = append(got, <-done, <-done, <-done)
		if !slices.Equal(got, []int{0, 1, -1, 2, -2, 3}) {
			t.Errorf("the order is %v", got)
		}
	})
}

func TestSlotsGoToTheMostUrgent(t *testing.T) {
	s := NewSlots(1)
	var granted []string
	claims := map[string]*SlotClaim{}
	take := func(name string, u Urgency) bool {
		claims[name] = s.NewClaim(func() { granted = append(granted, name) })
		return claims[name].Take(u)
	}
	if !take("holder", Routine) || !take("clients", ForClients) {
		t.Fatal("work for clients waits behind other work")
	}
	take("routine", Routine)
	take("second, early", SecondChoice)
	take("second, late", SecondChoice)
	take("first", FirstChoice)
	if running, waiting := s.Count(); running != 2 || waiting != 4 {
		t.Fatalf("%d run and %d wait", running, waiting)
	}

	want := []string{"first", "second, late", "second, early", "routine"}
	for _, name := range append([]string{"clients", "holder"}, want...) {
		claims[name].Release()
	}
	if !slices.Equal(granted, want) {
		t.Errorf("granted %q, want %q", granted, want)
	}
}

func TestTicksTakeTurnsWithinTheBudget(t *testing.T) {
	var set TickSet
	got := ""
	tickers := map[rune]*Ticker{}
	for _, name := range "Pabcd" {
		tickers[name] = set.NewTicker(name == 'P', func(time.Time) { got += string(name) })
		tickers[name].Start()
	}
	tickers['a'].Start()
	tickers['d'].Stop()

	for range 3 {
		set.Tick(time.Now(), 2)
	}
	if got != "PabPcaPbc" {
		t.Errorf("the ticks went to %s", got)
	}
}

func TestTimersFireInOrderUntilClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timers, start := NewTimers(), time.Now()
		fired := make(chan time.Duration, 3)
		for _, d := range []time.Duration{time.Minute, 2 * time.Second, time.Second} {
			timers.After(d, func() { fired <- time.Since(start) })
			synctest.Wait()
		}
		if first, second := <-fired, <-fired; first != time.Second || second != 2*time.Second {
			t.Errorf("fired after %v and %v", first, second)
		}

		timers.Close()
		time.Sleep(time.Hour)
		if len(fired) > 0 {
			t.Error("a timer fired after Close")
		}
	})
}
