//go:build linux

// Command compare measures Chronik beside Apache Kafka and NATS JetStream: clusters of the same size on one machine, in
// interleaved rounds, with the same client and data. It keeps every round's values as JSON and prints Markdown tables
// of all results that are kept; progress goes to stderr. The tables show the median of the rounds' ratios.
//
// The other servers are fetched only for a measurement, because 'go test ./...' must work with Go alone. Maven
// puts one fixed version of Kafka into the user's cache; NATS is a separate Go module.
//
// The parts workloads and fairness start each cluster once and let the clusters take turns, so Kafka needs only one
// warm-up. In the other parts, each measurement has a fresh cluster that is alone on the machine.
//
// It is a module of its own, so that the product's builds and tests do not compile it. Run it with
// 'make bench WHAT=peers ARGS=…', for example with these flags:
//
//	-docs docs    # renew the tables and charts of the manual, the README and test/suites/bench/figures.md
//	-peers chronik -build old=PROGRAM -only REGEXP    # beside another build
//	-part fairness [-only large]    # a quiet client beside heavy ones
//	-part stages -peers chronik    # the CPU time of each stage of a node
//	-part recovery [-partitions 2000 -steps kill,wipe]    # failover and rejoin
//	-part recovery -steps copy-kill,copy-slow,copy-load    # a wiped node with many bytes
//	-part recovery -steps away,missed,roll,drain    # restarts and a drain with many bytes, beside a producer
//	-part replicas [-only 'kill|roll|wipe|throughput|stored']    # two replicas beside three
//	-part degraded [-faults frozen-data,starved]    # one host has a fault
//	-part retention [-length 30m]    # p99 and memory over time
//	-part throughput,latency -peers chronik,kafka,kafka-flush,nats
//	-render    # measure nothing, print the tables
//	-bootstrap ADDRESS    # the cost of transactions on a running cluster
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"chronik/test/lib/harness/hosts"
	"chronik/test/lib/loadgen"
)

// steady is the number of seconds of full load with which a fresh cluster warms up. On two cores, Kafka's throughput
// is then up to twice what it is after 5 s, but it still grows. The part workloads waits until it grows no more.
const steady = 60

// bench is one run of the command.
type bench struct {
	dir      string // for everything that does not stay
	cache    string // for what stays between runs
	port     int
	rounds   int
	length   time.Duration
	warm     time.Duration
	slice    time.Duration // load.Slice
	fill     int64         // bytes of the restart and cold parts
	profile  string        // CPU profiles of Chronik's nodes go here
	batch    int           // load.Batch
	device   string        // the file with the counters of the data's disk; empty: it has none
	builds   builds
	only     *regexp.Regexp
	peers    []peer
	parts    []*part // the chosen ones
	part     *part
	contest  *contest // nil unless a part with turns runs
	results  *results
	most     map[string]float64 // records a second at full load, by peer
	disk     float64            // session.Disk
	round    int
	net      *hosts.Net // of new clusters; nil: loopback
	loopback bool

	window, longest time.Duration // of Kafka's warm-up in the part workloads
	backlog         int64         // the bytes that the readers of that part read
	withSyncs       bool          // Kafka takes a second turn in that part, in which it syncs
	longRun         time.Duration // of the part retention
	quietID         string        // the client id of the quiet client
	recovery        recoveryOptions
	degraded        degradedOptions
	replicas        replicasOptions
}

// part is a group of workloads that is measured together.
type part struct {
	name  string
	title string
	// once runs before the rounds.
	once func(ctx context.Context, b *bench) error
	// round measures one peer once.
	round func(ctx context.Context, b *bench, p peer) error
	// whole is set instead of the other two if the part arranges its measurements itself.
	whole func(ctx context.Context, b *bench) error
	// turns is set instead of all these if standing clusters take turns at the part's workloads.
	turns []*workload
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	var err error
	if len(os.Args) > 1 && os.Args[1] == quietCommand {
		err = beQuiet(ctx, os.Args[2:])
	} else {
		err = command(ctx)
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench peers:", err)
		os.Exit(1)
	}
}

// command does what the flags ask for.
func command(ctx context.Context) (err error) {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	b := &bench{builds: builds{{}}}
	which := flag.String("part", workloadsPart, "which workloads, separated by commas: all, "+strings.Join(names, ", "))
	only := flag.String("only", "", "of those, only workloads that match this regular expression")
	who := flag.String("peers", "chronik,kafka", "which of chronik, kafka, kafka-flush and nats take part")
	flag.Func("build", "one more Chronik as a peer: NAME=PROGRAM, or NAME for the tree's program; repeatable",
		b.builds.add)
	flag.Func("set", "a setting of chronik or of an earlier -build: NAME:KEY=VALUE; repeatable", b.builds.set)
	flag.IntVar(&b.batch, "batch", batchBytes, "the producer's largest batch in bytes; Kafka's own client has 16384")
	flag.IntVar(&b.rounds, "rounds", 0, "interleaved rounds (default 5, or 1 for the parts recovery and replicas)")
	seconds := flag.Float64("seconds", 0, "seconds of each measurement (default 5, or 2 for workloads without Kafka)")
	warm := flag.Float64("warm", steady, "seconds of the same load before the first measurement of a fresh cluster")
	flag.DurationVar(&b.window, "window", 5*time.Minute,
		"workloads: Kafka is warm when so much more load brings it no gain; 0: no warm-up")
	flag.DurationVar(&b.longest, "longest", 40*time.Minute, "workloads: the warm-up ends then, also if Kafka gains")
	flag.BoolVar(&b.withSyncs, "syncing", false, "workloads: Kafka takes a second turn, in which it syncs each write")
	flag.BoolVar(&b.loopback, "loopback", false,
		"workloads, fairness, recovery and replicas: use no network namespaces, as for a user who is not root")
	flag.Int64Var(&b.backlog, "backlog", 600_000_000, "workloads: bytes of the old records that readers read")
	flag.DurationVar(&b.longRun, "length", 30*time.Minute,
		"retention, and degraded with -faults none: the length of each peer's run")
	flag.DurationVar(&b.slice, "slice", 0,
		"the warm-up begins a new topic after so much time and deletes the old one; so the data has room in memory")
	data := flag.String("data", ".", "a directory on the disk to measure")
	flag.Int64Var(&b.fill, "bytes", 1_000_000_000, "bytes of data for cold reads and restarts")
	flag.IntVar(&b.port, "base-port", 28092, "ports from here to 310 above are used")
	flag.StringVar(&b.profile, "profile", "", "write CPU profiles of Chronik's nodes here, and traces at fixed rates")
	kept := flag.String("results", "tmp/bench-peers", "where results are kept")
	docs := flag.String("docs", "", "the manual's directory: also renew its charts, and the tables of all pages")
	least := flag.Float64("least", 0, "workloads: fail if one is worse in each round, with a median ratio below this")
	render := flag.Bool("render", false, "measure nothing, only print the tables of the results that are kept")
	running := flag.String("bootstrap", "", "measure only the transactions of the running cluster at this address")
	flag.StringVar(&b.builds[0].program, "program", "", "measure this file as chronik, and not a build of the tree")
	flag.StringVar(&b.quietID, "quiet-id", loadgen.ClientID, "fairness: the client id of the quiet client")
	b.recovery.addFlags()
	b.degraded.addFlags()
	b.replicas.addFlags()
	flag.Parse()
	if *which == recoveryPart || *which == replicasPart {
		b.rounds = cmp.Or(b.rounds, 1)
	}
	b.rounds = cmp.Or(b.rounds, enoughRounds)
	b.length, b.warm = time.Duration(*seconds*float64(time.Second)), time.Duration(*warm*float64(time.Second))
	if b.only, err = regexp.Compile(*only); err != nil {
		return err
	}
	if min(int64(b.batch), int64(b.rounds), b.backlog, int64(b.longRun)) <= 0 || b.length < 0 {
		return errors.New("-backlog, -batch, -length, -rounds and -seconds must be above 0")
	}
	if b.length == 0 {
		b.length = 5 * time.Second
		if onlyBuilds(*which, *who) && *which == workloadsPart {
			b.length = 2 * time.Second
		}
	}

	if *running != "" {
		return b.transactionsOf(ctx, *running)
	}
	if !*render {
		err = b.run(ctx, *which, *who, *data, *kept)
	}
	if err = errors.Join(err, publish(*kept, *docs)); err != nil || *least == 0 {
		return err
	}
	measured, err := summaryOf(*kept, workloadsPart)
	if err != nil {
		return err
	}
	return measured.checkLosses(*least)
}

// onlyBuilds reports whether builds of Chronik take turns without Kafka. That is done often, so it must be quick.
func onlyBuilds(which, who string) bool {
	withTurns := []string{workloadsPart, fairnessPart, stagesPart, workloadsPart + "," + fairnessPart}
	return slices.Contains(withTurns, which) && !strings.Contains(who, "kafka")
}

func (b *bench) run(ctx context.Context, which, who, data, kept string) (err error) {
	if b.parts, err = choose(which); err != nil {
		return err
	}
	if b.dir, err = os.MkdirTemp(data, "bench-peers-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.dir)) }()
	if b.dir, err = filepath.Abs(b.dir); err != nil {
		return err
	}
	if b.device, err = deviceFile(b.dir); err != nil {
		return err
	}
	machine, err := describeMachine(data)
	if err != nil {
		return err
	}
	fmt.Fprintln(os.Stderr, "machine:", machine)
	skipped, err := b.assemble(ctx, who)
	if err != nil {
		return err
	}
	withoutLoop := []string{recoveryPart, replicasPart, degradedPart, fairnessPart}
	if !onlyBuilds(which, who) && !slices.Contains(withoutLoop, which) {
		if b.disk, err = b.bareLoop(ctx); err != nil {
			return err
		}
	}
	b.most = map[string]float64{}
	defer func() { err = errors.Join(err, b.endContest()) }()
	for _, p := range b.parts {
		b.part = p
		if b.results, err = openResults(kept, p.name); err != nil {
			return err
		}
		b.results.begin(machine, b, skipped)
		fmt.Fprintf(os.Stderr, "\n%s: %s\n", p.name, p.title)
		if failed := b.measure(ctx); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", p.name, failed))
		}
		if saved := b.results.save(); saved != nil {
			return errors.Join(err, saved)
		}
		if ctx.Err() != nil {
			return errors.Join(err, ctx.Err())
		}
	}
	return err
}

// bareLoop measures the disk without a server, if Chronik takes part: its 'bench limit' does it.
func (b *bench) bareLoop(ctx context.Context) (bytesPerSecond float64, err error) {
	for _, p := range b.peers {
		c, ok := p.(*chronikPeer)
		if !ok {
			continue
		}
		out, err := exec.CommandContext(ctx, c.exe, "bench", "limit", "--parts", "loop", "--json", "--dir",
			b.dir).Output()
		if err != nil {
			return 0, fmt.Errorf("bare loop: %w", err)
		}
		var each []struct {
			BytesPerSecond float64 `json:"bytes_per_second"`
		}
		if err := json.Unmarshal(out, &each); err != nil {
			return 0, fmt.Errorf("bare loop: %w", err)
		}
		var rates []float64
		for _, e := range each {
			rates = append(rates, e.BytesPerSecond)
		}
		bytesPerSecond = median(rates)
		fmt.Fprintf(os.Stderr,
			"disk: three processes write and fdatasync %.0f MB/s each, and write the same again without\n",
			bytesPerSecond/1e6)
		break
	}
	return bytesPerSecond, nil
}

func (b *bench) measure(ctx context.Context) error {
	if b.part.turns != nil {
		return b.takeTurns(ctx)
	}
	if err := b.endContest(); err != nil {
		return err
	}

	if b.part.whole != nil {
		return b.part.whole(ctx, b)
	}
	if b.part.once != nil {
		if err := b.part.once(ctx, b); err != nil {
			return err
		}
	}
	failed := 0
	for b.round = range b.rounds {
		for _, p := range b.peers {
			err := b.part.round(ctx, b, p)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err != nil { // the others go on: hours may be behind them
				failed++
				b.noteFailure(err)
			}
		}
	}
	if failed > 0 {
		return fmt.Errorf("%d of %d measurements failed", failed, b.rounds*len(b.peers))
	}
	return nil
}

func (b *bench) noteFailure(err error) {
	fmt.Fprintln(os.Stderr, "FAILED:", err)
	why, _, _ := strings.Cut(err.Error(), "\n")
	b.results.skip(fmt.Sprintf("%s in round %d: %s", failedMark, b.round+1, why))
}

func choose(which string) ([]*part, error) {
	var chosen []*part
	for name := range strings.SplitSeq(which, ",") {
		at := slices.IndexFunc(parts, func(p *part) bool { return p.name == name })
		switch {
		case name == "all":
			chosen = append(chosen, parts...)
		case at < 0:
			return nil, fmt.Errorf("no part %q", name)
		default:
			chosen = append(chosen, parts[at])
		}
	}
	return chosen, nil
}

// assemble prepares the servers. It returns the reasons for those that are left out.
func (b *bench) assemble(ctx context.Context, who string) (skipped []string, err error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return nil, err
	}
	b.cache = filepath.Join(cache, "chronik-bench")
	all := []peer{
		&apacheKafka{cache: b.cache, dir: b.dir},
		&apacheKafka{cache: b.cache, dir: b.dir, flush: true},
		&natsPeer{dir: b.dir},
	}
	for _, p := range b.builds {
		p.dir = b.dir
		all = append(all, p)
	}
	for _, name := range b.builds.order(who) {
		at := slices.IndexFunc(all, func(p peer) bool { return p.name() == name })
		if at < 0 {
			return nil, fmt.Errorf("no peer %q", name)
		}
		err := all[at].prepare(ctx)
		if errors.Is(err, errMissing) {
			why := name + leftOut + err.Error()
			fmt.Fprintln(os.Stderr, why)
			skipped = append(skipped, why)
			continue
		}
		if err != nil {
			return nil, err
		}
		fmt.Fprintf(os.Stderr, "%s: %s\n", name, all[at].about())
		b.peers = append(b.peers, all[at])
	}
	return skipped, nil
}

// wants reports whether a workload was chosen.
func (b *bench) wants(workload string) bool { return b.only.MatchString(workload) }

// note keeps one measured value.
func (b *bench) note(p peer, workload, metric, unit string, v float64) {
	b.results.add(workload, metric, unit, p.name(), b.round+1, v)
	fmt.Fprintf(os.Stderr, "round %d  %-12s %-44s %-22s %s %s\n", b.round+1, p.name(), workload, metric, number(v),
		unit)
}

// skip records why a peer does not take part in a workload.
func (b *bench) skip(p peer, workload, why string) {
	b.results.skip(fmt.Sprintf("%s, %s: %s", p.name(), workload, why))
}
