package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/config"
	"chronik/internal/server/operate"
)

// adminTimeout limits administrative requests, because a cluster without a majority never answers them.
const adminTimeout = 30 * time.Second

// bootstrap is the flags of all client commands that select the cluster.
type bootstrap struct {
	addrs string
	file  string // readClientFile reads it
	local string // a data directory
}

const defaultBootstrap = "127.0.0.1:9092"

func (b *bootstrap) register(c *cobra.Command) {
	c.PersistentFlags().StringVar(&b.addrs, "bootstrap", "",
		"addresses of one or more brokers, host:port,host:port; default: those of the client file, then "+
			"CHRONIK_BOOTSTRAP, then "+defaultBootstrap)
	c.PersistentFlags().StringVar(&b.file, "client", "",
		"a client file of Java or librdkafka with the settings for TLS and the login; default: CHRONIK_CLIENT")
}

// registerLocal also registers --local, for commands that need no leader of a partition: only one node answers.
func (b *bootstrap) registerLocal(c *cobra.Command) {
	b.register(c)
	c.PersistentFlags().StringVar(&b.local, "local", "",
		"connect as a superuser to the node on this machine with this data directory")
}

// seeds returns the addresses of the flag, else of the environment, else the default.
func (b *bootstrap) seeds() ([]string, error) {
	if b.addrs == "" {
		b.addrs = os.Getenv("CHRONIK_BOOTSTRAP")
	}
	if b.addrs == "" {
		b.addrs = defaultBootstrap
	}
	var seeds []string
	addrs, err := config.Plain(b.addrs)
	if err != nil {
		return nil, usagef("--bootstrap or CHRONIK_BOOTSTRAP: %w", err)
	}
	for _, s := range config.List(addrs) {
		if s != "" {
			seeds = append(seeds, s)
		}
	}
	if len(seeds) == 0 {
		return nil, usagef("--bootstrap %q names no broker", b.addrs)
	}
	return seeds, nil
}

// client returns a connected client with the additional options opts. It fails after ten seconds without an answer.
func (b *bootstrap) client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	f := clientFileOf(ctx)
	if b.addrs == "" && f != nil {
		b.addrs = f.Bootstrap
	}
	seeds, err := b.seeds()
	if err != nil {
		return nil, err
	}
	base := []kgo.Opt{kgo.ClientID("chronik-cli"), kgo.MetadataMinAge(100 * time.Millisecond)}
	switch {
	case b.local != "":
		base, seeds = append(base, localOptions(b.local)...), []string{localSeed}
	case f != nil:
		// the dialer uses TLS itself
		base = slices.Concat(base, f.Options(), []kgo.Opt{kgo.DialTLSConfig(nil), kgo.Dialer(dialWith(f.TLS))})
	default:
		base = append(base, kgo.Dialer(dialWith(nil)))
	}
	if err := kgo.ValidateOpts(slices.Concat(base, opts, []kgo.Opt{kgo.SeedBrokers(seeds...)})...); err != nil {
		return nil, usagef("--bootstrap %s: %w", b.addrs, err)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	found, errs := firstAnswer(ctx, len(seeds), headStart, func(ctx context.Context, i int) (*kgo.Client, error) {
		return connect(ctx, append(slices.Clone(base), kgo.SeedBrokers(seeds[i])))
	}, (*kgo.Client).Close)
	if found == nil {
		return nil, b.noBroker(f, seeds, errs)
	}
	if len(opts) == 0 {
		return found, nil
	}
	defer found.Close()
	cl, err := connect(ctx, slices.Concat(base, opts,
		[]kgo.Opt{kgo.SeedBrokers(found.OptValue(kgo.SeedBrokers).([]string)...)}))
	if err != nil {
		return nil, b.noBroker(f, seeds, []error{err})
	}
	return cl, nil
}

// connect returns a client to which a broker has answered.
func connect(ctx context.Context, opts []kgo.Opt) (*kgo.Client, error) {
	cl, err := kgo.NewClient(opts...)
	if err != nil {
		return nil, err
	}
	if err := ping(ctx, cl); err != nil {
		cl.Close()
		return nil, err
	}
	return cl, nil
}

// ping returns nil once a broker has answered. It ends with ctx, which Client.Ping does not while it connects.
func ping(ctx context.Context, cl *kgo.Client) error {
	answer := make(chan error, 1)
	go func() { answer <- cl.Ping(ctx) }()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// operate runs f with the cluster, for at most adminTimeout.
func (b *bootstrap) operate(c *cobra.Command, f func(context.Context, *operate.Cluster) error) error {
	return b.withClient(c, func(ctx context.Context, cl *kgo.Client) error { return f(ctx, operate.New(cl, nil)) })
}

// withClient is operate for other requests.
func (b *bootstrap) withClient(c *cobra.Command, f func(context.Context, *kgo.Client) error) error {
	ctx, cancel := context.WithTimeout(c.Context(), adminTimeout)
	defer cancel()
	cl, err := b.client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err = f(ctx, cl); err != nil && c.Context().Err() == nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("no answer within %v: %w", adminTimeout, errors.Join(err, context.DeadlineExceeded))
	}
	return err
}

// awaitTopic waits until the topic has a leader, and returns the number of its partitions. With create, the
// request creates an unknown topic if topic.auto_create is set.
func awaitTopic(ctx context.Context, cl *kgo.Client, topic string, create bool) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	began := time.Now()
	for last := error(nil); ; {
		req := metadataRequest(topic)
		req.AllowAutoTopicCreation = create
		resp, err := req.RequestWith(ctx, cl)
		switch {
		case err != nil && last != nil && ctx.Err() != nil:
			return 0, fmt.Errorf("topic %s: %w", topic, last)
		case err != nil:
			return 0, fmt.Errorf("topic %s: %w", topic, err)
		}
		if last = topicError(resp); last == nil {
			return len(resp.Topics[0].Partitions), nil
		}
		// the topic may be new, and this broker learns of it in a moment
		fresh := errors.Is(last, kerr.UnknownTopicOrPartition) && time.Since(began) < time.Second
		if !fresh && (errors.Is(last, kerr.UnknownTopicOrPartition) || !kerr.IsRetriable(last)) {
			return 0, fmt.Errorf("topic %s: %w", topic, last)
		}
		if pause(ctx, 50*time.Millisecond) != nil {
			return 0, fmt.Errorf("topic %s: %w", topic, last)
		}
	}
}

func metadataRequest(topic string) *kmsg.MetadataRequest {
	req, t := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	req.Topics = append(req.Topics, t)
	return req
}

func topicError(resp *kmsg.MetadataResponse) error {
	if len(resp.Topics) != 1 {
		return kerr.UnknownTopicOrPartition
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return err
	}
	for _, p := range resp.Topics[0].Partitions {
		if p.Leader >= 0 {
			return nil // one leader is enough: the client waits for the others
		}
	}
	return kerr.LeaderNotAvailable
}

// listing holds the flags that select a table or JSON.
type listing struct {
	json   bool
	output outputFormat
}

// outputFormat is the value of -o: wide or json.
type outputFormat string

func (o *outputFormat) String() string { return string(*o) }
func (o *outputFormat) Type() string   { return "format" }

func (o *outputFormat) Set(s string) error {
	if s != "wide" && s != "json" {
		return fmt.Errorf("want wide or json")
	}
	*o = outputFormat(s)
	return nil
}

func (l *listing) register(c *cobra.Command) {
	c.Flags().BoolVar(&l.json, "json", false, "print JSON")
	c.Flags().VarP(&l.output, "output", "o", "wide: more columns; json: the same as --json")
}

func (l *listing) wide() bool   { return l.output == "wide" }
func (l *listing) asJSON() bool { return l.json || l.output == "json" }

func (l *listing) print(w io.Writer, value any, header []string, rows [][]string) error {
	if l.asJSON() {
		enc := json.NewEncoder(w)
		enc.SetIndent("", "  ")
		return enc.Encode(value)
	}
	return table(w, header, rows)
}

// printWide is print with columns that only -o wide shows. They are the last ones of each row.
func (l *listing) printWide(w io.Writer, value any, header, extra []string, rows [][]string) error {
	if l.asJSON() {
		return l.print(w, value, nil, nil)
	}
	return l.table(w, header, extra, rows)
}

func (l *listing) table(w io.Writer, header, extra []string, rows [][]string) error {
	if l.wide() {
		return table(w, slices.Concat(header, extra), rows)
	}
	for i := range rows {
		rows[i] = rows[i][:len(header)]
	}
	return table(w, header, rows)
}

// listCommand is a command that lists things of the cluster.
type listCommand[T any] struct {
	short string
	// ask returns the things. With an error, they are those of the nodes that answer.
	ask func(*operate.Cluster, context.Context) ([]T, error)
	// row has the columns of header, and those of extra that only -o wide shows.
	header, extra []string
	row           func(*T) []string
}

func (lc *listCommand[T]) command(b *bootstrap) *cobra.Command {
	var l listing
	c := &cobra.Command{
		Use: "list", Short: lc.short, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return b.operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				list, err := lc.ask(cl, ctx)
				if list == nil {
					return err
				}
				var rows [][]string
				for i := range list {
					rows = append(rows, lc.row(&list[i]))
				}
				return firstErr(l.printWide(c.OutOrStdout(), list, lc.header, lc.extra, rows), err)
			})
		},
	}
	l.register(c)
	return c
}

// result is the --json flag of a command that changes something. Without it, the command prints a line of text.
type result struct{ json bool }

func (r *result) register(c *cobra.Command) {
	c.Flags().BoolVar(&r.json, "json", false, "print JSON")
}

func (r *result) print(w io.Writer, value any, format string, args ...any) error {
	if r.json {
		return (&listing{json: true}).print(w, value, nil, nil)
	}
	text := fmt.Sprintf(format, args...)
	if text != "" && !strings.HasSuffix(text, "\n") {
		text += "\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

func table(w io.Writer, header []string, rows [][]string) error {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(tw, strings.Join(header, "\t"))
	for _, r := range rows {
		fmt.Fprintln(tw, strings.Join(r, "\t"))
	}
	return tw.Flush()
}

// orDash returns s, or a dash if s is empty.
func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// pause waits for d. It returns an error if ctx ends before.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// either returns one of two texts.
func either(first bool, a, b string) string {
	if first {
		return a
	}
	return b
}

// firstErr returns the first non-nil error.
func firstErr(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// isCanceled reports whether err is an interrupt by the user.
func isCanceled(err error) bool { return errors.Is(err, context.Canceled) }
