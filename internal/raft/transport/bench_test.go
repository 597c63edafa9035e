package transport

import (
	"context"
	"encoding/binary"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

func cpu() time.Duration {
	var ru syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &ru); err != nil {
		return 0
	}
	return time.Duration(ru.Utime.Nano() + ru.Stime.Nano())
}

// BenchmarkFrames sends frames of one size over loopback as fast as they are accepted. cpu-ns/op is the processor
// time of both ends together.
func BenchmarkFrames(b *testing.B) {
	for _, size := range []int{200, 1 << 10, 16 << 10, 64 << 10, 1 << 20} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			var got atomic.Int64
			done := make(chan struct{}, 1)
			want := new(atomic.Int64)
			sink := newHost(2)
			sink.onFrame = func(PeerInfo, Class, []byte) {
				if got.Add(1) == want.Load() {
					done <- struct{}{}
				}
			}
			a, _ := pairOf(b, newHost(1), sink)
			frame, head := make([]byte, size-32), make([]byte, 32)
			b.SetBytes(int64(size))
			b.ReportAllocs()
			want.Store(int64(b.N))
			start := cpu()
			b.ResetTimer()
			for range b.N {
				for !a.t.Send(2, Append, head, frame) {
					time.Sleep(100 * time.Microsecond)
				}
			}
			<-done
			b.ReportMetric(float64((cpu()-start).Nanoseconds())/float64(b.N), "cpu-ns/op")
		})
	}
}

// BenchmarkRoundTrip bounces one small Control frame.
func BenchmarkRoundTrip(b *testing.B) {
	back := make(chan struct{}, 1)
	x, y := newHost(1), newHost(2)
	x.onFrame = func(PeerInfo, Class, []byte) { back <- struct{}{} }
	y.onFrame = func(_ PeerInfo, _ Class, f []byte) { y.t.Send(1, Control, f) }
	pairOf(b, x, y)
	f := make([]byte, 100)
	for b.Loop() {
		x.t.Send(2, Control, f)
		<-back
	}
}

// answering returns a handler of calls that answers with as many bytes as the request names.
func answering() func(context.Context, PeerInfo, string, []byte) ([]byte, error) {
	long := make([]byte, MaxFrame)
	return func(_ context.Context, _ PeerInfo, _ string, req []byte) ([]byte, error) {
		return long[:binary.BigEndian.Uint32(req)], nil
	}
}

// askFor asks node 2 for n bytes.
func askFor(a *host, n int, buf []byte) error {
	answer, err := a.t.CallInto(context.Background(), 2, "m", binary.BigEndian.AppendUint32(nil, uint32(n)), buf)
	if err == nil && len(answer) != n {
		return fmt.Errorf("%d bytes, want %d", len(answer), n)
	}
	return err
}

// BenchmarkCall asks short questions, alone and beside four askers of long answers.
func BenchmarkCall(b *testing.B) {
	for _, askers := range []int{0, 4} {
		b.Run(fmt.Sprintf("long=%d", askers), func(b *testing.B) {
			y := newHost(2)
			y.onCall = answering()
			a, _ := pairOf(b, newHost(1), y)
			var others sync.WaitGroup
			defer others.Wait()
			var done atomic.Bool
			defer done.Store(true)
			for range askers {
				others.Go(func() {
					for buf := make([]byte, 4<<20+1); !done.Load(); {
						_ = askFor(a, 4<<20, buf)
					}
				})
			}
			for b.Loop() {
				if err := askFor(a, 10, nil); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkLongCalls fetches answers of 4 MiB, four at a time.
func BenchmarkLongCalls(b *testing.B) {
	y := newHost(2)
	y.onCall = answering()
	a, _ := pairOf(b, newHost(1), y)
	b.SetBytes(4 << 20)
	b.ReportAllocs()
	start := cpu()
	b.SetParallelism(max(1, 4/runtime.GOMAXPROCS(0)))
	b.RunParallel(func(pb *testing.PB) {
		for buf := make([]byte, 4<<20+1); pb.Next(); {
			if err := askFor(a, 4<<20, buf); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.ReportMetric(float64((cpu()-start).Nanoseconds())/float64(b.N), "cpu-ns/op")
}
