//go:build bench

package bench

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// point has the figures for one number of partitions. Figures of a node are the median of three.
type point struct {
	Partitions int `json:"partitions"`
	// CreateSeconds is from the request until every partition has a leader that serves.
	CreateSeconds float64 `json:"create_s"`
	CPUPercent    float64 `json:"cpu_percent"` // of a core, a node
	RSS           float64 `json:"rss_bytes"`
	SentBytes     float64 `json:"sent_bytes_per_s"` // frames to both peers
	SentMessages  float64 `json:"sent_messages_per_s"`
	Resting       int     `json:"resting_replicas"`
	// MetadataBytes is the answer to a client that asks for the topic; MetaState the metadata group's checkpoint.
	MetadataBytes float64 `json:"metadata_response_bytes"`
	MetaState     float64 `json:"metadata_checkpoint_bytes"`
	LogBytes      float64 `json:"raftlog_live_bytes"`
	// FailoverSeconds is from kill -9 of a node until every partition is led by another; RejoinSeconds from its
	// start until each of its replicas knows a leader.
	FailoverSeconds float64 `json:"failover_s"`
	RejoinSeconds   float64 `json:"rejoin_s"`
	// SparseCPU is of a core, a node, and SparseP99 in seconds, while sparseRate records a second go to all partitions
	// in turn.
	SparseCPU float64 `json:"sparse_cpu_percent"`
	SparseP99 float64 `json:"sparse_p99_s"`
	// Load is the machine's load average at the end. High load makes the timings useless.
	Load float64 `json:"load"`
}

var (
	counts     = flag.String("partitions", "10,100,300,1000,3000", "scale: numbers of partitions")
	pointsFile = flag.String("points", "", "scale: write the figures as JSON to this absolute path")
	quiesce    = flag.Bool("quiesce", true, "scale: raft.quiesce of the nodes")
)

const (
	idleTopic = "idle"
	victim    = 3 // the node that is killed
	// sparseRate is the number of records a second of the whole topic, for any number of partitions.
	sparseRate = 300
)

// TestScale measures the costs of partitions in a cluster of three nodes, without load or with very little. Each number
// of partitions gets a fresh cluster.
func TestScale(t *testing.T) {
	var points []point
	for count := range strings.SplitSeq(*counts, ",") {
		n, err := strconv.Atoi(count)
		if err != nil || n < 1 {
			t.Fatalf("-partitions: %q is no number of partitions", count)
		}
		t.Run(count, func(t *testing.T) {
			points = append(points, measurePoint(t, n))
			t.Logf("%+v", points[len(points)-1])
		})
	}
	reportPoints(os.Stdout, points, *seconds)
	if *pointsFile != "" {
		testkit.NoErr(t, os.WriteFile(*pointsFile, testkit.Must(json.MarshalIndent(points, "", "  ")), 0o644))
	}
}

func measurePoint(t *testing.T, partitions int) point {
	c := harness.Start(t, harness.Options{Exe: *exe, Set: []string{fmt.Sprint("raft.quiesce=", *quiesce)}})
	p := point{Partitions: partitions}
	began := time.Now()
	c.Must("topic", "create", idleTopic, "--partitions", fmt.Sprint(partitions), "--replication-factor", "3")
	answer := awaitLeaders(c, partitions, 1, 2, 3)
	p.CreateSeconds, p.MetadataBytes = time.Since(began).Seconds(), float64(len(answer.AppendTo(nil)))
	p.measureIdle(c)
	began = time.Now()
	c.Kill(victim)
	awaitLeaders(c, partitions, 1, 2)
	p.FailoverSeconds = time.Since(began).Seconds()
	began = time.Now()
	c.Restart(victim)
	c.Eventually(5*time.Minute, "the node is ready", func() error { return c.Ready(victim) })
	p.RejoinSeconds = time.Since(began).Seconds()
	p.measureSparse(c)
	testkit.Must(fmt.Sscan(string(testkit.Must(os.ReadFile("/proc/loadavg"))), &p.Load))
	c.Stop(1) // a node that stops takes its last checkpoints
	for _, file := range testkit.Must(filepath.Glob(filepath.Join(c.Node(1).Dir, "replicas", "meta.*", "*", "*"))) {
		p.MetaState += float64(testkit.Must(os.Stat(file)).Size())
	}
	return p
}

// awaitLeaders waits until these nodes together lead all partitions, and returns node 1's answer that says so.
func awaitLeaders(c *harness.Cluster, partitions int, ids ...int32) (answer *kmsg.MetadataResponse) {
	cl := c.Client(kgo.SeedBrokers(c.Node(1).Kafka))
	defer cl.Close()
	c.Eventually(5*time.Minute, "every partition has a leader", func() (err error) {
		if answer, err = kmsg.NewPtrMetadataRequest().RequestWith(c.TB.Context(), cl.SeedBrokers()[0]); err != nil {
			return err
		}
		led := 0
		for _, topic := range answer.Topics {
			for _, p := range topic.Partitions {
				if slices.Contains(ids, p.Leader) {
					led++
				}
			}
		}
		if led < partitions {
			return fmt.Errorf("%d have one", led)
		}
		return nil
	})
	return answer
}

// measureIdle waits until all Raft groups rest, and watches.
func (p *point) measureIdle(c *harness.Cluster) {
	const resting = "chronik_raftgroup_resting_replicas"
	c.Eventually(5*time.Minute, "every Raft group rests", func() error {
		for _, n := range c.Nodes() {
			if *quiesce && int(metricsOf(c, n.ID)[resting]) < p.Partitions {
				return fmt.Errorf("not those of node %d", n.ID)
			}
		}
		return nil
	})
	time.Sleep(5 * time.Second)
	var before []map[string]float64
	for _, n := range c.Nodes() {
		before = append(before, metricsOf(c, n.ID))
	}
	p.CPUPercent = cpuDuring(c, func() { time.Sleep(time.Duration(*seconds) * time.Second) })
	var rss, sent, messages []float64
	for i, n := range c.Nodes() {
		after := metricsOf(c, n.ID)
		perSecond := func(name string) float64 { return (after[name] - before[i][name]) / float64(*seconds) }
		rss = append(rss, after["process_resident_memory_bytes"])
		sent = append(sent, perSecond("chronik_transport_sent_bytes_total"))
		messages = append(messages, perSecond("chronik_transport_sent_messages_total"))
		if i == 0 {
			p.LogBytes, p.Resting = after["chronik_raftlog_live_bytes"], int(after[resting])
		}
	}
	p.RSS, p.SentBytes, p.SentMessages = median(rss), median(sent), median(messages)
}

// measureSparse sends records to all partitions in turn, each in a batch of its own. Their cost should not depend on
// the number of partitions.
func (p *point) measureSparse(c *harness.Cluster) {
	cl := c.Client(kgo.DefaultProduceTopic(idleTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
		kgo.ProducerLinger(0))
	defer cl.Close()
	ctx, value := c.TB.Context(), make([]byte, 100)
	first := make([]*kgo.Record, p.Partitions) // makes the partitions' files
	for i := range first {
		first[i] = &kgo.Record{Value: value}
	}
	testkit.NoErr(c.TB, cl.ProduceSync(ctx, first...).FirstErr())
	time.Sleep(5 * time.Second)
	took, errs := make([]time.Duration, *seconds*sparseRate), make([]error, *seconds*sparseRate)
	p.SparseCPU = cpuDuring(c, func() {
		began := time.Now()
		for n := range took {
			due := began.Add(time.Duration(n) * time.Second / sparseRate)
			time.Sleep(time.Until(due))
			cl.Produce(ctx, &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
				took[n], errs[n] = time.Since(due), err
			})
		}
	})
	testkit.NoErr(c.TB, cl.Flush(ctx))
	testkit.NoErr(c.TB, cmp.Or(errs...))
	p.SparseP99 = p99(took) / 1000
}

// cpuDuring returns the percent of a core that the median node uses while f runs. It reads /proc, because an answer
// with the metrics of thousands of partitions costs the node more than its idle work.
func cpuDuring(c *harness.Cluster, f func()) float64 { return median(cpuOfNodes(c, f)) }

// cpuOfNodes is cpuDuring for each node.
func cpuOfNodes(c *harness.Cluster, f func()) []float64 {
	ticks := func() (all []float64) { // a second has 100
		for _, n := range c.Nodes() {
			_, stat, _ := strings.Cut(procFile(n, "stat"), ") ")
			fields := strings.Fields(stat)
			all = append(all, float64(testkit.Must(strconv.Atoi(fields[11]))+testkit.Must(strconv.Atoi(fields[12]))))
		}
		return all
	}
	before, began := ticks(), time.Now()
	f()
	percents := ticks()
	for i := range percents {
		percents[i] = (percents[i] - before[i]) / time.Since(began).Seconds()
	}
	return percents
}

// reportPoints prints the table and, for figures that grow with the partitions, the straight line through the points.
func reportPoints(w io.Writer, ps []point, seconds int) {
	fmt.Fprintf(w, "Idle for %d s after everything rests; a node's figures are medians of three. %s.\n\n", seconds,
		time.Now().UTC().Format("2006-01-02"))
	fmt.Fprintf(w, "| partitions (RF 3) | create | CPU of a core, a node | RSS a node | frames sent, a node | "+
		"resting | metadata answer | metadata checkpoint | all led again after kill -9 | the node's return | CPU a "+
		"node and p99, %d records/s in turn | load |\n", sparseRate)
	fmt.Fprintln(w, "|---|---|---|---|---|---|---|---|---|---|---|---|")
	for _, p := range ps {
		fmt.Fprintf(w, "| %d | %.1f s | %.2f %% | %.1f MB | %.1f kB/s in %.0f messages/s | %d | %.1f kB | %s | %.2f "+
			"s | %.2f s | %.0f %%, %.0f ms | %.1f |\n",
			p.Partitions, p.CreateSeconds, p.CPUPercent, p.RSS/1e6, p.SentBytes/1e3, p.SentMessages, p.Resting,
			p.MetadataBytes/1e3, kilobytes(p.MetaState), p.FailoverSeconds, p.RejoinSeconds, p.SparseCPU,
			1e3*p.SparseP99,
			p.Load)
	}
	if len(ps) < 2 {
		return
	}
	fmt.Fprint(w, "\nStraight lines through the points (least squares; the residual is the worst point's, relative "+
		"to the largest):\n\n")
	fmt.Fprintln(w, "| what | at no partition | each partition | worst residual |\n|---|---|---|---|")
	for _, l := range []struct {
		name, unit string
		scale      float64
		of         func(point) float64
	}{
		{"CPU", "% of a core", 1, func(p point) float64 { return p.CPUPercent }},
		{"RSS", "kB", 1e3, func(p point) float64 { return p.RSS }},
		{"frames sent", "B/s", 1, func(p point) float64 { return p.SentBytes }},
		{"metadata answer", "B", 1, func(p point) float64 { return p.MetadataBytes }},
		{"metadata checkpoint", "B", 1, func(p point) float64 { return p.MetaState }},
		{"create", "s", 1, func(p point) float64 { return p.CreateSeconds }},
		{"failover", "s", 1, func(p point) float64 { return p.FailoverSeconds }},
		{"return", "s", 1, func(p point) float64 { return p.RejoinSeconds }},
	} {
		a, b, worst := fitLine(ps, l.of)
		fmt.Fprintf(w, "| %s | %.3g %s | %.3g %s | %.0f %% |\n", l.name, a/l.scale, l.unit, b/l.scale, l.unit,
			100*worst)
	}
}

// kilobytes is in kB; a checkpoint that a node did not write before it was ended is not there.
func kilobytes(bytes float64) string {
	if bytes == 0 {
		return "–"
	}
	return fmt.Sprintf("%.1f kB", bytes/1e3)
}

// fitLine fits of(p) = a + b * partitions.
func fitLine(all []point, of func(point) float64) (a, b, worst float64) {
	var n, sx, sy, sxx, sxy, most float64
	var ps []point // those measured
	for _, p := range all {
		if of(p) > 0 {
			ps = append(ps, p)
		}
	}
	for _, p := range ps {
		x, y := float64(p.Partitions), of(p)
		n = n + 1
		sx = sx + x
		sy = sy + y
		sxx = sxx + x*x
		sxy = sxy + x*y
		most = max(most, y)
	}
	b = (n*sxy - sx*sy) / (n*sxx - sx*sx)
	a = (sy - b*sx) / n
	for _, p := range ps {
		if most > 0 {
			worst = max(worst, abs(of(p)-a-b*float64(p.Partitions))/most)
		}
	}
	return a, b, worst
}

func abs(v float64) float64 { return max(v, -v) }
