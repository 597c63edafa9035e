package bench

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/cli/records"
	"chronik/internal/cli/ui"
)

type compactFlags struct {
	bytes       []string
	recordBytes int
	distinct    float64
	compression string
	segment     string
	nodes       int
	rate        int
	quiet       time.Duration
	dir         string
	set         []string
	profile     string
	json        bool
}

// compactResult describes one pass. Times are in seconds.
type compactResult struct {
	Bytes   int64 `json:"bytes"` // of the segment files before the pass
	Records int   `json:"records"`
	// Left are the bytes of the segment files after it.
	Left int64 `json:"bytes_left"`
	// Read is the time to read and check the same files, also without the page cache.
	Read float64 `json:"read_seconds"`
	// ReadCPU and CPU are the processor time for reading, and that of the leader during the pass.
	ReadCPU float64 `json:"read_cpu_seconds"`
	Pass    float64 `json:"pass_seconds"`
	Ratio   float64 `json:"pass_by_read"`
	CPU     float64 `json:"cpu_seconds"`
	// Memory is by how much the pass raised the leader's resident memory.
	Memory int64 `json:"memory_bytes"`
	// Before and During are the p99 of a producer in milliseconds.
	Before float64 `json:"produce_p99_before_ms,omitempty"`
	During float64 `json:"produce_p99_during_ms,omitempty"`
}

// newCompact returns the command that measures passes of log compaction.
func newCompact() *cobra.Command {
	var f compactFlags
	c := &cobra.Command{
		Use: "compact", Short: "measure passes of log compaction on temporary clusters", Args: cobra.NoArgs,
		Long: `Measure passes of log compaction on temporary clusters.

For each size, a new cluster gets one partition of this size and compacts it. The same files are read and checked for
comparison. The files are not in the page cache, neither for the pass nor for the comparison.`,
		PreRunE: func(*cobra.Command, []string) error { return f.check() },
		RunE: func(c *cobra.Command, _ []string) error {
			return f.run(c.Context(), c.OutOrStdout(), c.ErrOrStderr())
		},
	}
	fl := c.Flags()
	fl.StringSliceVar(&f.bytes, "bytes", []string{"256MB"}, "sizes of the partition, before compression")
	ui.SizeVar(fl, &f.recordBytes, "record-bytes", 1024, "size of a record's value")
	fl.Float64Var(&f.distinct, "distinct", 0.5,
		"share of the records that remain: the number of different keys by that of records")
	fl.StringVar(&f.compression, "compression", "none", "compression of the producer: none, gzip, snappy, lz4 or zstd")
	fl.StringVar(&f.segment, "segment-bytes", "64MiB", "segment.bytes of the topic")
	fl.IntVar(&f.nodes, "nodes", 1, "number of nodes; each has a replica")
	fl.IntVar(&f.rate, "rate", 200, "records per second of a producer beside the pass, for its latency; 0: none")
	fl.DurationVar(&f.quiet, "quiet", 5*time.Second, "how long this producer runs before the pass")
	fl.StringVar(&f.dir, "dir", ".", "directory on the disk to measure")
	fl.StringArrayVar(&f.set, "set", nil, "setting of the nodes, name=value, repeatable")
	fl.StringVar(&f.profile, "profile", "",
		"write a CPU profile of the leader during the first part of the pass to this file")
	fl.BoolVar(&f.json, "json", false, "print JSON")
	return c
}

func (f *compactFlags) check() error {
	for _, size := range append([]string{f.segment}, f.bytes...) {
		if _, err := parsedSize(size); err != nil {
			return err
		}
	}
	_, known := records.Codecs[f.compression]
	switch {
	case !known:
		return fmt.Errorf("--compression %q: want none, gzip, snappy, lz4 or zstd", f.compression)
	case f.recordBytes < 1 || f.recordBytes > 512<<10:
		return fmt.Errorf("--record-bytes %d: want 1 to 524288", f.recordBytes)
	case !(f.distinct > 0 && f.distinct <= 1):
		return fmt.Errorf("--distinct %v: want a number above 0, at most 1", f.distinct)
	case f.nodes < 1 || f.nodes > 9:
		return fmt.Errorf("--nodes %d: want 1 to 9", f.nodes)
	case f.rate < 0 || f.rate > 100_000:
		return fmt.Errorf("--rate %d: want 0 to 100000", f.rate)
	case f.quiet < 0:
		return fmt.Errorf("--quiet %v: want 0 or more", f.quiet)
	}
	return nil
}

func parsedSize(text string) (int64, error) {
	n, err := config.ParseSize(text)
	if err != nil || n < 1<<20 {
		return 0, errors.Join(fmt.Errorf("%q: want a size of at least 1 MiB", text), err)
	}
	return int64(n), nil
}

func (f *compactFlags) run(ctx context.Context, out, progress io.Writer) error {
	var all []compactResult
	for _, text := range f.bytes {
		size, err := parsedSize(text)
		if err != nil {
			return err
		}
		r, err := f.measure(ctx, size, progress)
		if err != nil {
			return fmt.Errorf("%s: %w", text, err)
		}
		all = append(all, r)
	}
	if f.json {
		return ui.PrintJSON(out, all)
	}
	_, err := io.WriteString(out, compactTable(all))
	return err
}

func compactTable(all []compactResult) string {
	var b strings.Builder
	b.WriteString("| MB | records | MB left | read and check, s | pass, s | pass / read | CPU to read, s | for " +
		"the pass, s | memory, MB | produce p99 before, ms | during, ms |\n")
	b.WriteString("|" + strings.Repeat("---:|", 11) + "\n")
	for _, r := range all {
		fmt.Fprintf(&b, "| %.0f | %d | %.0f | %.2f | %.2f | %.2f | %.2f | %.2f | %.0f | %.1f | %.1f |\n",
			float64(r.Bytes)/1e6, r.Records, float64(r.Left)/1e6, r.Read, r.Pass, r.Ratio, r.ReadCPU, r.CPU,
			float64(r.Memory)/1e6, r.Before, r.During)
	}
	return b.String()
}

// write produces size bytes and returns the number of records. At first, each key appears once. The later records have
// random keys, so that every segment keeps some of its records. Values can be compressed to half of their size.
func (f *compactFlags) write(ctx context.Context, b *cluster, size int64) (count int, err error) {
	cl, err := b.client(kgo.DefaultProduceTopic(compactedTopic),
		kgo.ProducerBatchCompression(records.Codecs[f.compression]),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedBytes(64<<20))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	count = int(max(1, size/int64(f.recordBytes)))
	keys := max(1, int(float64(count)*f.distinct))
	random := rand.New(rand.NewPCG(1, 2)) // the same data in each run
	var sent kgo.FirstErrPromise
	for i := range count {
		key := i
		if i >= keys {
			key = random.IntN(keys)
		}
		value := make([]byte, f.recordBytes)
		raw := make([]byte, f.recordBytes/2)
		for j := 0; j+8 <= len(raw); j += 8 {
			binary.LittleEndian.PutUint64(raw[j:], random.Uint64())
		}
		hex.Encode(value, raw)
		cl.Produce(ctx, &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, uint64(key)), Value: value},
			sent.Promise())
	}
	if err := cl.Flush(ctx); err != nil {
		return 0, err
	}
	if err := sent.Err(); err != nil {
		return 0, fmt.Errorf("produce: %w", err)
	}
	return count, nil
}

// startBeside starts the producer whose latency shows how much a pass disturbs. Without a rate, it produces nothing.
func (f *compactFlags) startBeside(ctx context.Context, b *cluster) (*load, error) {
	if f.rate == 0 {
		return &load{began: time.Now(), stop: func() {}}, nil
	}
	if err := b.topic(ctx, "beside", 1); err != nil {
		return nil, err
	}
	return startLoad(ctx, b, loadOptions{topic: "beside", bytes: 100, perSecond: f.rate})
}
