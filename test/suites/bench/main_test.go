//go:build bench

// Package bench measures Chronik, and prints Markdown tables. The measurements are tests, because package harness
// starts their clusters. They need the build tag bench, and 'make bench WHAT=NAME' runs one of them:
//
//	disk     throughput and latency against the bare speed of the machine
//	reads    repeated reads against a bare sendfile; fails if they are far slower than usual
//	guard    both, and fails if a byte or a record costs far more than the bare work
//	secure   the cost of ACLs and of TLS for clients
//	schemas  the schema registry: reads, registrations, a change of its leader, memory
//	search   the search for records of the web console, and the latency of a producer beside it
//	erase    the erasure of keys, beside a consumer's read of their topic
//	jobs     share groups: a million delayed jobs, and the cost of order by key
//	lag      the cost of the lag of 1,000 groups on 100 partitions
//	tier     tiered storage: remote reads, local disks, a new replica, a clone
//	replay   the start of a node after a crash, by the size of its Raft log
//	scale    the cost of idle partitions
//	floods   careless clients: the memory of the nodes, the latency of a quiet client, the time until health names them
//	fixture  the start and the memory of a cluster for tests, and twenty such clusters at once. fixture.sh runs
//	         before it, and measures the packages of four languages
//	validation  the cost of schema validation
//
// ARGS passes the flags of this package: make bench WHAT=scale ARGS='-partitions 10,100'. The folder peers compares
// Chronik with other servers, and loadgen is a client that needs little CPU time.
package bench

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

var (
	rounds  = flag.Int("rounds", 5, "disk, secure: interleaved rounds; fixture: a quarter of the starts")
	seconds = flag.Int("seconds", 5, "disk, floods, lag, secure, scale: seconds of each measurement")
	exe     = flag.String("exe", "", "disk, fixture, floods, hot key, reads, secure, scale: the binary's absolute path")
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// produced is the output of 'chronik bench produce --json'.
type produced struct {
	Seconds        float64 `json:"seconds"`
	BytesPerSecond float64 `json:"bytes_per_second"`
	P50Millis      float64 `json:"p50_ms"`
	P99Millis      float64 `json:"p99_ms"`
}

// measureProduce runs 'chronik bench produce' with these arguments.
func measureProduce(c *harness.Cluster, args ...string) (p produced) {
	out := c.Must(append([]string{"bench", "produce", "--json", "--seconds", fmt.Sprint(*seconds)}, args...)...)
	if err := json.Unmarshal([]byte(out), &p); err != nil || p.BytesPerSecond == 0 {
		c.TB.Fatalf("the result of bench produce: %v: %s", err, out)
	}
	return p
}

// metricsOf returns the metrics of a node, each summed over its labels.
func metricsOf(c *harness.Cluster, id int) map[string]float64 {
	text, err := c.GetText(id, "/metrics")
	testkit.NoErr(c.TB, err)
	sums := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] == "#" {
			continue
		}
		name, _, _ := strings.Cut(fields[0], "{")
		sums[name] += testkit.Must(strconv.ParseFloat(fields[len(fields)-1], 64))
	}
	return sums
}

// procFile returns a file of a node's process in /proc.
func procFile(n harness.Node, name string) string {
	return string(testkit.Must(os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.PID, name))))
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// p99 is in milliseconds.
func p99(all []time.Duration) float64 {
	slices.Sort(all)
	return all[len(all)*99/100].Seconds() * 1000
}
