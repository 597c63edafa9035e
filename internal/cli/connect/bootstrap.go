// Package connect finds a cluster from the flags of a command, and sends requests to its brokers and its admin
// addresses. It also knows the advice on their errors.
package connect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
)

// AdminTimeout limits administrative requests, because a cluster without a majority never answers them.
const AdminTimeout = 30 * time.Second

// Bootstrap is the flags of all client commands that select the cluster.
type Bootstrap struct {
	Addrs string
	file  string // ResolveTarget reads it
	Local string // a data directory
	// Watch, unless nil, wraps each connection of a client. It sees the bytes without TLS.
	Watch func(net.Conn) net.Conn
}

// DefaultBootstrap is the address of a node with the default settings.
const DefaultBootstrap = "127.0.0.1:9092"

// Seeds returns the addresses of the brokers. It knows the command's Target only after Options or Client.
func (b *Bootstrap) Seeds() ([]string, error) {
	if b.Addrs == "" {
		b.Addrs, _ = bootstrapOf(nil)
	}
	if _, err := config.Plain(b.Addrs); err != nil {
		return nil, ui.Usagef("--bootstrap or CHRONIK_BOOTSTRAP: %w", err)
	}
	seeds := seedsOf(b.Addrs)
	if len(seeds) == 0 {
		return nil, ui.Usagef("--bootstrap %q names no broker", b.Addrs)
	}
	return seeds, nil
}

// Options returns the first addresses of a client, and its options for TLS and authentication.
func (b *Bootstrap) Options(ctx context.Context) ([]string, []kgo.Opt, error) {
	f := ClientFileOf(ctx)
	b.Addrs = cmp.Or(b.Addrs, TargetOf(ctx).Bootstrap)
	seeds, err := b.Seeds()
	if err != nil {
		return nil, nil, err
	}
	base := []kgo.Opt{
		kgo.ClientID("chronik-cli"), kgo.MetadataMinAge(100 * time.Millisecond), kgo.MaxVersions(kafkaext.Versions()),
		changeHooks(ctx),
	}
	switch {
	case b.Local != "":
		base, seeds = append(base, b.localOptions()...), []string{localSeed}
	case f != nil:
		// the dialer uses TLS itself
		base = slices.Concat(base, f.Options(), []kgo.Opt{kgo.DialTLSConfig(nil), b.dialer(dialWith(f.TLS))})
	default:
		base = append(base, b.dialer(dialWith(nil)))
	}
	return seeds, base, nil
}

// dialer returns the option with which a client opens its connections.
func (b *Bootstrap) dialer(dial func(ctx context.Context, network, addr string) (net.Conn, error)) kgo.Opt {
	watch := b.Watch
	return kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil || watch == nil {
			return conn, err
		}
		return watch(conn), nil
	})
}

// Client returns a connected client with the additional options opts. It fails after ten seconds without an answer.
func (b *Bootstrap) Client(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error) {
	f := ClientFileOf(ctx)
	seeds, base, err := b.Options(ctx)
	if err != nil {
		return nil, err
	}
	if err := kgo.ValidateOpts(slices.Concat(base, opts, []kgo.Opt{kgo.SeedBrokers(seeds...)})...); err != nil {
		return nil, ui.Usagef("--bootstrap %s: %w", b.Addrs, err)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	found, err := b.firstSeed(ctx, seeds, base)
	if err != nil || len(opts) == 0 {
		return found, err
	}
	defer found.Close()
	seed := found.OptValue(kgo.SeedBrokers).([]string)[0]
	cl, err := answering(ctx, seed, slices.Concat(base, opts))
	if err != nil {
		err = fmt.Errorf("it has answered once, but not on a second connection: %w", err)
		return nil, b.noBroker(f, []string{seed}, []error{err})
	}
	return cl, nil
}

// firstSeed returns a client for the first of the seeds that answer, unless these are of different clusters. A silent
// one delays it by headStart, and is not compared.
func (b *Bootstrap) firstSeed(ctx context.Context, seeds []string, opts []kgo.Opt) (*kgo.Client, error) {
	answers, errs := allAnswers(ctx, len(seeds), headStart, func(ctx context.Context, i int) (seedAnswer, error) {
		return askSeed(ctx, seeds, i, opts)
	}, func(late seedAnswer) { late.client.Close() })
	first := slices.Index(errs, nil)
	if first < 0 {
		return nil, b.bootstrapError(ClientFileOf(ctx), seeds, errs)
	}

	ids := make([]string, len(seeds))
	for i, a := range answers {
		ids[i] = a.cluster
		if i != first && errs[i] == nil {
			a.client.Close()
		}
	}
	if err := oneCluster(seeds, ids); err != nil {
		answers[first].client.Close()
		return nil, hint.With(err, "give the addresses of only one. If a node has founded a cluster of its own, see "+
			"docs/operate/runbooks.md#a-node-refuses-its-peers")
	}
	return answers[first].client, nil
}

// answering returns a client to which the broker at seed has answered.
func answering(ctx context.Context, seed string, opts []kgo.Opt) (*kgo.Client, error) {
	steps := &progress{since: time.Now()}
	cl, err := kgo.NewClient(append(slices.Clone(opts), kgo.SeedBrokers(seed), kgo.WithHooks(steps))...)
	if err != nil {
		return nil, err
	}
	if err := ping(ctx, cl); err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			err = steps.explain(seed, err)
		}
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

// Operate runs f with the cluster, for at most AdminTimeout.
func (b *Bootstrap) Operate(c *cobra.Command, f func(context.Context, *operate.Cluster) error) error {
	return b.WithClient(c, func(ctx context.Context, cl *kgo.Client) error { return f(ctx, operate.New(cl, nil)) })
}

// Operated is Operate for a function with a result.
func Operated[A any](
	c *cobra.Command, b *Bootstrap, f func(context.Context, *operate.Cluster) (A, error),
) (answer A, _ error) {
	err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
		answer, err = f(ctx, cl)
		return err
	})
	return answer, err
}

// WithClient is Operate for other requests.
func (b *Bootstrap) WithClient(c *cobra.Command, f func(context.Context, *kgo.Client) error) error {
	ctx, cancel := context.WithTimeout(c.Context(), AdminTimeout)
	defer cancel()
	cl, err := b.Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	if err = f(ctx, cl); err != nil && c.Context().Err() == nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("no response within %v: %w", AdminTimeout, api.Mark(err, context.DeadlineExceeded))
	}
	return err
}

// AwaitTopic waits until the topic has a leader, and returns the number of its partitions. With create, the
// request creates an unknown topic if topic.auto_create is set.
func AwaitTopic(ctx context.Context, cl *kgo.Client, topic string, create bool) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	began := time.Now()
	for last := error(nil); ; {
		req := MetadataRequest(topic)
		req.AllowAutoTopicCreation = create
		resp, err := req.RequestWith(ctx, cl)
		switch {
		case err != nil && last != nil && ctx.Err() != nil:
			return 0, fmt.Errorf("topic %s: %w", topic, last)
		case err != nil:
			return 0, fmt.Errorf("topic %s: %w", topic, err)
		}
		if last = TopicError(resp); last == nil {
			return len(resp.Topics[0].Partitions), nil
		}
		if errors.Is(last, kerr.PolicyViolation) { // the response has no text
			return 0, hint.With(fmt.Errorf("topic %s was not created: %w", topic, last),
				"a node may be at its limit of replicas; 'chronik topic create' gives the reason")
		}
		// the topic may be new, and this broker learns of it in a moment
		fresh := errors.Is(last, kerr.UnknownTopicOrPartition) && time.Since(began) < time.Second
		if !fresh && (errors.Is(last, kerr.UnknownTopicOrPartition) || !kerr.IsRetriable(last)) {
			return 0, fmt.Errorf("topic %s: %w", topic, last)
		}
		if !task.Sleep(ctx, 50*time.Millisecond) {
			return 0, fmt.Errorf("topic %s: %w", topic, last)
		}
	}
}

// MetadataRequest returns a request for the metadata of one topic.
func MetadataRequest(topic string) *kmsg.MetadataRequest {
	req, t := kmsg.NewPtrMetadataRequest(), kmsg.NewMetadataRequestTopic()
	t.Topic = &topic
	req.Topics = append(req.Topics, t)
	return req
}

// TopicError returns the error in the answer to a MetadataRequest. A topic without any leader has one, too.
func TopicError(resp *kmsg.MetadataResponse) error {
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

// ListCommand is a command that lists things of the cluster.
type ListCommand[T any] struct {
	Short string
	// Ask returns the things. With an error, they are those of the nodes that answer.
	Ask func(*operate.Cluster, context.Context) ([]T, error)
	// Row has the columns of Header, and those of Extra that only -o wide shows.
	Header, Extra []string
	Row           func(*T) []string
}

// Command returns the command, whose name is list.
func (lc *ListCommand[T]) Command(b *Bootstrap) *cobra.Command {
	var l ui.Listing
	c := &cobra.Command{
		Use: "list", Short: lc.Short, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				list, err := lc.Ask(cl, ctx)
				if list == nil {
					return err
				}
				var rows [][]string
				for i := range list {
					rows = append(rows, lc.Row(&list[i]))
				}
				return cmp.Or(l.PrintWide(c.OutOrStdout(), list, lc.Header, lc.Extra, rows), err)
			})
		},
	}
	l.Register(c)
	return c
}
