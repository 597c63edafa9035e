//go:build bench

package bench

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness"
)

var (
	jobCount      = flag.Int("jobs", 1_000_000, "jobs: the delayed jobs, and the jobs of each round with order")
	jobBatchBytes = flag.Int("job-batch", 16<<10, "jobs: the producer's limit of a batch in bytes")
)

const (
	jobWorkers, jobKeys = 4, 10_000
	// largestPoll is the default limit of the clients for Java and Go.
	largestPoll = 500
	// dueEach is the time from one due job to the next, and sendEach is ample time to send one.
	dueEach, sendEach = 100 * time.Microsecond, 25 * time.Microsecond
)

// TestJobsWithDelay measures the memory and the lateness of delayed jobs. Their times are in random order, and a job
// without a delay follows each. That gives the coordinator the most runs, and each job needs a read of its own.
func TestJobsWithDelay(t *testing.T) {
	c, n := harness.Start(t, harness.Options{}), *jobCount
	c.Must("topic", "create", "jobs", "--partitions", "1", "--config", "share.deliver.at.enable=true")
	var mu sync.Mutex
	var late []time.Duration
	setup := jobSetup{group: "delayed", topic: "jobs", order: "none", workers: jobWorkers, poll: largestPoll}
	setup.work = func(r *kgo.Record) {
		if len(r.Headers) > 0 {
			since := time.Since(time.UnixMilli(testkit.Must(record.ParseDeliverAt(r.Headers[0].Value))))
			mu.Lock()
			defer mu.Unlock()
			late = append(late, since)
		}
	}
	w := startJobWorkers(c, setup)
	defer w.stop()
	random := rand.NewChaCha8([32]byte{})
	sendJobs(c, n, func(_ int, r *kgo.Record) { // this fills the cache of the raftlog, as any load does
		r.Value = make([]byte, 300)
		testkit.Must(random.Read(r.Value))
	})
	w.await(n)
	heap, resident := memoryOfNodes(c)
	var moreHeap, moreResident float64
	measure := func() {
		heapNow, residentNow := memoryOfNodes(c)
		for i := range heap {
			moreHeap, moreResident = max(moreHeap, heapNow[i]-heap[i]), max(moreResident, residentNow[i]-resident[i])
		}
	}
	first := time.Now().Add(5*time.Second + time.Duration(n)*sendEach)
	sendJobs(c, 2*n, func(i int, r *kgo.Record) {
		if i%2 == 0 {
			due := first.Add(rand.N(time.Duration(n) * dueEach))
			r.Headers = []kgo.RecordHeader{{Key: record.DeliverAtHeader, Value: fmt.Append(nil, due.UnixMilli())}}
		}
	})
	w.await(2 * n)
	measure()
	if time.Now().After(first) {
		t.Error("the first jobs were due before the memory was measured")
	}
	w.await(2*n + n/2)
	measure()
	w.await(3 * n)
	w.stop()
	lateP99 := p99(late) // it sorts them
	if late[0] < 0 {
		t.Errorf("a job came %v early", -late[0])
	}
	fmt.Println("| delayed jobs | more live heap | more resident memory | lateness p50 | p99 | most |")
	fmt.Println("|---:|---:|---:|---:|---:|---:|")
	fmt.Printf("| %d | %.0f MiB | %.0f MiB | %d ms | %.0f ms | %d ms |\n", n, moreHeap, moreResident,
		late[len(late)/2].Milliseconds(), lateP99, late[len(late)-1].Milliseconds())
}

// memoryOfNodes returns the memory of each node in MiB, after two garbage collections, which also empty the pools.
func memoryOfNodes(c *harness.Cluster) (heap, resident [3]float64) {
	for i := range heap {
		for range 2 {
			testkit.Must(c.GetText(i+1, "/debug/pprof/heap?gc=1"))
		}
		m := metricsOf(c, i+1)
		heap[i], resident[i] = m["go_memstats_heap_alloc_bytes"]/(1<<20), m["process_resident_memory_bytes"]/(1<<20)
		if heap[i] == 0 || resident[i] == 0 {
			c.TB.Fatal("the node has no metrics of its memory")
		}
	}
	return heap, resident
}

// TestJobsInOrder lets groups with and without order work off the same jobs in turns.
func TestJobsInOrder(t *testing.T) {
	c, n := harness.Start(t, harness.Options{}), *jobCount
	c.Must("topic", "create", "jobs", "--partitions", "1")
	sendJobs(c, n, func(int, *kgo.Record) {})
	fmt.Println("| jobs of a poll | jobs a second without order | with order | ratio |\n|---:|---:|---:|---:|")
	for _, poll := range []int{10, 100, largestPoll} {
		jobs, rates := n*poll/largestPoll, map[string][]float64{}
		for round := range *rounds {
			for _, order := range []string{"none", "key"} {
				group := fmt.Sprint(order, round, "-", poll)
				setup := jobSetup{group: group, topic: "jobs", order: order, workers: jobWorkers, poll: poll}
				w := startJobWorkers(c, setup)
				w.await(jobs)
				rates[order] = append(rates[order], float64(jobs)/time.Since(*w.began.Load()).Seconds())
				w.stop()
			}
		}
		without, with := median(rates["none"]), median(rates["key"])
		fmt.Printf("| %d | %.0f | %.0f | %.2f |\n", poll, without, with, with/without)
	}
}

// TestJobsOfAHotKey compares the rate of one key in a queue with one partition, and in one with a leader on each node.
// The only worker has an exact limit, so it fetches from one leader at a time.
func TestJobsOfAHotKey(t *testing.T) {
	const length = 5 * time.Second
	c := harness.Start(t, harness.Options{Exe: *exe})
	fmt.Println("| partitions | jobs a second of one key |\n|---:|---:|")
	for _, partitions := range []string{"1", "3"} {
		topic := "hot-" + partitions
		c.Must("topic", "create", topic, "--partitions", partitions)
		sendJobs(c, 100_000, func(_ int, r *kgo.Record) { r.Topic, r.Key = topic, []byte("hot") })

		w := startJobWorkers(c, jobSetup{group: topic, topic: topic, order: "key", workers: 1, poll: 1})
		w.await(1)
		var rates []float64
		for range *rounds {
			before := w.done.Load()
			time.Sleep(length)
			rates = append(rates, float64(w.done.Load()-before)/length.Seconds())
		}
		w.stop()
		fmt.Printf("| %s | %.0f |\n", partitions, median(rates))
	}
}

// sendJobs sends jobs of 100 bytes with random keys, compressed with Snappy.
func sendJobs(c *harness.Cluster, n int, change func(int, *kgo.Record)) {
	cl := c.Client(kgo.DefaultProduceTopic("jobs"), kgo.ProducerBatchMaxBytes(int32(*jobBatchBytes)),
		kgo.ProducerBatchCompression(kgo.SnappyCompression()))
	for i := range n {
		r := &kgo.Record{Key: fmt.Append(nil, rand.N(jobKeys)), Value: fmt.Appendf(nil, "%100d", rand.Int64())}
		change(i, r)
		cl.Produce(c.TB.Context(), r, func(_ *kgo.Record, err error) {
			if err != nil {
				c.TB.Error(err)
			}
		})
	}
	testkit.NoErr(c.TB, cl.Flush(c.TB.Context()))
}

// jobGroup is the workers of a share group. They accept each job at once.
type jobGroup struct {
	c     *harness.Cluster
	done  atomic.Int64
	began atomic.Pointer[time.Time]
	stop  func()
}

type jobSetup struct {
	group, topic, order string
	workers, poll       int
	work                func(*kgo.Record) // may be nil
}

func startJobWorkers(c *harness.Cluster, s jobSetup) *jobGroup {
	c.Must("group", "alter", s.group, "--config", "share.auto.offset.reset=earliest",
		"--config", "share.delivery.order="+s.order, "--config", "share.assignment.interval.ms=0")
	ctx, cancel := context.WithCancel(c.TB.Context())
	var all sync.WaitGroup
	w := &jobGroup{c: c, stop: func() {
		cancel()
		all.Wait()
	}}
	for range s.workers {
		cl := c.Client(kgo.ShareGroup(s.group), kgo.ConsumeTopics(s.topic), kgo.FetchMaxWait(500*time.Millisecond),
			kgo.ShareMaxRecords(int32(s.poll)), kgo.ShareMaxRecordsStrict())
		all.Go(func() {
			defer cl.Close()
			for ctx.Err() == nil {
				jobs := cl.PollFetches(ctx).Records()
				w.began.CompareAndSwap(nil, new(time.Now()))
				for _, r := range jobs {
					if s.work != nil {
						s.work(r)
					}
				}
				cl.MarkAcks(kgo.AckAccept, jobs...)
				if err := cl.FlushAcks(ctx); err != nil && ctx.Err() == nil {
					c.TB.Error(err)
				}
				w.done.Add(int64(len(jobs)))
			}
		})
	}
	return w
}

func (w *jobGroup) await(jobs int) {
	for began := time.Now(); w.done.Load() < int64(jobs); time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > time.Minute+time.Duration(jobs)*dueEach {
			w.c.TB.Fatalf("%d of %d jobs are done", w.done.Load(), jobs)
		}
	}
}
