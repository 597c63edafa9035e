//go:build integration

package snapshot

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

// TestThrottle: the rate of a group's snapshots is limited where they are sent and where they are received, as long as
// the administrator wants it. Other groups are not limited.
func TestThrottle(t *testing.T) {
	const size, rate = 4 * mib, 256 << 10 // 16 s
	var limit atomic.Int64
	of := func(group ident.RaftGroupID) Throttle {
		return func(g ident.RaftGroupID) int64 {
			if g != group {
				return 0
			}
			return limit.Load()
		}
	}
	for _, tc := range []struct {
		name          string
		send, receive Throttle
		ends          time.Duration // of the limit; 0: never
		low, high     time.Duration
	}{
		{"sent", of(testGroup), nil, 0, 15 * time.Second, 20 * time.Second},
		{"received", nil, of(testGroup), 0, 15 * time.Second, 20 * time.Second},
		{"both", of(testGroup), of(testGroup), 0, 15 * time.Second, 24 * time.Second},
		{"another group", of(testGroup + 1), of(testGroup + 1), 0, 0, time.Second},
		{"sent for some time", of(testGroup), nil, 4 * time.Second, 4 * time.Second, 6 * time.Second},
		{"received for some time", nil, of(testGroup), 4 * time.Second, 4 * time.Second, 6 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := newRig(t, tree{"0.log": testkit.Noise(1, size)}, "0.log")
				s := NewServer(ServerOptions{FS: g.srcFS, Throttle: tc.send})
				defer func() { testkit.NoErr(t, s.Close()) }()
				g.wire.servers[sourceNode] = s
				g.pin = testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
				g.newReceiver(ReceiverOptions{Throttle: tc.receive})
				limit.Store(rate)
				if tc.ends > 0 {
					time.AfterFunc(tc.ends, func() { limit.Store(0) })
				}
				start := time.Now()
				g.check(g.fs, testkit.Must(g.fetch()).Dir)
				if d := time.Since(start); d < tc.low || d > tc.high {
					t.Errorf("took %s", d)
				}
			})
		})
	}
}

// TestThrottleOfCancelledTransfers: bytes that were asked for and never came do not delay the next transfer.
func TestThrottleOfCancelledTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, tree{"0.log": testkit.Noise(1, 4*mib)}, "0.log")
		g.newReceiver(ReceiverOptions{Throttle: func(ident.RaftGroupID) int64 { return mib / 4 }})
		ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if _, err := g.recv.Fetch(ctx, g.offer(), g.opt, g.wire); err == nil {
			t.Fatal("not throttled")
		}
		start := time.Now()
		g.check(g.fs, testkit.Must(g.fetch()).Dir)
		if d := time.Since(start); d < 15*time.Second || d > 17*time.Second {
			t.Errorf("the next transfer took %s", d)
		}
	})
}

// TestThrottleIsNoStall: with the lowest rate, the transfer is slow, but it neither loses its pin nor ends for lack of
// progress.
func TestThrottleIsNoStall(t *testing.T) {
	const size = 3 * mib // 48 s, which is longer than the expiry of the pin
	for _, receive := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := newRig(t, tree{"0.log": testkit.Noise(1, size)}, "0.log")
			one := func(ident.RaftGroupID) int64 { return 1 }
			opt := ServerOptions{FS: g.srcFS, PinExpiry: 40 * time.Second}
			if receive {
				g.newReceiver(ReceiverOptions{Throttle: one})
			} else {
				opt.Throttle = one
			}
			s := NewServer(opt)
			defer func() { testkit.NoErr(t, s.Close()) }()
			g.wire.servers[sourceNode] = s
			g.pin = testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
			start := time.Now()
			g.check(g.fs, testkit.Must(g.fetch()).Dir)
			if d, want := time.Since(start), size/leastThrottle*time.Second; d < want-time.Second || d > want*3/2 {
				t.Errorf("took %s, want %s", d, want)
			}
		})
	}
}

// TestUploadsAreUnderTheRateLimit: uploads and transfers share the rate limit.
func TestUploadsAreUnderTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := tree{"0.log": testkit.Noise(1, ChunkBytes+100)}
		g := newRig(t, files, "0.log")
		s := NewServer(ServerOptions{FS: g.srcFS, MaxBytesPerSecond: 100 << 10})
		defer func() { testkit.NoErr(t, s.Close()) }()
		began := time.Now()
		buf := make([]byte, ChunkBytes)
		testkit.NoErr(t, s.ReadOwn(testReplica, srcDir, "0.log", buf, 100))
		testkit.NoErr(t, s.Pace(t.Context(), len(buf)))
		if took := time.Since(began); took < 8*time.Second || !bytes.Equal(buf, files["0.log"][100:]) {
			t.Fatalf("1 MiB at 100 KiB/s took %v", took)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		testkit.WantErr(t, s.Pace(ctx, len(buf)), context.DeadlineExceeded)
	})
}

// A reader is not slowed because producers were there before it, but only when they wait much longer than usual.
func TestEagerYield(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wait := 10 * time.Millisecond
		y := NewEagerYield(func() time.Duration { return wait }, mib)
		for _, step := range []struct {
			wait, lasts time.Duration
			limit       int64
		}{
			{10 * time.Millisecond, yieldEvery, 0},
			{19 * time.Millisecond, time.Second, 0},
			{50 * time.Millisecond, 3 * time.Second, mib},
			{0, 7 * time.Second, 0},
		} {
			wait = step.wait
			for range step.lasts / yieldEvery {
				time.Sleep(yieldEvery)
				y.limit()
			}
			if got := y.limit(); got != step.limit {
				t.Errorf("the limit is %d after waits of %v", got, wait)
			}
		}
	})
}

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

// Producers that wrote before a transfer began do not slow it down, until they write again.
func TestYieldForgetsEarlierProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waited atomic.Int64
		y := NewYield(func() time.Duration { return time.Duration(waited.Swap(0)) }, mib)
		waited.Store(int64(time.Millisecond))
		start := time.Now()
		for range 1024 {
			testkit.NoErr(t, y.Wait(t.Context(), mib))
		}
		if took := time.Since(start); took > 2*time.Second {
			t.Errorf("1 GiB took %v", took)
		}
		waited.Store(int64(time.Second))
		time.Sleep(yieldEvery)
		if rate := y.limit(); rate == 0 || rate > yieldStart {
			t.Errorf("the rate beside waiting producers is %d", rate)
		}
	})
}

func TestYieldStaysAheadOfProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		s := NewServer(ServerOptions{
			YieldBytesPerSecond: mib,
			Waits:               func() time.Duration { return time.Millisecond + time.Since(start) },
			Produced:            func() int64 { return int64(time.Since(start).Seconds() * 100 * mib) },
		})
		defer func() { testkit.NoErr(t, s.Close()) }()
		for range 50 {
			s.yield.limit()
			time.Sleep(yieldEvery)
		}
		if rate := s.yield.limit() / mib; rate < 299 || rate > 300 {
			t.Errorf("%d MiB/s beside producers that wait and write 100 MiB/s", rate)
		}
	})
}
