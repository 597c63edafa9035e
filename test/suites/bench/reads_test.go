//go:build bench

package bench

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/loadgen"
)

var leastReads = flag.Float64("least-reads", 0, "reads: fail below this share of the speed of a bare sendfile")

const (
	readPartitions = 12
	readBytes      = 150e6 // far more than the caches of a processor hold
	readers        = 2
	readPairs      = 7
	readTurn       = 300 * time.Millisecond
	partitionBytes = 1_000_000 // that a response has of each partition
)

// TestReads compares repeated reads of records in the page cache with a bare sendfile of the same files. Both have as
// many connections and responses of the same size. A busy machine gives three nodes more time than one
// process, which would hide slow reads. So the test also compares the CPU time.
func TestReads(t *testing.T) {
	c := harness.Start(t, harness.Options{Exe: *exe})
	c.CreateTopic("bench", readPartitions)
	withLoad(c, func(l *loadgen.Load) {
		large := loadgen.Producers{Connections: 3, InFlight: 5, Batches: 2, Records: 250, Size: 1000}
		testkit.NoErr(t, l.Produce("bench", large, nil))
		for testkit.Must(l.Count()).Written < readBytes {
			time.Sleep(10 * time.Millisecond)
		}
	})
	segments := segmentsOf(t, c.Node(1))
	var nodes, bare, ratios, cpuRatios []float64
	for pair := range readPairs + 1 {
		own, other := fetchSpeed(c), sendfileSpeed(c, segments)
		if pair > 0 { // the first pair reads each byte for the first time
			nodes, bare = append(nodes, own.perSecond), append(bare, other.perSecond)
			ratios = append(ratios, own.perSecond/other.perSecond)
			cpuRatios = append(cpuRatios, own.perCPUSecond/other.perCPUSecond)
		}
	}
	fmt.Printf("| what (median of %d pairs of %v) | value |\n|---|---|\n", readPairs, readTurn)
	fmt.Printf("| a bare sendfile of the segments | %.0f MB/s |\n", median(bare)/1e6)
	fmt.Printf("| repeated reads of them | %.0f MB/s |\n", median(nodes)/1e6)
	judge := func(what string, all []float64) {
		fmt.Printf("| **reads / sendfile, %s** | **%.2f** (%.2f to %.2f) |\n", what, median(all), slices.Min(all),
			slices.Max(all))
		if median(all) < *leastReads {
			t.Errorf("%s: reads reach %.2f of a bare sendfile, at least %.2f is expected", what, median(all),
				*leastReads)
		}
	}
	judge("bytes a second", ratios)
	judge("bytes a second of CPU time", cpuRatios)
}

func withLoad(c *harness.Cluster, f func(l *loadgen.Load)) {
	l := testkit.Must(loadgen.New(c.TB.Context(), c.Bootstrap(), &net.Dialer{}))
	defer func() { testkit.NoErr(c.TB, l.Stop()) }()
	f(l)
}

// speed is the bytes in a second, and in a second of CPU time of the servers and the clients.
type speed struct{ perSecond, perCPUSecond float64 }

// speedOf measures the growth of a count. The time before the turn fills the buffers.
func speedOf(c *harness.Cluster, count func() int64) speed {
	time.Sleep(readTurn / 4)
	before, used, began := count(), cpuTime(c), time.Now()
	for time.Since(began) < readTurn || (count() == before && !c.TB.Failed()) {
		time.Sleep(readTurn / 10)
	}
	bytes := float64(count() - before)
	return speed{bytes / time.Since(began).Seconds(), bytes / (cpuTime(c) - used).Seconds()}
}

// cpuTime is that of the nodes and of this process. Their clocks are far finer than the counters in /proc.
func cpuTime(c *harness.Cluster) (all time.Duration) {
	clocks := []int32{unix.CLOCK_PROCESS_CPUTIME_ID}
	for _, n := range c.Nodes() {
		clocks = append(clocks, ^int32(n.PID)<<3|2) // as clock_getcpuclockid does
	}
	for _, clock := range clocks {
		var used unix.Timespec
		testkit.NoErr(c.TB, unix.ClockGettime(clock, &used))
		all += time.Duration(used.Nano())
	}
	return all
}

func fetchSpeed(c *harness.Cluster) (s speed) {
	withLoad(c, func(l *loadgen.Load) {
		testkit.NoErr(c.TB, l.ReadAgain("bench", readers))
		s = speedOf(c, func() int64 { return testkit.Must(l.Count()).Read })
	})
	return s
}

// segmentsOf returns the segment of each partition.
func segmentsOf(t *testing.T, n harness.Node) (paths []string) {
	testkit.NoErr(t, filepath.WalkDir(n.Dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && filepath.Ext(path) == ".seg" && testkit.Must(d.Info()).Size() >= partitionBytes {
			paths = append(paths, path)
		}
		return err
	}))
	if len(paths) != readPartitions {
		t.Fatalf("node %d has %d large segments for %d partitions", n.ID, len(paths), readPartitions)
	}
	return paths
}

// sendfileSpeed divides the segments as the nodes do, and gives each reader a connection for each share.
func sendfileSpeed(c *harness.Cluster, segments []string) speed {
	t := c.TB
	listener := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = listener.Close() }()
	var received atomic.Int64
	var stop atomic.Bool
	var running sync.WaitGroup
	defer running.Wait()
	defer stop.Store(true)
	for range readers {
		for own := range slices.Chunk(segments, len(segments)/len(c.Nodes())) {
			client := testkit.Must(net.Dial("tcp", listener.Addr().String()))
			server := testkit.Must(listener.Accept())
			testkit.NoErr(t, server.(*net.TCPConn).SetWriteBuffer(160<<10)) // as a node does
			running.Go(func() {
				if err := errors.Join(sendFiles(server, own), server.Close()); err != nil {
					t.Error(err)
				}
			})
			running.Go(func() {
				defer func() { _ = client.Close() }()
				response := make([]byte, len(own)*partitionBytes)
				for !stop.Load() {
					_, asked := client.Write([]byte{0})
					n, err := io.ReadFull(client, response)
					if err := errors.Join(asked, err); err != nil {
						t.Error(err)
						return
					}
					received.Add(int64(n))
				}
			})
		}
	}
	return speedOf(c, received.Load)
}

// sendFiles answers each byte from the client with the next piece of each file, until the client hangs up.
func sendFiles(client net.Conn, paths []string) error {
	var files []*os.File
	var pieces []int64
	for _, path := range paths {
		f := testkit.Must(os.Open(path))
		defer func() { _ = f.Close() }()
		files, pieces = append(files, f), append(pieces, testkit.Must(f.Stat()).Size()/partitionBytes)
	}
	for n := int64(0); ; n++ {
		if _, err := client.Read([]byte{0}); err != nil {
			return nil
		}
		for i, f := range files {
			testkit.Must(f.Seek(n%pieces[i]*partitionBytes, io.SeekStart))
			if _, err := io.CopyN(client, f, partitionBytes); err != nil { // package net uses sendfile for this
				return err
			}
		}
	}
}
