package snapshot

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
)

// Under a load whose waits vary much, work that has time slows down to its least rate. This doubles every ten minutes,
// so that the work does not fall behind. Urgent work slows down only in the first ten seconds.
func TestCalmYield(t *testing.T) {
	for _, tc := range []struct {
		name  string
		yield func(Waits, int64) *Yield
		want  int // MiB/s; 0: no limit
	}{{"urgent", NewYield, 0}, {"calm", NewCalmYield, 1}} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				calls := 0
				y := tc.yield(func() time.Duration {
					calls++
					return time.Duration(10+9*(calls%2)) * time.Millisecond
				}, mib)
				for start := time.Now(); time.Since(start) < 35*time.Minute; {
					testkit.NoErr(t, y.Wait(t.Context(), mib))
					time.Sleep(100 * time.Millisecond)
					past := time.Since(start)
					if early := past > 8*time.Second && past < 10*time.Second; early ||
						past%(10*time.Minute) > time.Minute {
						want := tc.want << (past / (10 * time.Minute))
						if early {
							want = 1
						}
						if got := int(y.limit() / mib); got < want || got > 2*want {
							t.Fatalf("%d MiB/s after %v, want %d", got, past, want)
						}
					}
				}
			})
		})
	}
}

// Producers wait ten times as long while snapshots leave at more than 32 MiB/s. The transfer finds that rate.
func TestYield(t *testing.T) {
	const size, bearable = 512 * mib, 32 * mib
	for _, tc := range []struct {
		name      string
		least     int64
		usual     time.Duration // of the producers; 0: nobody produces
		low, high time.Duration
	}{
		{"beside producers", mib, 2 * time.Millisecond, 12 * time.Second, 40 * time.Second},
		{"not below the least rate", 256 * mib, 2 * time.Millisecond, 1500 * time.Millisecond, 3 * time.Second},
		{"without producers", mib, 0, 0, 100 * time.Millisecond},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var sent atomic.Int64
				before, at := int64(0), time.Now()
				s := NewServer(ServerOptions{
					FS:                  newRig(t, tree{"0.log": testkit.Noise(1, 1)}, "0.log").srcFS,
					YieldBytesPerSecond: tc.least, Waits: func() time.Duration {
						now, past := sent.Load(), time.Since(at)
						rate := float64(now-before) / past.Seconds()
						before, at = now, time.Now()
						if rate > bearable {
							return 10 * tc.usual
						}
						return tc.usual
					},
				})
				defer func() { testkit.NoErr(t, s.Close()) }()
				start := time.Now()
				for sent.Load() < size {
					sent.Add(int64(s.throttle(t.Context(), ChunkBytes)))
				}
				if d := time.Since(start); d < tc.low || d > tc.high {
					t.Errorf("took %v", d)
				}
			})
		})
	}
}
