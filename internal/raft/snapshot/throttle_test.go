package snapshot

import (
	"bytes"
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/fairshare/fairsharetest"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/fetch"
)

// TestThrottle: the rate of a group's snapshots is limited where they are sent and where they are received, as long as
// the administrator wants it. Other groups are not limited.
func TestThrottle(t *testing.T) {
	const size, rate = 4 * mib, 256 << 10 // 16 s
	var limit atomic.Int64
	of := func(group ident.RaftGroupID) fetch.Throttle {
		return func(g ident.RaftGroupID) int64 {
			if g != group {
				return 0
			}
			return limit.Load()
		}
	}
	for _, tc := range []struct {
		name          string
		send, receive fetch.Throttle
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
			if d, want := time.Since(start), size/fetch.LeastThrottle*time.Second; d < want-time.Second || d > want*3/2 {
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

// TestTransfersYieldToProducers: while producers are late, a transfer gets its floor, in replies that are short instead
// of late. A small one gives a replica its vote, and does not yield.
func TestTransfersYieldToProducers(t *testing.T) {
	for _, c := range []struct {
		floor, limit int64
		late, small  bool
		want         time.Duration
	}{
		{floor: 64 << 10},
		{floor: 64 << 10, late: true, small: true},
		{floor: 64 << 10, late: true, want: 32 * time.Second},
		{floor: 256 << 10, late: true, want: 8 * time.Second},
		{floor: mib, limit: 128 << 10, late: true, want: 16 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			scheduler := fairshare.New(fairshare.Options{})
			work := scheduler.Background(fairshare.Kind{Name: "snapshots", Floor: c.floor})
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.late {
				fairsharetest.Congest(ctx, scheduler)
			}
			for range 200 { // earlier transfers have lowered the limit
				testkit.NoErr(t, work.Wait(ctx, 16<<10))
				time.Sleep(10 * time.Millisecond)
			}

			size := 2 * mib
			if c.small {
				size = mib / 2
			}
			g := newRig(t, tree{"0.log": testkit.Noise(1, size)}, "0.log")
			s := NewServer(ServerOptions{FS: g.srcFS, Work: work, MaxBytesPerSecond: c.limit})
			defer func() { testkit.NoErr(t, s.Close()) }()
			g.wire.servers[sourceNode] = s
			g.pin = testkit.Must(s.Pin(testGroup, testReplica, srcDir, sinkNode))
			g.wire.hook = func(
				_ context.Context, _ ident.NodeID, method string, _ []byte, next func() ([]byte, error),
			) ([]byte, error) {
				reply, err := next()
				if c.want > 0 && method == MethodChunk && int64(len(reply)) > 1+c.floor/burstPart {
					t.Errorf("%+v: a reply has %d bytes", c, len(reply))
				}
				return reply, err
			}

			start := time.Now()
			g.check(g.fs, testkit.Must(g.fetch()).Dir)
			if d := time.Since(start); d < c.want*9/10 || d > c.want*5/4+time.Second {
				t.Errorf("%+v: took %s", c, d)
			}
		})
	}
}
