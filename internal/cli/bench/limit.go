package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"chronik/internal/cli/ui"
)

// loopResult is the result of the bare loop of one process.
type loopResult struct {
	BytesPerSecond float64 `json:"bytes_per_second"`
	FsyncP50Micros float64 `json:"fdatasync_p50_us"`
	FsyncP99Micros float64 `json:"fdatasync_p99_us"`
	Rounds         int     `json:"rounds"`
	// CPU is the CPU time of both writes, in seconds per GB.
	CPU float64 `json:"cpu_seconds_per_gb"`
}

// limitResult has the figures of one process while the others did the same. In JSON the figures of the
// bare loop are fields of the object itself.
type limitResult struct {
	loopResult
	// Single is the loop without the second file.
	Single *loopResult `json:"single_write,omitempty"`
	// Bytes per second: sent through a TCP connection on loopback with both ends in this process,
	// checksummed with CRC-32C, and copied from memory to memory.
	LoopbackTCP float64 `json:"loopback_tcp_bytes_per_second,omitempty"`
	CRC32C      float64 `json:"crc32c_bytes_per_second,omitempty"`
	MemoryCopy  float64 `json:"memory_copy_bytes_per_second,omitempty"`
	// The CPU time of the same, in seconds per GB. Other load on the machine changes it little.
	LoopbackTCPCPU float64 `json:"loopback_tcp_cpu_seconds_per_gb,omitempty"`
	CRC32CCPU      float64 `json:"crc32c_cpu_seconds_per_gb,omitempty"`
	MemoryCopyCPU  float64 `json:"memory_copy_cpu_seconds_per_gb,omitempty"`
}

// limitParts are the measurements, in the order in which they run.
var limitParts = []struct{ name, what string }{
	{"loop", "write + fdatasync, and a second write"},
	{"single", "write + fdatasync"},
	{"tcp", "TCP over loopback"},
	{"crc", "CRC-32C"},
	{"copy", "memory copy"},
}

type limitFlags struct {
	dir            string
	seconds        float64
	procs, size    int
	single, asJSON bool
	parts          []string
}

// newLimit returns the command that measures the machine itself, as a yardstick for other benchmarks.
// Its main part is the bare loop: three processes at once write 256 KiB to one
// file, fdatasync it, and write the same to a second file without fsync. A node does the same with its
// raftlog and its segments.
func newLimit() *cobra.Command {
	var f limitFlags
	c := &cobra.Command{
		Use: "limit", Short: "measure the disk, loopback TCP, checksums and memory of the machine", Args: cobra.NoArgs,
		Long: `Measure the disk, loopback TCP, checksums and memory of the machine.

Several processes do the same at the same time:

- loop: write and fdatasync to one file, and write the same bytes to a second file without fsync
- single: the loop without the second file
- tcp: send bytes through a TCP connection on loopback, with both ends in one process
- crc: compute CRC-32C of memory that is larger than the caches
- copy: copy such memory

The bytes are random and do not compress. s/GB is CPU time. --json prints an array with one element per process; the figures of the loop are its outer fields.`,
		PreRunE: func(*cobra.Command, []string) error { return f.check() },
		RunE: func(c *cobra.Command, _ []string) error {
			rs, err := f.run(c.Context())
			if err != nil {
				return err
			}
			if f.asJSON {
				return json.NewEncoder(c.OutOrStdout()).Encode(rs)
			}
			return f.print(c.OutOrStdout(), rs)
		},
	}
	c.Flags().StringVar(&f.dir, "dir", ".", "directory on the disk to measure")
	c.Flags().Float64Var(&f.seconds, "seconds", 5, "duration of each loop; the other parts take at most a second")
	c.Flags().IntVar(&f.procs, "processes", 3, "number of processes")
	ui.SizeVar(c.Flags(), &f.size, "bytes", 256<<10, "size of a write")
	c.Flags().BoolVar(&f.single, "single-write", false, "only run the loop, and without the second file")
	c.Flags().StringSliceVar(&f.parts, "parts", partNames(), "parts to run")
	c.Flags().BoolVar(&f.asJSON, "json", false, "print JSON")
	return c
}

func partNames() []string {
	var names []string
	for _, p := range limitParts {
		names = append(names, p.name)
	}
	return names
}

func (f *limitFlags) check() error {
	if f.procs < 1 || f.size < 1 {
		return errors.New("--processes and --bytes must be 1 or higher")
	}
	if !(f.seconds >= 0.001 && f.seconds <= 1e6) { // also for NaN
		return errors.New("--seconds must be between 0.001 and 1000000")
	}
	if len(f.parts) == 0 {
		return errors.New("--parts names nothing")
	}
	for _, p := range f.parts {
		if !slices.Contains(partNames(), p) {
			return fmt.Errorf("unknown part %q, want some of %s", p, strings.Join(partNames(), ","))
		}
	}
	return nil
}

// run measures one part after the other, each in all processes at once.
func (f *limitFlags) run(ctx context.Context) ([]limitResult, error) {
	tmp, err := os.MkdirTemp(f.dir, "bench-limit-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	results := make([]limitResult, f.procs)
	for _, p := range partNames() {
		switch {
		case f.single && p == "loop": // reported in the place of the loop
			err = f.part(ctx, tmp, "single", results, func(r *limitResult) { r.loopResult, r.Single = *r.Single, nil })
		case !f.single && slices.Contains(f.parts, p):
			err = f.part(ctx, tmp, p, results, func(*limitResult) {})
		}
		if err != nil {
			return nil, err
		}
	}
	return results, nil
}

// part runs one part in all processes at once, and adds the figures to results.
func (f *limitFlags) part(ctx context.Context, dir, part string, results []limitResult, then func(*limitResult)) error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	errs := make([]error, len(results))
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() {
			cmd := exec.CommandContext(ctx, exe, "bench", "loop", "--part", part, "--dir",
				filepath.Join(dir, strconv.Itoa(i)),
				"--milliseconds", strconv.Itoa(int(1000*f.seconds)), "--bytes", strconv.Itoa(f.size))
			cmd.Stderr = os.Stderr
			out, err := cmd.Output()
			if err == nil {
				err = json.Unmarshal(out, &results[i]) // keeps the fields of other parts
			}
			if err == nil {
				then(&results[i])
			}
			errs[i] = err
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// print writes a table with a row for each part and a column for each process.
func (f *limitFlags) print(w io.Writer, rs []limitResult) error {
	header := []string{"WHAT"}
	for i := range rs {
		header = append(header, fmt.Sprintf("PROCESS %d", i+1))
	}
	var rows [][]string
	line := func(what string, cell func(*limitResult) string) {
		row := []string{what}
		for i := range rs {
			row = append(row, cell(&rs[i]))
		}
		if slices.ContainsFunc(row[1:], func(s string) bool { return s != "" }) {
			rows = append(rows, row)
		}
	}
	loop := func(what string, of func(*limitResult) *loopResult) {
		line(what, func(r *limitResult) string {
			if l := of(r); l != nil && l.Rounds > 0 {
				return fmt.Sprintf("%.1f MB/s, %.2f s/GB", l.BytesPerSecond/1e6, l.CPU)
			}
			return ""
		})
		line("  fdatasync p50, p99", func(r *limitResult) string {
			if l := of(r); l != nil && l.Rounds > 0 {
				return fmt.Sprintf("%.0f, %.0f us", l.FsyncP50Micros, l.FsyncP99Micros)
			}
			return ""
		})
	}
	rate := func(what string, of func(*limitResult) (perSecond, cpu float64)) {
		line(what, func(r *limitResult) string {
			if v, cpu := of(r); v > 0 {
				return fmt.Sprintf("%.0f MB/s, %.2f s/GB", v/1e6, cpu)
			}
			return ""
		})
	}
	first := limitParts[0].what
	if f.single {
		first = limitParts[1].what
	}
	loop(first, func(r *limitResult) *loopResult { return &r.loopResult })
	loop(limitParts[1].what, func(r *limitResult) *loopResult { return r.Single })
	rate(limitParts[2].what, func(r *limitResult) (float64, float64) { return r.LoopbackTCP, r.LoopbackTCPCPU })
	rate(limitParts[3].what, func(r *limitResult) (float64, float64) { return r.CRC32C, r.CRC32CCPU })
	rate(limitParts[4].what, func(r *limitResult) (float64, float64) { return r.MemoryCopy, r.MemoryCopyCPU })
	return ui.Table(w, header, rows)
}
