//go:build long

package chaos

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/check"
	"chronik/test/lib/harness"
)

const (
	copyPartitions = 3
	txnTimeout     = 10 * time.Second // of every copying client
	// mostStanding is how long a last stable offset may stand still while the cluster is healthy.
	mostStanding = txnTimeout + 5*time.Second
)

// copier is a kind of client that writes something for each record of the load in transactions, together with the
// offsets of its group. Each kind has its own group and output.
type copier struct {
	kind    string
	members int // 1 where the client's offset commits do not carry the generation of its group
	follow  func(*copying) follower
	// An instance is a function, or a command.
	run     func(c *copying, ctx context.Context, id string) error
	command func(compat string) ([]string, error)
}

// follower reads an output along the way and judges it.
type follower interface {
	// complete returns nil when the output has everything that follows from the load.
	complete(adm *kadm.Client) error
	// judge checks the output after the last instance has ended.
	judge(adm *kadm.Client)
}

var copiers = []copier{
	{kind: "franz-go", members: 2, follow: followCopies, run: (*copying).franz},
	{kind: "sarama", members: 1, follow: followCopies, run: (*copying).sarama},
	{kind: "confluent", members: 2, follow: followCopies, command: python("confluent-kafka", "confluent_copy.py")},
	{kind: "kafka-python", members: 1, follow: followCopies, command: python("kafka-python", "kafka_python_copy.py")},
	{kind: "kafkajs", members: 1, follow: followCopies, command: javascript("kafkajs_copy.js")},
	{kind: "java", members: 2, follow: followCopies, command: java("Copy")},
	{
		kind:    "java-2.8",
		members: 1,
		follow:  followCopies,
		command: java("Copy", "java/target/old/kafka-clients-2.8.2.jar"),
	},
	{kind: "streams", members: 1, follow: followCounts, command: java("Count")},
}

func python(venv, script string) func(string) ([]string, error) {
	return func(compat string) ([]string, error) {
		exe := filepath.Join(compat, ".venv-"+venv, "bin/python")
		_, err := os.Stat(exe)
		return []string{exe, filepath.Join(compat, script)}, err
	}
}

func javascript(script string) func(string) ([]string, error) {
	return func(compat string) ([]string, error) {
		_, err := os.Stat(filepath.Join(compat, "node_modules", "kafkajs"))
		return []string{"node", filepath.Join(compat, script)}, err
	}
}

// java runs a class of test/suites/compat. The libraries in first replace others.
func java(class string, first ...string) func(string) ([]string, error) {
	return func(compat string) ([]string, error) {
		others, err := os.ReadFile(filepath.Join(compat, "java/target/classpath"))
		var path []string
		for _, p := range append(first, "java/target/classes") {
			path = append(path, filepath.Join(compat, p))
		}
		return []string{
			"java", "-Xmx128m", "-XX:TieredStopAtLevel=1", "-Djava.io.tmpdir=.", "-cp",
			strings.Join(append(path, string(others)), ":"), class,
		}, err
	}
}

// copying is the run of one kind of client.
type copying struct {
	copier
	e    *env
	argv []string
	out  string
	opts []kgo.Opt // further options of franz-go

	mu        sync.Mutex
	committed map[string]bool // transactions whose end the client knows
	starts    int
	last      string
}

func newCopying(e *env, k copier) *copying {
	return &copying{copier: k, e: e, out: "copies-" + k.kind, committed: map[string]bool{}}
}

// start creates the output, and runs the members until ctx ends.
func (c *copying) start(ctx context.Context, members *sync.WaitGroup) {
	c.e.c.CreateTopic(c.out, copyPartitions)
	for i := range c.members {
		rng := rand.New(rand.NewPCG(c.e.rng.Uint64(), 0))
		members.Go(func() { c.live(ctx, i, rng) })
	}
}

// live runs instances of member i until ctx ends. Each one is killed after a random time.
func (c *copying) live(ctx context.Context, i int, rng *rand.Rand) {
	id := fmt.Sprintf("%s-%d", c.out, i)
	for ctx.Err() == nil {
		life, cancel := context.WithTimeout(ctx, 20*time.Second+time.Duration(rng.Int64N(int64(100*time.Second))))
		err := c.one(life, id)
		if life.Err() == nil && err != nil {
			c.mu.Lock()
			c.last = err.Error()
			c.mu.Unlock()
		}
		cancel()
		c.mu.Lock()
		c.starts++
		c.mu.Unlock()
		select { // a client that cannot connect does not start again and again
		case <-ctx.Done():
		case <-time.After(200 * time.Millisecond):
		}
	}
}

// lastError returns the last words of an instance that ended by itself.
func (c *copying) lastError() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.last
}

func (c *copying) one(ctx context.Context, id string) error {
	if c.run != nil {
		return c.run(c, ctx, id)
	}
	args := append(slices.Clone(c.argv[1:]), strings.Join(c.e.c.Bootstrap(), ","), c.e.l.o.topic, c.out, id)
	cmd := exec.CommandContext(ctx, c.argv[0], args...)
	cmd.Dir = c.e.c.Dir // for the temporary files of killed instances
	var words strings.Builder
	cmd.Stderr = &words
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	for s := bufio.NewScanner(out); s.Scan(); {
		if outcome, txn, ok := strings.Cut(s.Text(), " "); ok {
			c.ended(txn, outcome == "committed")
		}
	}
	if err := cmd.Wait(); err != nil {
		return fmt.Errorf("%w: %s", err, words.String()[max(0, words.Len()-1000):])
	}
	return nil
}

func (c *copying) ended(txn string, committed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.committed[txn] = committed
}

func (c *copying) franz(ctx context.Context, id string) error {
	s, err := kgo.NewGroupTransactSession(append([]kgo.Opt{
		kgo.SeedBrokers(c.e.c.Bootstrap()...), kgo.DialTimeout(2 * time.Second), kgo.AlwaysRetryEOF(),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.TransactionalID(id), kgo.TransactionTimeout(txnTimeout), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.DefaultProduceTopic(c.out),
		kgo.ConsumerGroup(c.out), kgo.ConsumeTopics(c.e.l.o.topic), kgo.SessionTimeout(6 * time.Second),
		kgo.HeartbeatInterval(500 * time.Millisecond),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.FetchMaxWait(200 * time.Millisecond),
	}, c.opts...)...)
	if err != nil {
		return err
	}
	defer s.Close()
	for n := 0; ; n++ {
		recs := s.PollRecords(ctx, 100).Records()
		if ctx.Err() != nil {
			return nil // the transaction of the last poll stays open, as after a crash
		}
		if len(recs) == 0 {
			continue
		}
		if err := s.Begin(); err != nil {
			return err
		}
		txn := fmt.Sprintf("%s-%d", id, time.Now().UnixNano())
		for i, r := range recs {
			value := fmt.Appendf(nil, "%s %d %d %d@%d", txn, i, len(recs), r.Partition, r.Offset)
			s.Produce(ctx, &kgo.Record{Partition: int32(i % copyPartitions), Value: value}, nil)
		}
		committed, err := s.End(ctx, n%10 != 9)
		if err != nil {
			return err
		}
		c.ended(txn, committed)
	}
}

// ends returns the end and the last stable offset of each partition of the output.
func (c *copying) ends(adm *kadm.Client) (end, stable [copyPartitions]int64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
	defer cancel()
	s, err := adm.ListCommittedOffsets(ctx, c.out)
	if err == nil {
		err = s.Error()
	}
	if err != nil {
		return end, stable, err
	}
	e, err := adm.ListEndOffsets(ctx, c.out)
	if err == nil {
		err = e.Error()
	}
	for p := range int32(copyPartitions) {
		end[p], stable[p] = e[c.out][p].Offset, s[c.out][p].Offset
	}
	return end, stable, err
}

// settled waits until the last transactions have ended, and returns the ends of the partitions.
func (c *copying) settled(adm *kadm.Client) (end [copyPartitions]int64, took time.Duration) {
	c.e.t.Helper()
	took = c.e.c.Eventually(mostStanding+30*time.Second, "the last transactions end", func() (err error) {
		var stable [copyPartitions]int64
		if end, stable, err = c.ends(adm); err == nil && end != stable {
			err = fmt.Errorf("%s: last stable offsets %v of %v", c.out, stable, end)
		}
		return err
	})
	return end, took
}

// watchStable reports last stable offsets that stand still for too long. Only the time counts in which no nemesis is
// active.
func watchStable(ctx context.Context, e *env, all []*copying, calm *atomic.Bool) {
	adm := kadm.NewClient(e.c.Client(kgo.RequestTimeoutOverhead(2 * time.Second)))
	type copiedPartition struct {
		c *copying
		p int
	}
	at := map[copiedPartition]int64{}
	stood := map[copiedPartition]time.Duration{}
	var worst time.Duration
	for before := time.Now(); ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-time.After(500 * time.Millisecond):
		}
		for _, c := range all {
			end, stable, err := c.ends(adm)
			if err != nil {
				continue
			}
			for p := range copyPartitions {
				w := copiedPartition{c, p}
				switch {
				case stable[p] != at[w] || stable[p] == end[p]:
					at[w], stood[w] = stable[p], 0
				case calm.Load():
					stood[w] += time.Since(before)
				}
				worst = max(worst, stood[w])
				if stood[w] > harness.Deadline(mostStanding) {
					e.l.violate(check.Violation{
						Kind:  check.NotAvailable,
						Place: fmt.Sprintf("%s-%d", c.out, p),
						What: fmt.Sprintf("the last stable offset %d stands still for %v; the end is %d", at[w],
							stood[w], end[p]),
					})
					stood[w] = 0
				}
			}
		}
		before = time.Now()
	}
	e.t.Logf("a last stable offset stood still for at most %v while the cluster was healthy", worst)
}

// startCopiers runs the instances of every kind of client until ctx ends. CHRONIK_TEST_CLIENTS selects the kinds whose
// name contains its value.
func startCopiers(ctx context.Context, e *env, members *sync.WaitGroup) (all []*copying) {
	e.t.Helper()
	compat, err := filepath.Abs("../compat")
	if err != nil {
		e.t.Fatal(err)
	}
	for _, k := range copiers {
		if !strings.Contains(k.kind, os.Getenv("CHRONIK_TEST_CLIENTS")) {
			continue
		}
		c := newCopying(e, k)
		if k.command != nil {
			if c.argv, err = k.command(compat); err != nil {
				e.t.Logf("without %s, which 'make compat' installs: %v", k.kind, err)
				continue
			}
		}
		c.start(ctx, members)
		all = append(all, c)
	}
	return all
}

// TestTransactions copies records with every kind of client while nodes are killed, frozen, restarted and cut off, and
// while clients are killed. Each record is in each output exactly once: 'make chaos WHAT=txn MINUTES=30'.
func TestTransactions(t *testing.T) {
	limit := stormTime(t)
	e := &env{t: t, rng: seed(t)}
	e.c = harness.Start(t, harness.Options{Threshold: 300, Proxied: true})
	e.l = startLoad(t, e.c, loadOptions{partitions: 4, size: 50, rate: 20 * time.Millisecond, plain: true})
	ctx, cancel := context.WithCancel(context.Background())
	var members, watcher sync.WaitGroup
	defer members.Wait()
	defer watcher.Wait()
	defer cancel()
	all := startCopiers(ctx, e, &members)
	var followers []follower
	for _, c := range all {
		followers = append(followers, c.follow(c))
	}
	var calm atomic.Bool
	watcher.Go(func() { watchStable(ctx, e, all, &calm) })
	e.healed("whole at the beginning")
	ways := slices.Concat(linkNemeses, []nemesis{
		{"kill one", killOne},
		{"kill two", killTwo},
		{"kill all", killAll},
		{"kill in succession", killInSuccession},
		{"stop and continue", stopAndContinue},
		{"rolling restart", rollingRestart},
	})
	d := &deck{}
	for began := time.Now(); time.Since(began) < limit && !t.Failed(); {
		n := d.next(e, ways)
		calm.Store(false)
		what := n.run(e)
		took := e.healed(n.name + " " + what)
		calm.Store(true)
		t.Logf("%s %s: %s: whole after %v", time.Now().UTC().Format("15:04:05.000"), n.name, what, took)
		e.between(0, 5*time.Second)
	}
	e.l.finish()
	adm := kadm.NewClient(e.c.Client())
	for _, f := range followers {
		e.c.Eventually(3*time.Minute, "the outputs are complete", func() error { return f.complete(adm) })
	}
	cancel()
	members.Wait()
	watcher.Wait()
	for _, f := range followers {
		f.judge(adm)
	}
}
