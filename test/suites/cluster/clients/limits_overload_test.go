//go:build long && linux

package clients

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	loadedPartitions = 6
	crowd            = 200 // number of connections that overload the cluster
	times            = 10  // multiple of the sustained rate
	recovery         = 5 * time.Second

	// maxMemory limits each node under any load. In use are at most 256 MiB of
	// requests, those being processed a second time as entries, the raftlog's cache of
	// 64 MiB, and the messages to followers. There is as much garbage again.
	maxMemory = 1536 << 20

	// A standstill of a processor of half an election timeout explains an election.
	standstill = 500 * time.Millisecond
	attempts   = 3
)

// TestFull_Overload sends ten times the sustained rate, from 200 connections
// that do not wait for answers. Memory stays below its limit, no leadership moves,
// and latency is normal again within five seconds after the end.
func TestFull_Overload(t *testing.T) {
	if !whole() {
		testkit.Full(t)
	}
	lasts := 10 * time.Second
	if whole() {
		lasts = time.Minute
	}
	machine := watchCPUs(t)
	c := harness.Start(t, harness.Options{Set: []string{"log.level=debug"}}) // elections are logged at this level
	c.CreateTopic(topic, loadedPartitions, "retention.bytes=268435456", "segment.bytes=67108864")
	addrs := leaders(c, topic)
	b := batch(t, 16, 1024)

	calm := newProbe(t, c)
	calmed := time.Now()
	<-time.After(3 * time.Second)
	base, n := calm.between(calmed, time.Now(), 0.99)
	t.Logf("latency of a single record, nothing else going on: p99 %v of %d", base, n)

	began := time.Now()
	l := startLoaders(t, addrs, b, 12, 16, 0)
	<-time.After(3 * time.Second)
	l.stop()
	rate := float64(l.acked.Load()*int64(len(b))) / time.Since(began).Seconds()
	t.Logf("sustained: %.1f MB/s, %d requests, %d refused", rate/1e6, l.acked.Load(), l.refused.Load())
	if l.acked.Load() == 0 {
		t.Fatal("nothing was acknowledged")
	}
	bound := max(5*base, 100*time.Millisecond)
	for i := 1; ; i++ {
		before := terms(c)
		machine.stood()
		recovered := overload(t, calm, func() *loaders { return startLoaders(t, addrs, b, crowd, 0, times*rate) },
			lasts, bound)
		stood, elected := machine.stood(), elections(c, before)
		t.Logf("longest standstill of a processor: %v", stood)
		if len(elected) > 0 && stood >= standstill {
			// The cluster alone cannot explain a standstill. Only a benchmark needs an idle machine.
			if !testkit.JudgesTimes {
				t.Logf("a processor stood still, which explains these elections: %q", elected)
				break
			}
			if i == attempts {
				t.Fatalf("%d times a processor of this machine stood still: this says nothing", i)
			}
			t.Logf("once more, for a processor stood still: %q", elected)
			addrs = leaders(c, topic)
			continue
		}
		for _, where := range elected {
			t.Errorf("an election: %s", where)
		}
		if testkit.JudgesTimes && (recovered < 0 || recovered > recovery) {
			t.Errorf("latency came back after %v (-1: not at all), want %v", recovered, recovery)
		}
		break
	}
	calm.stop()
	for _, n := range c.Nodes() {
		p := peak(t, n)
		t.Logf("node %d had at most %d MB", n.ID, p/1e6)
		if p > maxMemory {
			t.Errorf("node %d had %d MB, the bound is %d", n.ID, p/1e6, maxMemory/1_000_000)
		}
	}
}

// overload runs a load for a while. It returns after which time latency was normal again,
// -1 if it was not.
func overload(t *testing.T, calm *probe, start func() *loaders, lasts, bound time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	l := start()
	<-time.After(lasts)
	worst, _ := calm.between(began, time.Now(), 0.99)
	l.stop() // including the requests that still wait in their sockets
	ended := time.Now()
	perSecond := func(n int64) float64 { return float64(n*int64(l.size)) / ended.Sub(began).Seconds() / 1e6 }
	t.Logf("offered for %v: %.1f MB/s asked for, %.1f MB/s taken by sockets, %.1f MB/s acknowledged, %d requests "+
		"refused; a record meanwhile: p99 %v",
		lasts, l.rate/1e6, perSecond(l.sent.Load()), perSecond(l.acked.Load()), l.refused.Load(), worst)
	for i := range 2 * int(recovery/time.Second) {
		from := ended.Add(time.Duration(i) * time.Second)
		<-time.After(time.Until(from.Add(time.Second)))
		calm.settle(from.Add(time.Second), ended.Add(2*recovery))
		p90, n := calm.between(from, from.Add(time.Second), 0.90)
		t.Logf("second %d after the end: p90 %v of %d", i+1, p90, n)
		if n > 0 && p90 <= bound {
			return time.Duration(i+1) * time.Second // latency was normal in the last second
		}
	}
	return -1
}

// probe produces single records at fixed times, as an ordinary client does, whether or not
// earlier ones were acknowledged.
type probe struct {
	samples
	cl      *kgo.Client
	pending sync.Map // times (time.Time) of the records without an answer
	cancel  context.CancelFunc
	wg      sync.WaitGroup
}

func newProbe(t *testing.T, c *harness.Cluster) *probe {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	cl := c.Client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0))
	p := &probe{cl: cl, cancel: cancel}
	for i := range int32(loadedPartitions) {
		if err := cl.ProduceSync(ctx, &kgo.Record{Partition: i, Value: []byte("first")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	p.wg.Go(func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for i := int32(0); ; i = (i + 1) % loadedPartitions {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			began := time.Now()
			p.pending.Store(began, true)
			cl.TryProduce(context.Background(), &kgo.Record{Partition: i, Value: []byte("probe")},
				func(_ *kgo.Record, err error) {
					p.pending.Delete(began)
					p.add(began)
					if err != nil {
						t.Errorf("an ordinary record was refused: %v", err)
					}
				})
		}
	})
	t.Cleanup(p.stop)
	return p
}

// stop returns when every started record was answered: if the client closed earlier, it would report them as failed.
func (p *probe) stop() {
	p.cancel()
	p.wg.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), harness.Deadline(recovery))
	defer cancel()
	_ = p.cl.Flush(ctx) // a later record fails the test
}

// settle waits until every record that started before limit is answered, but not beyond end.
func (p *probe) settle(limit, end time.Time) {
	for ; time.Now().Before(end); <-time.After(10 * time.Millisecond) {
		open := false
		p.pending.Range(func(k, _ any) bool {
			open = k.(time.Time).Before(limit)
			return !open
		})
		if !open {
			return
		}
	}
}

// loaders send one batch repeatedly.
type loaders struct {
	t                    *testing.T
	conns                []*rawConn
	quit                 chan struct{}
	over                 sync.Once
	wg                   sync.WaitGroup
	sent, acked, refused atomic.Int64
	size                 int     // size of a batch in bytes
	rate                 float64 // bytes per second; 0: as fast as the answers arrive
}

// startLoaders opens n connections. With a window each waits for answers when that
// many requests are outstanding. Without one, all of them together send rate bytes per second as
// long as the kernel accepts them.
func startLoaders(t *testing.T, addrs []string, b []byte, n, window int, rate float64) *loaders {
	t.Helper()
	l := &loaders{t: t, quit: make(chan struct{}), size: len(b), rate: rate}
	for i := range n {
		c, err := dial(addrs[i%len(addrs)], 0)
		if err != nil {
			t.Fatal(err)
		}
		l.conns = append(l.conns, c)
		frame := formatter.AppendRequest(nil, produceRequest(topic, int32(i%len(addrs)), b), 1)
		var slots chan struct{}
		if window > 0 {
			slots = make(chan struct{}, window)
		}
		var pause time.Duration
		if rate > 0 {
			pause = time.Duration(float64(len(frame)) * float64(n) / rate * float64(time.Second))
		}
		l.wg.Go(func() { l.write(c, frame, slots, pause) })
		l.wg.Go(func() { l.read(c, slots) })
	}
	t.Cleanup(l.stop)
	return l
}

func (l *loaders) write(c *rawConn, frame []byte, slots chan struct{}, pause time.Duration) {
	for due := time.Now(); ; due = due.Add(pause) {
		if slots != nil {
			select {
			case slots <- struct{}{}:
			case <-l.quit:
				return
			}
		}
		if wait := time.Until(due); wait > 0 {
			select {
			case <-time.After(wait):
			case <-l.quit:
				return
			}
		} else if wait < -time.Second {
			due = time.Now() // batches that were delayed are not sent later
		}
		select {
		case <-l.quit:
			return
		default:
		}
		if _, err := c.Write(frame); err != nil {
			return
		}
		l.sent.Add(1)
	}
}

func (l *loaders) read(c *rawConn, slots chan struct{}) {
	for {
		b, err := c.frame()
		if err != nil {
			return
		}
		resp := kmsg.NewPtrProduceResponse()
		resp.Version = 9
		if err := resp.ReadFrom(b[1:]); err != nil {
			l.t.Errorf("a response that cannot be read: %v", err)
			return
		}
		if code := produceError(resp); code != 0 {
			l.refused.Add(1)
		} else {
			l.acked.Add(1)
		}
		if slots != nil {
			<-slots
		}
	}
}

// stop ends the load and closes the connections.
func (l *loaders) stop() {
	l.over.Do(func() { close(l.quit) })
	for _, c := range l.conns {
		_ = c.Close()
	}
	l.wg.Wait()
}

// cpus watches whether the processors that this test may use run at all. A hypervisor can stop one for a
// second. Its threads stand still as long, and a group whose worker is
// one of them rightly holds an election.
type cpus struct {
	worst []atomic.Int64 // by processor: the longest delay, in ns, of a thread that wants to run every 5 ms
	quit  atomic.Bool
	wg    sync.WaitGroup
}

func watchCPUs(tb testing.TB) *cpus {
	tb.Helper()
	var all unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		tb.Fatal(err)
	}
	w := &cpus{}
	for cpu := range len(all) * 64 {
		if all.IsSet(cpu) {
			w.worst = append(w.worst, atomic.Int64{})
		}
	}
	i := 0
	for cpu := range len(all) * 64 {
		if all.IsSet(cpu) {
			worst := &w.worst[i]
			w.wg.Go(func() { w.watch(cpu, worst) })
			i++
		}
	}
	tb.Cleanup(func() {
		w.quit.Store(true)
		w.wg.Wait()
	})
	return w
}

func (w *cpus) watch(cpu int, worst *atomic.Int64) {
	runtime.LockOSThread() // no need to restore the affinity: the thread ends with this goroutine
	var one unix.CPUSet
	one.Set(cpu)
	if unix.SchedSetaffinity(0, &one) != nil {
		return // the machine lost this processor
	}
	// without this permission, the load itself delays the thread by tens of ms
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), -20)
	for last := time.Now(); !w.quit.Load(); {
		_ = unix.Nanosleep(&unix.Timespec{Nsec: 5e6}, nil)
		now := time.Now()
		worst.Store(max(worst.Load(), int64(now.Sub(last))))
		last = now
	}
}

// stood returns the longest standstill of a processor since its last call.
func (w *cpus) stood() time.Duration {
	var d int64
	for i := range w.worst {
		d = max(d, w.worst[i].Swap(0))
	}
	return time.Duration(d)
}
