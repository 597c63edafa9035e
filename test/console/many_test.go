//go:build long

package console

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chronik/test/harness"
)

// TestNightlyThousandsOfPartitions measures the first page of a cluster with 3,000 partitions, and the processor time
// of a node while a console is open.
func TestNightlyThousandsOfPartitions(t *testing.T) {
	harness.Nightly(t)
	b := start(t)
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("many", 3000)
	if _, err := c.CLI("health", "--wait", "5m"); err != nil {
		t.Fatal(err)
	}
	address := "http://" + c.Node(1).Admin + "/"
	p := b.open(address)
	p.waitFor("The cluster is healthy", "Throughput")
	p.visit("about:blank")
	before := busy(t, c, time.Minute)
	var longest time.Duration
	for range 5 {
		p.visit("about:blank")
		began := time.Now()
		p.visit(address)
		p.waitFor("The cluster is healthy", "Throughput")
		longest = max(longest, time.Since(began))
	}
	open := busy(t, c, time.Minute)
	p.visit("about:blank")
	closed := (before + busy(t, c, time.Minute)) / 2 // an idle node needs less from minute to minute
	t.Logf("the first page is complete after at most %v; with an open console the node needs %v of processor time in "+
		"a minute, without %v",
		longest.Round(time.Millisecond), open, closed)
	harness.AtMost(t, "the first page", longest, time.Second)
	harness.AtMost(t, "processor time of an open console in a minute", open-closed, time.Minute/100)
	noProblems(t, b)
}

// busy returns the processor time that node 1 needs while d passes.
func busy(t *testing.T, c *harness.Cluster, d time.Duration) time.Duration {
	t.Helper()
	before := processorTime(t, c)
	time.Sleep(d)
	return processorTime(t, c) - before
}

func processorTime(t *testing.T, c *harness.Cluster) time.Duration {
	t.Helper()
	text, err := c.GetText(1, "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		var seconds float64
		if n, _ := fmt.Sscanf(line, "process_cpu_seconds_total %g", &seconds); n == 1 {
			return time.Duration(seconds * float64(time.Second)).Round(10 * time.Millisecond)
		}
	}
	t.Fatal("no process_cpu_seconds_total")
	return 0
}
