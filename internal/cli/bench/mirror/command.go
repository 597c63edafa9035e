package mirror

import (
	"context"
	"crypto/rand"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/mirror"
	"chronik/internal/cli/ui"
)

const benchMirrorLong = "Measure a mirror: the speed of a first copy beside that of `chronik bench produce` with the " +
	"same batches, and the time from the source's acknowledgement until a consumer has the record here.\n\n" +
	"The command creates a topic in both clusters and fills it at full speed, so do not use a source in production. " +
	"It deletes the topics and its mirror at the end. The source must need neither TLS nor a login."

// Command returns the command 'chronik bench mirror'.
func Command() *cobra.Command {
	var here, source connect.Bootstrap
	var out ui.Result
	var load string
	b := &Bench{Here: here.Client, Retries: &connect.RetryReason{}}
	b.Source = func(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
		return source.Client(connect.WithClientFile(ctx, nil), opts...)
	}
	c := &cobra.Command{
		Use: "mirror --from HOST:PORT", Short: "measure the speed and the delay of a mirror", Long: benchMirrorLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			rate, err := config.ParseSize(strings.TrimSuffix(load, "/s"))
			switch {
			case err != nil:
				return ui.Usagef("--load: %w", err)
			case source.Addrs == "":
				return ui.Usagef("--from is missing: want addresses of the source's brokers")
			case b.Seconds < 1 || b.Partitions < 1 || b.Bytes < 1 || b.Bytes > 128<<10:
				return ui.Usagef("want --seconds and --partitions from 1 on, and --bytes from 1 to 131072")
			}
			b.Name, b.Load, b.Progress = "bench-mirror-"+strings.ToLower(rand.Text()[:8]), int64(rate), c.ErrOrStderr()
			m, err := mirror.Open(c.Context(), &here, b.Name)
			if err != nil {
				return err
			}
			b.Create = func(ctx context.Context) error { return m.CreateSingle(ctx, source.Addrs) }
			b.Delete = m.Delete
			r, err := b.Run(c.Context())
			if err != nil {
				return err
			}
			return out.Print(c.OutOrStdout(), r, "produce here %.1f MB/s, first copy %.1f MB/s: %.2f times\n"+
				"delay at %.1f MB/s: p50 %.2f ms, p99 %.2f ms", r.Produce/1e6, r.Copy/1e6, r.Ratio, r.Load/1e6,
				r.P50Millis, r.P99Millis)
		},
	}
	here.Register(c)
	out.Register(c)
	c.Flags().StringVar(&source.Addrs, "from", "", "addresses of brokers of the source, host:port,host:port")
	c.Flags().Int32Var(&b.Partitions, "partitions", 100, "partitions of the topic")
	c.Flags().IntVar(&b.Seconds, "seconds", 10, "duration of each load")
	c.Flags().IntVar(&b.Bytes, "bytes", 1024, "size of a record")
	c.Flags().StringVar(&load, "load", "0",
		"bytes a second while the delay is measured, such as 20MB; 0: half of the slower cluster's speed")
	return c
}
