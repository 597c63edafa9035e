package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/cli/devcluster"
)

type snapshotFlags struct {
	only       []string
	sizes      []string
	thresholds []int
	duration   time.Duration
	away       time.Duration
	rounds     int
	partitions int
	rate       int
	limit      string
	dir        string
	json       string
	docs       string
}

// snapshotParts are the measurements, in the order in which they run.
var snapshotParts = []string{"stall", "sizes", "yield", "rejoin", "thresholds"}

// report holds the results. A part that did not run is absent.
type report struct {
	When       time.Time       `json:"when"`
	CPUs       int             `json:"cpus"`
	Stall      []stallRow      `json:"stall,omitempty"`
	Sizes      []sizeRow       `json:"sizes,omitempty"`
	Yield      *yieldResult    `json:"yield,omitempty"`
	Rejoin     *rejoinResult   `json:"rejoin,omitempty"`
	Thresholds *thresholdSweep `json:"thresholds,omitempty"`
	// Load is the machine's load average when the run began. Times are longer on a busy machine.
	Load string `json:"load_average"`
}

// newSnapshot returns the command that measures the cost of checkpoints and snapshots.
func newSnapshot() *cobra.Command {
	var f snapshotFlags
	c := &cobra.Command{
		Use: "snapshot", Short: "measure the cost of snapshots on temporary clusters", Args: cobra.NoArgs,
		Long: `Measure the cost of snapshots on temporary clusters of three processes.

Tables go to stdout, progress to stderr. The parts are:

- stall: how long a capture delays apply, with a million group offsets and with ten thousand partitions
- sizes: creation, transfer and install of snapshots of different sizes
- yield: latency of producers while snapshots are taken and sent
- rejoin: a node that rejoins with many partitions
- thresholds: different values of snapshot.threshold_entries, with advice`,
		PreRunE: func(*cobra.Command, []string) error { return f.check() },
		RunE:    func(c *cobra.Command, _ []string) error { return f.run(c) },
	}
	fl := c.Flags()
	fl.StringSliceVar(&f.only, "only", snapshotParts, "parts to run")
	fl.StringSliceVar(&f.sizes, "sizes", []string{"10MB", "100MB", "1GB"}, "sizes of the snapshots (part sizes)")
	fl.IntSliceVar(&f.thresholds, "thresholds", []int{100, 1000, 10000, 50000, 100000},
		"values to compare (part thresholds)")
	fl.DurationVar(&f.duration, "duration", 15*time.Second, "duration of the load for each threshold")
	fl.DurationVar(&f.away, "away", 8*time.Second, "how long a node is stopped (part thresholds)")
	fl.IntVar(&f.rounds, "rounds", 3, "number of rounds (part yield)")
	fl.IntVar(&f.partitions, "partitions", 100, "number of partitions (part rejoin)")
	fl.IntVar(&f.rate, "rate", 500, "records per second of the producers (parts sizes, yield and rejoin)")
	fl.StringVar(&f.limit, "limit", "32MiB", "value of snapshot.max_bytes_per_second (part yield)")
	fl.StringVar(&f.dir, "dir", ".", "directory on the disk to measure")
	fl.StringVar(&f.json, "json", "", "also write the results to this file as JSON")
	fl.StringVar(&f.docs, "docs", "",
		"also write the tables into benchmarks.md of this directory, and a plot beside it")
	fl.StringVar(&f.docs, "report", "", "the same as --docs")
	return c
}

func (f *snapshotFlags) check() error {
	for _, p := range f.only {
		if !slices.Contains(snapshotParts, p) {
			return fmt.Errorf("--only %q: want some of %s", p, strings.Join(snapshotParts, ", "))
		}
	}
	for _, s := range f.sizes {
		if _, err := parseSize(s); err != nil {
			return err
		}
	}
	for _, t := range f.thresholds {
		if t < 1 {
			return fmt.Errorf("--thresholds %d: want 1 or higher", t)
		}
	}
	if f.duration < time.Second || f.away < 0 || min(f.rounds, f.partitions, f.rate) < 1 {
		return fmt.Errorf("--duration is at least 1s, --rounds, --partitions and --rate at least 1")
	}
	return nil
}

// parseSize reads a size of at least one byte.
func parseSize(text string) (int64, error) {
	n, err := config.ParseSize(strings.TrimSpace(text))
	if err == nil && n < 1 {
		err = errors.New("want a size of at least 1 byte")
	}
	if err != nil {
		return 0, fmt.Errorf("--sizes: %w", err)
	}
	return int64(n), nil
}

func (f *snapshotFlags) run(c *cobra.Command) error {
	if f.docs != "" { // fail now, not after the measurements
		if _, _, err := splitPage(filepath.Join(f.docs, benchmarksFile)); err != nil {
			return err
		}
	}
	ctx, began := c.Context(), time.Now()
	r := newReport()
	run := map[string]func(context.Context) error{
		"stall":      func(ctx context.Context) (err error) { r.Stall, err = f.stall(ctx); return err },
		"sizes":      func(ctx context.Context) (err error) { r.Sizes, err = f.measureSizes(ctx); return err },
		"yield":      func(ctx context.Context) (err error) { r.Yield, err = f.yield(ctx); return err },
		"rejoin":     func(ctx context.Context) (err error) { r.Rejoin, err = f.rejoin(ctx); return err },
		"thresholds": func(ctx context.Context) (err error) { r.Thresholds, err = f.sweep(ctx); return err },
	}
	for _, p := range snapshotParts {
		if !slices.Contains(f.only, p) {
			continue
		}
		if err := run[p](ctx); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
	}
	f.progress("took %.0f s", time.Since(began).Seconds())
	fmt.Fprint(c.OutOrStdout(), r.markdown())
	if f.json != "" {
		b, err := json.MarshalIndent(r, "", "  ")
		if err != nil {
			return err
		}
		if err := os.WriteFile(f.json, append(b, '\n'), 0o644); err != nil {
			return err
		}
	}
	if f.docs != "" {
		return r.writeDocs(f.docs)
	}
	return nil
}

// start starts a cluster of three nodes for one measurement.
func (f *snapshotFlags) start(ctx context.Context, set ...string) (*cluster, error) {
	return startCluster(ctx, devcluster.TempDir(f.dir, "bench-snapshot"), 3, set...)
}

// progress prints a line on standard error.
func (f *snapshotFlags) progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, format+"\n", args...)
}
