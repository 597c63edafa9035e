//go:build bench

package bench

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/bench/pagecache"
	"chronik/test/lib/harness"
)

type loop struct {
	BytesPerSecond float64 `json:"bytes_per_second"`
	FsyncP50Micros float64 `json:"fdatasync_p50_us"`
	// Processor time, in seconds per GB.
	TCP  float64 `json:"loopback_tcp_cpu_seconds_per_gb"`
	CRC  float64 `json:"crc32c_cpu_seconds_per_gb"`
	Copy float64 `json:"memory_copy_cpu_seconds_per_gb"`
}

// bare returns the CPU time that three nodes need at least for a produced GB, in seconds, without the disk. Each
// node computes a checksum and copies the bytes once. The leader sends them to two others, and receives them from the
// client, which counts as half a connection. Writes are left out, because their cost depends on how much the kernel
// still has to write back.
func (l loop) bare() float64 { return 3*(l.CRC+l.Copy) + 2.5*l.TCP }

// The limits only compare values of one run, so they hold on any machine. 0 means no limit.
var (
	least   = flag.Float64("least", 0, "disk: fail if the share of the bare loop is below this many percent")
	slowest = flag.Float64("most", 0, "disk: fail if a single record takes longer than this many fdatasyncs")
	dearest = flag.Float64("dearest", 0, "disk: fail above this many times the CPU time of the bare work")
	profile = flag.String("profile", "", "disk: write CPU profiles of the last round into this absolute directory")
)

// TestDisk compares a cluster of three nodes with the bare speed of the machine, in interleaved rounds of one run.
func TestDisk(t *testing.T) {
	c := harness.Start(t, harness.Options{Exe: *exe})
	c.CreateTopic("bench", 12)
	c.CreateTopic("single", 1)
	var all []round
	for i := range *rounds {
		r := measureRound(c, *profile != "" && i == *rounds-1)
		all = append(all, r)
		fmt.Printf("round %d: bare loop %.1f MB/s a process, fdatasync p50 %.2f ms; chronik %.1f MB/s "+
			"(%.0f %%), 100 KiB %.1f MB/s (%.0f %%); single record p50 %.2f ms (%.1f x); CPU time %.1f s/GB "+
			"(%.2f x of %.1f)\n",
			i+1, r.loop/1e6, r.fsync, r.rate/1e6, 100*r.rate/r.loop, r.large/1e6, 100*r.large/r.loop, r.single,
			r.single/r.fsync, r.cost, r.cost/r.bare, r.bare)
	}
	share, latency, dear := reportRounds(all)
	if share < *least {
		t.Errorf("%.0f %% of the bare loop, at least %.0f %% are expected", share, *least)
	}
	if *slowest > 0 && latency > *slowest {
		t.Errorf("a single record takes %.1f fdatasyncs, at most %.1f are expected", latency, *slowest)
	}
	if *dearest > 0 && dear > *dearest {
		t.Errorf("the nodes use %.2f times the CPU time of the bare work, at most %.2f times are expected", dear,
			*dearest)
	}
}

// measureMachine returns a round with the figures of the machine.
func measureMachine(c *harness.Cluster) round {
	var ls []loop
	testkit.NoErr(c.TB, json.Unmarshal([]byte(c.Must("bench", "limit", "--parts", "loop,tcp,crc,copy", "--json",
		"--dir", c.Dir, "--seconds", fmt.Sprint(*seconds))), &ls))
	var rates, fsyncs, bares []float64
	for _, l := range ls {
		rates = append(rates, l.BytesPerSecond)
		fsyncs = append(fsyncs, l.FsyncP50Micros/1000)
		bares = append(bares, l.bare())
	}
	return round{loop: median(rates), fsync: median(fsyncs), bare: median(bares)}
}

// round holds the results of one round.
type round struct {
	loop, fsync, bare float64 // the machine: bytes per second, ms, s per GB
	rate, p99         float64 // 1 KiB records at full load: bytes per second, ms
	cost, resident    float64 // the nodes meanwhile: s per GB, bytes
	fsyncs, entries   float64 // the raftlog of one node: fdatasyncs per second, entries per fdatasync
	calls             float64 // reads and writes of all nodes per record
	single            float64 // p50 of one record at a time, ms
	large             float64 // 100 KiB records at full load: bytes per second
}

const smallRecord, largeRecord = 1 << 10, 100 << 10

// measureRound measures the machine and then the nodes. The page cache has nothing from the measurement before.
func measureRound(c *harness.Cluster, profiled bool) round {
	testkit.Must(pagecache.Drop(c.Dir))
	r := measureMachine(c)
	testkit.Must(pagecache.Drop(c.Dir))
	var profiles sync.WaitGroup
	defer profiles.Wait()
	for _, n := range c.Nodes() {
		if profiled {
			profiles.Go(func() {
				if err := takeProfile(n); err != nil {
					c.TB.Error(err)
				}
			})
		}
	}
	before := useOf(c)
	t := measureProduce(c, "bench")
	after := useOf(c)
	bytes := t.BytesPerSecond * t.Seconds
	r.rate, r.p99, r.resident = t.BytesPerSecond, t.P99Millis, after.resident
	r.cost = (after.cpu - before.cpu) / (bytes / 1e9)
	r.fsyncs = (after.fsyncs - before.fsyncs) / float64(len(c.Nodes())) / t.Seconds
	r.entries = (after.entries - before.entries) / (after.fsyncs - before.fsyncs)
	r.calls = (after.calls - before.calls) / (bytes / smallRecord)
	r.large = measureProduce(c, "bench", "--bytes", fmt.Sprint(largeRecord)).BytesPerSecond
	r.single = measureProduce(c, "single", "--single").P50Millis
	return r
}

// reportRounds prints the table, and returns the three ratios that have limits.
func reportRounds(all []round) (share, latency, dear float64) {
	of := func(f func(r *round) float64) float64 {
		var v []float64
		for i := range all {
			v = append(v, f(&all[i]))
		}
		return median(v)
	}
	share = of(func(r *round) float64 { return 100 * r.rate / r.loop })
	latency = of(func(r *round) float64 { return r.single / r.fsync })
	dear = of(func(r *round) float64 { return r.cost / r.bare })
	fmt.Printf("| what (median of %d interleaved rounds of %d s) | value |\n|---|---|\n", len(all), *seconds)
	fmt.Printf("| bare loop, a process of three: bytes written and fdatasynced | %.1f MB/s |\n",
		of(func(r *round) float64 { return r.loop / 1e6 }))
	fmt.Printf("| bare loop: fdatasync p50 | %.2f ms |\n", of(func(r *round) float64 { return r.fsync }))
	fmt.Printf("| produce, 1 KiB, 12 partitions, RF 3, acks=all | %.1f MB/s |\n",
		of(func(r *round) float64 { return r.rate / 1e6 }))
	fmt.Printf("| **as a share of the bare loop** | **%.0f %%** |\n", share)
	fmt.Printf("| the same with 100 KiB | %.1f MB/s |\n", of(func(r *round) float64 { return r.large / 1e6 }))
	fmt.Printf("| **as a share of the bare loop** | **%.0f %%** |\n",
		of(func(r *round) float64 { return 100 * r.large / r.loop }))
	fmt.Printf("| 1 KiB: p99 at full load | %.1f ms |\n", of(func(r *round) float64 { return r.p99 }))
	fmt.Printf("| 1 KiB: CPU time of all nodes | %.1f s/GB |\n", of(func(r *round) float64 { return r.cost }))
	fmt.Printf("| the bare work of three nodes, without the disk: CPU time | %.1f s/GB |\n",
		of(func(r *round) float64 { return r.bare }))
	fmt.Printf("| **CPU time / that of the bare work** | **%.2f x** |\n", dear)
	fmt.Printf("| 1 KiB: fdatasyncs of a node's raftlog | %.0f a second |\n",
		of(func(r *round) float64 { return r.fsyncs }))
	fmt.Printf("| 1 KiB: entries a fdatasync | %.1f |\n", of(func(r *round) float64 { return r.entries }))
	fmt.Printf("| 1 KiB: reads and writes (files and sockets) of all nodes, a record | %.3f |\n",
		of(func(r *round) float64 { return r.calls }))
	fmt.Printf("| resident memory of a node afterwards | %.0f MB |\n",
		of(func(r *round) float64 { return r.resident / 1e6 }))
	fmt.Printf("| one outstanding record: p50 | %.2f ms |\n", of(func(r *round) float64 { return r.single }))
	fmt.Printf("| **one outstanding record / fdatasync p50** | **%.1f x** |\n", latency)
	return share, latency, dear
}

// used is the total use of resources by all nodes: CPU time in seconds, fdatasyncs and entries of their raftlogs,
// and system calls that read or write. resident is the memory of the largest node, in bytes.
type used struct{ cpu, fsyncs, entries, calls, resident float64 }

func useOf(c *harness.Cluster) (u used) {
	for _, n := range c.Nodes() {
		m := metricsOf(c, n.ID)
		u.cpu += m["process_cpu_seconds_total"]
		u.resident = max(u.resident, m["process_resident_memory_bytes"])
		u.fsyncs += m["chronik_raftlog_fsyncs_total"]
		u.entries += m["chronik_raftlog_entries_total"]
		for line := range strings.Lines(procFile(n, "io")) {
			name, count, _ := strings.Cut(strings.TrimSpace(line), ": ")
			if name == "syscr" || name == "syscw" {
				u.calls += testkit.Must(strconv.ParseFloat(count, 64))
			}
		}
	}
	if min(u.cpu, u.resident, u.fsyncs, u.entries, u.calls) == 0 {
		c.TB.Fatalf("the nodes do not show their use of resources: %+v", u)
	}
	return u
}

// takeProfile writes a CPU profile of a node while the load runs.
func takeProfile(n harness.Node) error {
	resp, err := http.Get(fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", n.Admin, max(1, *seconds-1)))
	if err != nil {
		return err
	}
	data, err := io.ReadAll(resp.Body)
	return errors.Join(err, resp.Body.Close(), os.MkdirAll(*profile, 0o755),
		os.WriteFile(filepath.Join(*profile, fmt.Sprintf("node-%d.pprof", n.ID)), data, 0o644))
}
