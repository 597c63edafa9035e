package bench

import (
	"encoding/json"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"chronik/internal/base/config"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/stores"
)

type tierFlags struct {
	bytes, segment          string
	size, segmentSize       int64 // of bytes and segment
	partitions, recordBytes int
	nodes, parallel, rounds int
	store, dir              string
	set                     []string
	json                    bool
}

// TierResult has the speeds in bytes a second. They are those of the round with the median Ratio.
type TierResult struct {
	Bytes   int64 `json:"bytes"` // of the remote segments
	Objects int   `json:"objects"`
	// Plain is the speed of parallel requests for whole objects, and Cold that of the consumer.
	Plain float64 `json:"plain_bytes_per_second"`
	Cold  float64 `json:"cold_bytes_per_second"`
	Ratio float64 `json:"cold_by_plain"`
}

// newTier returns the command that measures how fast a consumer reads from the object store.
func newTier() *cobra.Command {
	var f tierFlags
	c := &cobra.Command{
		Use: "tier", Short: "measure reads from the object store on a temporary cluster", Args: cobra.NoArgs,
		Long: `Measure reads from the object store on a temporary cluster.

A new cluster gets a tiered topic and moves its segments to the store. One consumer reads them. For comparison, the same
objects are read with plain parallel requests. The files of a directory store are not in the page cache for either. At
the end, the command removes its objects.`,
		PreRunE: func(*cobra.Command, []string) error { return f.check() },
		RunE: func(c *cobra.Command, _ []string) error {
			r, err := f.measure(c.Context(), c.ErrOrStderr())
			if err != nil {
				return err
			}
			return f.print(c.OutOrStdout(), r)
		},
	}
	fl := c.Flags()
	fl.StringVar(&f.bytes, "bytes", "4GB", "size of the topic")
	fl.StringVar(&f.segment, "segment-bytes", "32MiB", "segment.bytes of the topic")
	fl.IntVar(&f.partitions, "partitions", 12, "partitions of the topic")
	ui.SizeVar(fl, &f.recordBytes, "record-bytes", 16<<10, "size of a record's value")
	fl.IntVar(&f.nodes, "nodes", 1, "number of nodes; each partition has one replica")
	fl.IntVar(&f.parallel, "parallel", 12, "number of plain requests at the same time")
	fl.IntVar(&f.rounds, "rounds", 3, "how often both read everything")
	fl.StringVar(&f.store, "store", "", "URL as in object_store.url; default: a directory in --dir")
	fl.StringVar(&f.dir, "dir", ".", "directory for the nodes")
	fl.StringArrayVar(&f.set, "set", nil, "setting of the nodes, name=value, repeatable")
	fl.BoolVar(&f.json, "json", false, "print JSON")
	return c
}

func (f *tierFlags) check() error {
	for _, n := range []struct {
		name        string
		value, most int
	}{
		{"partitions", f.partitions, 1000},
		{"record-bytes", f.recordBytes, 512 << 10},
		{"nodes", f.nodes, 9},
		{"parallel", f.parallel, 64},
		{"rounds", f.rounds, 100},
	} {
		if n.value < 1 || n.value > n.most {
			return fmt.Errorf("--%s %d: want 1 to %d", n.name, n.value, n.most)
		}
	}
	segment, err := config.ParseSize(f.segment)
	if err != nil || segment < 1<<20 || segment > 1<<30 {
		return fmt.Errorf("--segment-bytes %q: want a size from 1MiB to 1GiB", f.segment)
	}
	f.segmentSize = int64(segment)
	least := 4 * f.segmentSize * int64(f.partitions)
	size, err := config.ParseSize(f.bytes)
	if f.size = int64(size); err != nil || f.size < least {
		return fmt.Errorf("--bytes %q: want a size of at least %d MiB, four segments for each partition", f.bytes,
			least>>20)
	}
	if f.store == "" {
		return nil
	}
	_, err = stores.Open(f.store, stores.Options{})
	return err
}

func (f *tierFlags) print(out io.Writer, r TierResult) error {
	if f.json {
		return json.NewEncoder(out).Encode(r)
	}
	_, err := fmt.Fprintf(out, "%.0f MB in %d objects: plain requests %.0f MB/s, one consumer %.0f MB/s: %.0f %%\n",
		float64(r.Bytes)/1e6, r.Objects, r.Plain/1e6, r.Cold/1e6, 100*r.Ratio)
	return err
}
