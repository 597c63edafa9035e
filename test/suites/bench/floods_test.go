//go:build bench

package bench

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

var (
	floodNames  = flag.String("floods", "producers,groups,transactions,connections", "floods: which ones")
	floodMemory = flag.Int("flood-memory", 1024, "floods: node.memory in MiB")
	floodFor    = flag.Duration("flood-for", 35*time.Second,
		"floods: the duration of each; up to twice as long until health names the client")
	floodConns      = flag.Int("flood-connections", 8, "floods: the senders for each node")
	floodPartitions = flag.Int("flood-partitions", 60, "floods: the partitions of the flooded topic")
)

// TestFloods runs each flood on a new cluster.
func TestFloods(t *testing.T) {
	var rows []string
	for name := range strings.SplitSeq(*floodNames, ",") {
		kind, ok := floodKinds[name]
		if !ok {
			t.Fatalf("there is no flood %q; there are %s", name, flag.Lookup("floods").DefValue)
		}
		t.Run(name, func(t *testing.T) { rows = append(rows, measureFlood(t, kind)) })
	}
	fmt.Printf("| flood | seconds | attempted | accepted | peak RSS, of %d MiB | p99 with ÷ without, ms | "+
		"in the second half | named after |\n|---|---|---|---|---|---|---|---|\n%s\n",
		*floodMemory, strings.Join(rows, "\n"))
}

func measureFlood(t *testing.T, kind floodKind) (row string) {
	c := harness.Start(t, harness.Options{Exe: *exe, Set: []string{fmt.Sprintf("node.memory=%dMiB", *floodMemory)}})
	c.CreateTopic(floodTopic, *floodPartitions)
	quiet := c.Client(kgo.ClientID("quiet"), kgo.DefaultProduceTopic(floodTopic), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	f := newFlood(c, kind)
	calm := func(d time.Duration) float64 {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		var asking sync.WaitGroup
		defer asking.Wait()
		asking.Go(func() { awaitNamed(ctx, c) }) // as during the flood
		return p99(quietLatencies(ctx, t, quiet))
	}
	calm(time.Second)
	without := calm(20 * time.Second)

	began := time.Now()
	ctx, cancel := context.WithTimeout(t.Context(), 2**floodFor)
	var beside []time.Duration
	var running sync.WaitGroup
	running.Go(func() { f.run(ctx) })
	running.Go(func() { beside = quietLatencies(ctx, t, quiet) })
	named := "never"
	if awaitNamed(ctx, c) {
		named = fmt.Sprintf("%.0f s", time.Since(began).Seconds())
	}
	task.Sleep(ctx, *floodFor-time.Since(began))
	cancel()
	running.Wait()

	late := p99(beside[len(beside)/2:]) // first, because p99 sorts
	with := p99(beside)
	peak := peakMiB(c)
	if peak > *floodMemory || f.accepted.Load() == 0 {
		t.Errorf("a node has used %d MiB, and %d were accepted", peak, f.accepted.Load())
	}
	return fmt.Sprintf("| %s | %.0f | %d | %d | %d MiB | %.1f ÷ %.1f = %.2f | %.2f | %s |", kind.noun,
		time.Since(began).Seconds(), f.attempted.Load(), f.accepted.Load(), peak, with, without, with/without,
		late/without, named)
}

// quietLatencies writes 200 records a second to six partitions until ctx ends. It does not wait for the answers, so a
// stall counts for each record that it delays.
func quietLatencies(ctx context.Context, t *testing.T, cl *kgo.Client) []time.Duration {
	var mu sync.Mutex
	var all []time.Duration
	var waiting sync.WaitGroup
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for i := 0; i == 0 || ctx.Err() == nil; i++ {
		due := <-tick.C
		r := &kgo.Record{Partition: int32(i % min(6, *floodPartitions)), Value: make([]byte, 100)}
		waiting.Add(1)
		cl.Produce(t.Context(), r, func(_ *kgo.Record, err error) {
			defer waiting.Done()
			mu.Lock()
			defer mu.Unlock()
			all = append(all, time.Since(due))
			if err != nil {
				t.Errorf("the quiet client: %v", err)
			}
		})
	}
	giveUp := time.AfterFunc(30*time.Second, cl.Close)
	defer giveUp.Stop()
	waiting.Wait()
	return all
}

// awaitNamed reports whether health names the flood's client id before ctx ends.
func awaitNamed(ctx context.Context, c *harness.Cluster) bool {
	for task.Sleep(ctx, 2*time.Second) {
		var h api.Health
		if err := c.Get(1, "/v1/health", &h); err != nil {
			c.TB.Errorf("health: %v", err)
		}
		i := slices.IndexFunc(h.Problems, func(p api.Problem) bool {
			return strings.Contains(p.Text, floodClient)
		})
		if i >= 0 {
			c.TB.Log(h.Problems[i].Text)
			return true
		}
	}
	return false
}

// peakMiB returns the highest RSS that a node has had.
func peakMiB(c *harness.Cluster) (peak int) {
	for _, n := range c.Nodes() {
		_, rest, _ := strings.Cut(procFile(n, "status"), "VmHWM:")
		var kib int
		testkit.Must(fmt.Sscan(rest, &kib))
		peak = max(peak, kib>>10)
	}
	return peak
}
