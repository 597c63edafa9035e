//go:build long

// Package transfer measures the transfer of a snapshot between two processes over
// loopback, compares it with a bare copy of the same bytes in the same run, and limits its
// costs: bytes sent twice after kills, bytes sent that the receiver already had, memory.
//
//	make stress WHAT=transfer
//
// moves 2 GiB, and other runs move 96 MiB. The ratios of times are judged only at the full size, with the build tag
// bench.
package transfer

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/test/lib/harness"
)

const (
	mib   = 1 << 20
	files = 20
	kills = 10
)

// size returns the number of bytes to move, and whether the test checks times.
func size(t *testing.T) (n int64, full bool) {
	t.Helper()
	text := os.Getenv("CHRONIK_TEST_BYTES")
	if text == "" {
		return 96 * mib, false
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n, true
}

// dataDir returns a directory on this disk, not on a memory file system.
func dataDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp(".", "transfer-data-") //nolint:usetesting // TempDir may be on a memory file system
	testkit.NoErr(t, err)
	t.Cleanup(func() { testkit.NoErr(t, os.RemoveAll(dir)) })
	return dir
}

func fileName(i int) string { return fmt.Sprintf("%02d.log", i) }

// makeState writes files of total bytes and a checkpoint that names them into dir.
func makeState(t *testing.T, dir string, total int64) {
	t.Helper()
	testkit.NoErr(t, os.MkdirAll(dir, 0o755))
	ck := checkpoint.Checkpoint{Group: group, Point: checkpoint.Point{Index: 100, Term: 4}, CreatedAt: time.Now()}
	rng := rand.NewChaCha8([32]byte{1})
	b := make([]byte, mib)
	for i := range files {
		f, err := os.Create(filepath.Join(dir, fileName(i)))
		testkit.NoErr(t, err)
		each := total / files
		for left := each; left > 0; left -= int64(len(b)) {
			_, _ = rng.Read(b)
			_, err = f.Write(b[:min(left, int64(len(b)))])
			testkit.NoErr(t, err)
		}
		testkit.NoErr(t, errors.Join(f.Sync(), f.Close()))
		ck.Files = append(ck.Files, checkpoint.DataFile{Name: fileName(i), Size: each})
	}
	_, err := checkpoint.Write(vfs.Default, dir, ck, checkpoint.None, func(w io.Writer) (int64, error) {
		n, err := w.Write([]byte("state"))
		return int64(n), err
	})
	testkit.NoErr(t, err)
}

// process is a source or a sink.
type process struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.WriteCloser
	out *bufio.Scanner
	err bytes.Buffer
}

func start(t *testing.T, role string, args ...string) *process {
	t.Helper()
	p := &process{t: t, cmd: exec.Command(os.Args[0], args...)}
	p.cmd.Env = append(os.Environ(), roleEnv+"="+role)
	p.cmd.Stderr = &p.err
	var err error
	p.in, err = p.cmd.StdinPipe()
	testkit.NoErr(t, err)
	out, err := p.cmd.StdoutPipe()
	testkit.NoErr(t, err)
	p.out = bufio.NewScanner(out)
	testkit.NoErr(t, p.cmd.Start())
	return p
}

// next reads a report.
func (p *process) next() (r report, ok bool) {
	if !p.out.Scan() {
		return r, false
	}
	if err := json.Unmarshal(p.out.Bytes(), &r); err != nil {
		p.t.Fatalf("%s: %v", p.out.Text(), err)
	}
	return r, true
}

// ask sends a line to a source.
func (p *process) ask(line string) report {
	p.t.Helper()
	_, err := io.WriteString(p.in, line+"\n")
	testkit.NoErr(p.t, err)
	r, ok := p.next()
	if !ok {
		p.t.Fatalf("source ended: %s", lastLine(&p.err))
	}
	return r
}

func (p *process) stop() {
	testkit.NoErr(p.t, p.in.Close())
	testkit.NoErr(p.t, p.cmd.Wait())
}

// fetch runs a sink to its end, or kills it once done bytes have arrived.
func fetch(t *testing.T, src *process, base string, kill int64) (r report, killed bool) {
	t.Helper()
	o := src.ask("offer")
	p := start(t, "sink", o.Addr, o.Offer, base)
	defer func() { _ = p.in.Close() }()
	for {
		got, ok := p.next()
		if !ok {
			t.Fatalf("sink ended: %v %s", p.cmd.Wait(), lastLine(&p.err))
		}
		if got.Final {
			testkit.NoErr(t, p.cmd.Wait())
			return got, false
		}
		if kill > 0 && got.Done >= kill {
			testkit.NoErr(t, p.cmd.Process.Signal(syscall.SIGKILL))
			_ = p.cmd.Wait() // killed, as it says
			return got, true
		}
	}
}

// bareCopy copies the same files: read, loopback TCP, write, fsync.
func bareCopy(t *testing.T, from, to string) time.Duration {
	t.Helper()
	testkit.NoErr(t, os.MkdirAll(to, 0o755))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.NoErr(t, err)
	defer func() { _ = l.Close() }()
	begin := time.Now()
	sent := make(chan error, 1)
	go func() { sent <- sendAll(l.Addr().String(), from) }()
	conn, err := l.Accept()
	testkit.NoErr(t, err)
	b := make([]byte, mib)
	for i := range files {
		st, err := os.Stat(filepath.Join(from, fileName(i)))
		testkit.NoErr(t, err)
		f, err := os.Create(filepath.Join(to, fileName(i)))
		testkit.NoErr(t, err)
		for left := st.Size(); left > 0; {
			n, err := io.ReadFull(conn, b[:min(left, int64(len(b)))])
			testkit.NoErr(t, err)
			_, err = f.Write(b[:n])
			testkit.NoErr(t, err)
			left -= int64(n)
		}
		testkit.NoErr(t, errors.Join(f.Sync(), f.Close()))
	}
	testkit.NoErr(t, errors.Join(<-sent, conn.Close()))
	return time.Since(begin)
}

func sendAll(addr, from string) error {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	b := make([]byte, mib)
	for i := range files {
		f, err := os.Open(filepath.Join(from, fileName(i)))
		if err != nil {
			return err
		}
		for {
			n, err := f.Read(b)
			if n > 0 {
				if _, err := conn.Write(b[:n]); err != nil {
					return err
				}
			}
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				return err
			}
		}
		if err := f.Close(); err != nil {
			return err
		}
	}
	return conn.Close()
}

func ms(d time.Duration) time.Duration { return d.Round(time.Millisecond) }

// warm makes the kernel use the memory that the next size bytes of files will need.
// If a virtual machine gets its memory page by page from its host, the first use costs
// more than a copy.
func warm(t *testing.T, dir string, total int64) {
	t.Helper()
	name := filepath.Join(dir, "warm")
	f, err := os.Create(name)
	testkit.NoErr(t, err)
	b := make([]byte, mib)
	for left := total; left > 0; left -= mib {
		_, err := f.Write(b)
		testkit.NoErr(t, err)
	}
	testkit.NoErr(t, errors.Join(f.Close(), os.Remove(name)))
	syscall.Sync()
}

func rounds(full bool) int {
	if full {
		return 3
	}
	return 1
}

// A follower without any data: the transfer takes at most 1/0.7 of the time of a
// bare copy, and little memory on either side.
func TestTransferAgainstBareCopy(t *testing.T) {
	total, full := size(t)
	dir := dataDir(t)
	from := filepath.Join(dir, "g1")
	makeState(t, from, total)
	var bare, transfers []time.Duration
	for i := range rounds(full) {
		warm(t, dir, total)
		to := filepath.Join(dir, fmt.Sprint("bare", i))
		before := cpu()
		bare = append(bare, bareCopy(t, from, to))
		bareCPU := cpu() - before
		testkit.NoErr(t, os.RemoveAll(to))
		warm(t, dir, total)
		src := start(t, "source", from, "0") // a new source, which has hashed nothing yet
		base := filepath.Join(dir, fmt.Sprint("sink", i))
		got, _ := fetch(t, src, base, 0)
		transfers = append(transfers, got.Took)
		st := src.ask("report")
		src.stop()
		testkit.NoErr(t, os.RemoveAll(base))
		sender, receiver := (st.TopKiB-st.IdleKiB)/1024, (got.TopKiB-got.IdleKiB)/1024
		t.Logf("%d MiB: bare copy %v, transfer %v (%.0f %%); processor: bare copy %v, sender %v, receiver %v; memory "+
			"above idle: sender %d MiB, receiver %d MiB",
			total/mib, ms(bare[i]), ms(got.Took), 100*bare[i].Seconds()/got.Took.Seconds(),
			ms(bareCPU), ms(st.CPU), ms(got.CPU), sender, receiver)
		if sender > 64 || receiver > 64 {
			t.Errorf("memory above idle: sender %d MiB, receiver %d MiB; at most 64", sender, receiver)
		}
		if got.Received < total || got.Received > total+total/100+mib {
			t.Errorf("received %d bytes of %d", got.Received, total)
		}
	}
	slices.Sort(bare)
	slices.Sort(transfers)
	ratio := bare[len(bare)/2].Seconds() / transfers[len(transfers)/2].Seconds()
	t.Logf("medians: %.0f %% of a bare copy's speed", 100*ratio)
	if testkit.JudgesTimes && full && ratio < 0.7 {
		t.Errorf("%.0f %% of a bare copy's speed, at least 70 are wanted", 100*ratio)
	}
}

// The receiver has nine tenths of the segments, so the sender sends a tenth.
func TestTransferOfTheMissingTenth(t *testing.T) {
	total, _ := size(t)
	dir := dataDir(t)
	from, base := filepath.Join(dir, "g1"), filepath.Join(dir, "sink")
	makeState(t, from, total)
	testkit.NoErr(t, os.MkdirAll(filepath.Join(base, "g1"), 0o755))
	for i := range files * 9 / 10 {
		testkit.NoErr(t, os.Link(filepath.Join(from, fileName(i)), filepath.Join(base, "g1", fileName(i))))
	}
	src := start(t, "source", from, "0")
	got, _ := fetch(t, src, base, 0)
	sent := src.ask("report").Sent
	src.stop()
	t.Logf("%d MiB, 90 %% of the files here: sent %d bytes (%.2f %%) in %v", total/mib, sent,
		100*float64(sent)/float64(total), got.Took.Round(time.Millisecond))
	if limit := total/1000*105 + 8<<10; sent > limit {
		t.Errorf("sent %d bytes, at most %d are wanted", sent, limit)
	}
}

// A receiver that is killed ten times continues where it stopped. Only the bytes that were on
// their way are sent twice, at most a chunk for each call.
func TestTransferKilledTenTimes(t *testing.T) {
	total, full := size(t)
	dir := dataDir(t)
	from, base := filepath.Join(dir, "g1"), filepath.Join(dir, "sink")
	makeState(t, from, total)
	rate := "0"
	if !full {
		rate = fmt.Sprint(64 * mib) // slow enough for a kill in the middle
	}
	src := start(t, "source", from, rate)
	n := 0
	for k := int64(1); k <= kills; k++ {
		if _, killed := fetch(t, src, base, k*total/(kills+1)); killed {
			n++
		}
	}
	if n < kills {
		t.Fatalf("killed only %d times", n)
	}
	got, _ := fetch(t, src, base, 0)
	sent := src.ask("report").Sent
	src.stop()
	t.Logf("%d MiB, killed %d times: sent %d bytes (%.3f x), the last reused %d", total/mib, n, sent,
		float64(sent)/float64(total), got.Reused)
	limit := total + total/50
	if !full {
		limit = total + kills*5*mib
	}
	if sent > limit {
		t.Errorf("sent %d bytes, at most %d are wanted", sent, limit)
	}
}

// TestSnapshotAgainstReplay checks that a node which lacks 2 GB catches up sooner through a snapshot than by the
// entries of a log that is never trimmed. Real processes, no other load.
func TestSnapshotAgainstReplay(t *testing.T) {
	n, full := size(t)
	if !full {
		t.Skip("takes long: make stress WHAT=transfer")
	}
	took := map[string]time.Duration{}
	for _, way := range []struct {
		name      string
		threshold int
		set       []string
	}{
		{
			"entries", 1 << 40, []string{
				"snapshot.threshold_bytes=1TiB", "snapshot.interval=24h", "raftlog.max_bytes=16GiB",
			},
		},
		{"snapshot", 500, nil},
	} {
		t.Run(way.name, func(t *testing.T) {
			c := harness.Start(t, harness.Options{Threshold: way.threshold, Set: way.set})
			took[way.name] = comesBack(t, c, n, way.name == "snapshot")
		})
	}
	if t.Failed() {
		return
	}
	t.Logf("%d MiB behind: back after %v through a snapshot, after %v by entries", n/mib, took["snapshot"],
		took["entries"])
	if testkit.JudgesTimes && full && took["snapshot"] >= took["entries"] {
		t.Errorf("a snapshot is not faster than the entries")
	}
}

// comesBack writes n bytes while node 3 is away, starts it, and returns how long it takes
// to catch up.
func comesBack(t *testing.T, c *harness.Cluster, n int64, bySnapshot bool) time.Duration {
	t.Helper()
	const group = "orders-0"
	c.CreateTopic("orders", 1)
	fill(t, c, 8*mib)
	c.Kill(3)
	fill(t, c, n)
	_, l, err := c.Leader(group)
	testkit.NoErr(t, err)
	c.Restart(3)
	took := c.Eventually(10*time.Minute, "node 3 has everything", func() error {
		r, err := c.Replica(3, group)
		if err == nil && (r.HighWatermark < l.HighWatermark || r.Role != "follower") {
			err = fmt.Errorf("%+v", r)
		}
		return err
	})
	r, err := c.Replica(3, group)
	testkit.NoErr(t, err)
	if bySnapshot != (r.SnapshotsInstalled > 0) {
		t.Fatalf("%d snapshots installed: %+v", r.SnapshotsInstalled, r)
	}
	testkit.NoErr(t, c.DigestsEqual("orders", 0, l.HighWatermark))
	return took
}

// fill writes n incompressible bytes in records of 64 KiB.
func fill(t *testing.T, c *harness.Cluster, n int64) {
	t.Helper()
	cl := c.Client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MaxBufferedBytes(32*mib))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	rng := rand.NewChaCha8([32]byte{byte(n)})
	var failed error
	for range n / (64 << 10) {
		v := make([]byte, 64<<10)
		_, _ = rng.Read(v) // never fails
		cl.Produce(ctx, &kgo.Record{Value: v}, func(_ *kgo.Record, err error) {
			if err != nil {
				failed = err // flushed before it is read
			}
		})
	}
	testkit.NoErr(t, cl.Flush(ctx))
	testkit.NoErr(t, failed)
}
