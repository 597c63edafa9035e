//go:build long

package nodes

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/test/lib/check"
	"chronik/test/lib/harness"
)

const topic = "orders"

// load writes to all partitions of the topic until it is finished.
type load struct {
	t      *testing.T
	c      *harness.Cluster
	cl     *kgo.Client
	cancel context.CancelFunc
	done   chan struct{}
	to     []int // the partitions that get records

	mu          sync.Mutex
	sent, acked []int   // records of each partition
	longest     []pause // of each partition, since the last call of look
	times       latencies
}

// pause is the time until a record was acknowledged.
type pause struct {
	partition int
	began     time.Time
	took      time.Duration
}

// mostWaiting bounds the records that wait for their acknowledgement. They take about half a gigabyte. A cluster that
// is slower than the load gets less of it.
const mostWaiting = 1_000_000

// startLoad creates the topic and sends perSecond records, spread over its partitions.
func startLoad(t *testing.T, c *harness.Cluster, partitions, perSecond int) *load {
	t.Helper()
	c.CreateTopic(topic, partitions)
	to := make([]int, partitions)
	for p := range to {
		to[p] = p
	}
	return loadTopic(t, c, partitions, perSecond, to)
}

// loadTopic sends perSecond records, spread over some partitions of a topic that exists and is empty.
func loadTopic(t *testing.T, c *harness.Cluster, partitions, perSecond int, to []int) *load {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{t: t, c: c, cancel: cancel, done: make(chan struct{}), to: to}
	l.sent, l.acked, l.longest = make([]int, partitions), make([]int, partitions), make([]pause, partitions)
	l.cl = c.Client(kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MaxBufferedRecords(math.MaxInt32))
	go func() {
		defer close(l.done)
		l.produce(ctx, perSecond)
	}()
	t.Cleanup(func() { cancel(); <-l.done }) // a failed test does not finish it
	return l
}

func (l *load) produce(ctx context.Context, perSecond int) {
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	began, n := time.Now(), 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		due := int(time.Since(began).Seconds() * float64(perSecond))
		for due = min(due, n+mostWaiting-int(l.cl.BufferedProduceRecords())); n < due; n++ {
			l.send(l.to[n%len(l.to)])
		}
	}
}

// value returns record n of partition p.
func value(p, n int) string {
	return fmt.Sprintf("record %d of partition %d, with some bytes that nobody reads", n, p)
}

func (l *load) send(p int) {
	l.mu.Lock()
	n, began := l.sent[p], time.Now()
	l.sent[p]++
	l.mu.Unlock()
	l.cl.Produce(context.Background(), &kgo.Record{Partition: int32(p), Value: []byte(value(p, n))},
		func(r *kgo.Record, err error) {
			switch {
			case l.t.Failed(): // the client ends before the load
			case err != nil:
				l.t.Errorf("record %d of partition %d: %v", n, p, err)
			case r.Offset != int64(n):
				l.t.Errorf("record %d of partition %d was acknowledged at offset %d", n, p, r.Offset)
			}
			took := time.Since(began)
			l.mu.Lock()
			defer l.mu.Unlock()
			l.acked[p]++
			l.times.add(took)
			if took > l.longest[p].took {
				l.longest[p] = pause{p, began, took}
			}
		})
}

// figures are the times until records were acknowledged.
type figures struct {
	p99     time.Duration
	longest []pause // of each partition, the shortest first
}

func (f figures) max() time.Duration { return f.longest[len(f.longest)-1].took }

// p95 returns the time that 95 % of the partitions did not exceed.
func (f figures) p95() time.Duration { return f.longest[len(f.longest)*95/100].took }

func (f figures) String() string {
	return fmt.Sprintf("p99 %v; longest time until a record was acknowledged: %v, %v for 95 %% of the partitions",
		f.p99.Round(time.Millisecond), f.max().Round(time.Millisecond), f.p95().Round(time.Millisecond))
}

// look returns the figures since its last call, after all records that were sent before are acknowledged.
func (l *load) look() figures {
	l.t.Helper()
	l.mu.Lock()
	sent := slices.Clone(l.sent)
	l.mu.Unlock()
	l.c.Eventually(time.Minute, "every partition accepts records", func() error {
		l.mu.Lock()
		defer l.mu.Unlock()
		for p, n := range sent {
			if l.acked[p] < n {
				return fmt.Errorf("partition %d: %d of %d are acknowledged", p, l.acked[p], n)
			}
		}
		return nil
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	f := figures{p99: l.times.percentile(99)}
	for _, p := range l.to {
		f.longest = append(f.longest, l.longest[p])
	}
	slices.SortFunc(f.longest, func(a, b pause) int { return cmp.Compare(a.took, b.took) })
	l.times = latencies{}
	clear(l.longest)
	return f
}

// rest returns the figures of a time in which nothing else happens.
func (l *load) rest() figures {
	l.look()
	<-time.After(time.Duration(size(60, 2)) * time.Second)
	return l.look()
}

// finish ends the load, reads everything, and compares the replicas.
func (l *load) finish() {
	l.t.Helper()
	l.cancel()
	<-l.done
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := l.cl.Flush(ctx); err != nil {
		l.t.Fatalf("records remain unacknowledged: %v", err)
	}
	l.read()
	l.compare()
}

// read fails the test unless record n of each partition is at offset n.
func (l *load) read() {
	l.t.Helper()
	cl := l.c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	next, left := make([]int, len(l.sent)), 0
	for _, n := range l.sent {
		left += n
	}
	total := left
	for left > 0 && !l.t.Failed() {
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			l.t.Fatalf("%d of %d records are missing: %v", left, total, fs.Errors())
		}
		fs.EachRecord(func(r *kgo.Record) {
			p := int(r.Partition)
			if r.Offset != int64(next[p]) || string(r.Value) != value(p, next[p]) {
				l.t.Errorf("partition %d: %q is at offset %d, where record %d belongs", p, r.Value, r.Offset, next[p])
			}
			next[p]++
			left--
		})
	}
	l.t.Logf("%d records are in their places", total)
}

// compare fails the test unless the replicas of each partition are equal.
func (l *load) compare() {
	l.t.Helper()
	for _, p := range view(l.t, l.c).Topic(topic).Partitions {
		l.c.Eventually(20*time.Second, "equal replicas of "+p.RaftGroup, func() error {
			var all []check.Digest
			for _, r := range p.Replicas {
				var d api.Digest
				if err := l.c.Get(int(r.Node), fmt.Sprintf("/v1/digest?topic=%s&partition=%d", topic, p.Partition),
					&d); err != nil {
					return err
				}
				all = append(all, check.Digest{Node: int(r.Node), End: d.To, Sum: d.SHA256})
			}
			if bad := check.Replicas(p.RaftGroup, all); len(bad) > 0 || all[0].End != int64(l.sent[p.Partition]) {
				return fmt.Errorf("%v: %v, want %d records", bad, all, l.sent[p.Partition])
			}
			return nil
		})
	}
}

// latencies counts times in classes, each 5 % longer than the one before.
type latencies struct {
	classes [512]int
	n       int
}

func (l *latencies) add(d time.Duration) {
	l.classes[min(len(l.classes)-1, int(math.Log(float64(max(d.Microseconds(), 1)))/math.Log(1.05)))]++
	l.n++
}

func (l *latencies) percentile(percent int) time.Duration {
	seen := 0
	for class, n := range l.classes {
		seen += n
		if n > 0 && seen*100 >= l.n*percent {
			return time.Duration(math.Pow(1.05, float64(class+1)) * float64(time.Microsecond))
		}
	}
	return 0
}

// half returns half of the records that the cluster accepts in a second, or CHRONIK_TEST_RATE.
func half(t *testing.T, c *harness.Cluster, partitions int) int {
	t.Helper()
	if s := os.Getenv("CHRONIK_TEST_RATE"); s != "" {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 {
			t.Fatalf("CHRONIK_TEST_RATE=%q", s)
		}
		return n
	}
	const name, seconds = "maximum", 10
	c.CreateTopic(name, partitions)
	cl := c.Client(kgo.DefaultProduceTopic(name), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
	defer cancel()
	n := 0
	for ; ctx.Err() == nil; n++ {
		cl.Produce(ctx, &kgo.Record{Partition: int32(n % partitions), Value: []byte(value(n%partitions, n))}, nil)
	}
	acked := n - int(cl.BufferedProduceRecords())
	if _, err := kadm.NewClient(cl).DeleteTopic(t.Context(), name); err != nil {
		t.Fatal(err)
	}
	t.Logf("the maximum is %d records a second", acked/seconds)
	return acked / seconds / 2
}

// explain prints the times of the longest pauses, and the nodes' log about the partition with the longest one. It needs
// the log level debug, which has each change of a leader.
func explain(t *testing.T, c *harness.Cluster, f figures) {
	t.Helper()
	var sb strings.Builder
	for _, p := range f.longest[max(0, len(f.longest)-10):] {
		fmt.Fprintf(&sb, "\n%s-%d: %s, %v", topic, p.partition, clock(p.began), p.took.Round(time.Millisecond))
	}
	t.Logf("the longest pauses:%s", sb.String())

	longest := f.longest[len(f.longest)-1]
	const around = 200 * time.Millisecond
	lines := loggedMoves(c, longest.partition, longest.began.Add(-around), longest.began.Add(longest.took+around))
	t.Logf("the nodes about %s-%d at that time:\n%s", topic, longest.partition, strings.Join(lines, "\n"))
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05.000") }

// loggedMoves returns the lines of all nodes about a partition between two times, in their order.
func loggedMoves(c *harness.Cluster, partition int, from, to time.Time) []string {
	group := fmt.Sprintf(" group=%s-%d ", topic, partition)
	var out []string
	for line := range strings.Lines(c.Logs()) {
		if !strings.Contains(line, group) || strings.Contains(line, "missing from unstable log") { // which is no news
			continue
		}
		stamp, _, _ := strings.Cut(strings.TrimPrefix(line, "time="), " ")
		if at, err := time.Parse(time.RFC3339, stamp); err == nil && !at.Before(from) && !at.After(to) {
			out = append(out, strings.TrimSpace(line))
		}
	}
	slices.Sort(out)
	return out
}
