//go:build bench

package bench

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

var idle = flag.Duration("idle", 10*time.Second, "fixture: how long it is idle before its memory is measured")

// TestFixture measures 'chronik dev run'.
func TestFixture(t *testing.T) {
	program := *exe
	if program == "" {
		program = harness.Binary(t)
	}
	t.Setenv("TMPDIR", t.TempDir())
	fmt.Println("| nodes | milliseconds | median | highest |\n|---|---|---|---|")
	for _, nodes := range []int{1, 3} {
		times := map[string][]float64{}
		for range 4 * *rounds {
			acked, ended, err := firstRecord(program, nodes)
			testkit.NoErr(t, err)
			times[steps[0]], times[steps[1]] = append(times[steps[0]], acked), append(times[steps[1]], ended)
			for i, ms := range firstUses(t, program, nodes) {
				times[steps[2+i]] = append(times[steps[2+i]], ms)
			}
		}
		for _, step := range steps {
			fmt.Printf("| %d | %s | %.0f | %.0f |\n", nodes, step, median(times[step]), slices.Max(times[step]))
		}
	}
	fmt.Println("\n| nodes | twenty at once, until the last has its first record |\n|---|---|")
	for _, nodes := range []int{1, 3} {
		acked := make([]float64, 20)
		testkit.NoErr(t, task.Each(len(acked), len(acked), func(i int) (err error) {
			acked[i], _, err = firstRecord(program, nodes)
			return err
		}))
		fmt.Printf("| %d | %.0f ms |\n", nodes, slices.Max(acked))
	}
	fmt.Println("\n| nodes | idle, all processes | RSS, MiB | PSS, MiB | anonymous, MiB |\n|---|---|---|---|---|")
	for _, nodes := range []int{1, 3} {
		printIdleMemory(t, program, nodes)
	}
}

var steps = []string{
	"from the start to the first record of `chronik produce`", "from the start to the end of that run",
	"from the start to the command", "then the first record", "then the first record of a new group",
	"then the first transaction", "then the first schema",
}

func millisSince(began time.Time) float64 { return time.Since(began).Seconds() * 1000 }

// firstRecord returns when 'chronik produce' has reported its record, and when the fixture has ended.
func firstRecord(program string, nodes int) (acked, ended float64, err error) {
	cmd := exec.Command(program, "dev", "run", "--nodes", fmt.Sprint(nodes), "--", program, "produce", "orders")
	cmd.Stdin = strings.NewReader("one\n")
	out, began := testkit.Must(cmd.StderrPipe()), time.Now()
	if err := cmd.Start(); err != nil {
		return 0, 0, err
	}
	lines := bufio.NewReader(out)
	_, _ = lines.ReadString('\n') // it names the new topic
	line, _ := lines.ReadString('\n')
	acked = millisSince(began)
	if err := cmd.Wait(); err != nil || !strings.HasPrefix(line, "records=1 ") {
		return 0, 0, errors.Join(errors.New(line), err)
	}
	return acked, millisSince(began), nil
}

// fixture is 'chronik dev run' with a command that waits for the end of its input.
type fixture struct {
	cmd                 *exec.Cmd
	in                  io.Closer
	bootstrap, registry string
}

func startFixture(t *testing.T, program string, nodes int) *fixture {
	f := &fixture{cmd: exec.Command(program, "dev", "run", "--nodes", fmt.Sprint(nodes), "--", "sh", "-c",
		"echo $KAFKA_BOOTSTRAP_SERVERS $SCHEMA_REGISTRY_URL; exec cat")}
	f.in, f.cmd.Stderr = testkit.Must(f.cmd.StdinPipe()), os.Stderr
	out := testkit.Must(f.cmd.StdoutPipe())
	testkit.NoErr(t, f.cmd.Start())
	_, err := fmt.Fscanln(bufio.NewReader(out), &f.bootstrap, &f.registry)
	testkit.NoErr(t, err)
	return f
}

func (f *fixture) stop(t *testing.T) { testkit.NoErr(t, cmp.Or(f.in.Close(), f.cmd.Wait())) }

// firstUses returns the milliseconds of the last five steps.
func firstUses(t *testing.T, program string, nodes int) (times []float64) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	lap := func(err error) {
		testkit.NoErr(t, err)
		times, began = append(times, millisSince(began)), time.Now()
	}
	f := startFixture(t, program, nodes)
	defer f.stop(t)
	lap(nil)
	client := func(opts ...kgo.Opt) *kgo.Client {
		return testkit.Must(kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(f.bootstrap, ",")...),
			kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("orders"))...))
	}
	producer := client()
	defer producer.Close()
	lap(producer.ProduceSync(ctx, kgo.StringRecord("one")).FirstErr())
	consumer := client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	defer consumer.Close()
	lap(consumer.PollFetches(ctx).Err())
	txn := client(kgo.TransactionalID("checkout"))
	defer txn.Close()
	lap(errors.Join(txn.BeginTransaction(), txn.ProduceSync(ctx, kgo.StringRecord("two")).FirstErr(),
		txn.EndTransaction(ctx, kgo.TryCommit)))
	resp, err := http.Post(f.registry+"/subjects/orders-value/versions", "application/json",
		strings.NewReader(`{"schema":"\"string\""}`))
	lap(err)
	if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp.Status, err)
	}
	return times
}

// printIdleMemory prints the sums for dev, its guard and its nodes. RSS counts the pages of the program once for each
// process. PSS divides them among the processes, so the fixture runs a copy that no other process shares.
func printIdleMemory(t *testing.T, program string, nodes int) {
	own := filepath.Join(t.TempDir(), "chronik")
	testkit.NoErr(t, os.WriteFile(own, testkit.Must(os.ReadFile(program)), 0o700))
	f := startFixture(t, own, nodes)
	defer f.stop(t)
	time.Sleep(*idle)
	mib, processes := map[string]float64{}, 0
	for _, link := range testkit.Must(filepath.Glob("/proc/[0-9]*/exe")) {
		if target, _ := os.Readlink(link); target != own {
			continue
		}
		processes++
		rollup := testkit.Must(os.ReadFile(filepath.Join(filepath.Dir(link), "smaps_rollup")))
		for line := range strings.Lines(string(rollup)) {
			name, kib := "", 0.0
			_, _ = fmt.Sscan(line, &name, &kib) // the first line has no number
			mib[name] += kib / 1024
		}
	}
	fmt.Printf("| %d | %d processes after %v | %.0f | %.0f | %.0f |\n", nodes, processes, *idle, mib["Rss:"],
		mib["Pss:"], mib["Anonymous:"])
}
