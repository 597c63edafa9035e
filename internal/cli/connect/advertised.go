package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/probe"
)

// diagnoseTimeout limits each of the two steps of ExplainAdvertised, which delay the error of a command.
const diagnoseTimeout = 2 * time.Second

const advertisedHint = "after the bootstrap address, clients connect to the address that each node advertises. Set " +
	"kafka.advertised to one that leads to the node from here, or add a listener to kafka.listeners; a tunnel must " +
	"forward the advertised address"

// ExplainAdvertised replaces the connection error of a command with its cause, if the bootstrap address answers and the
// advertised addresses are wrong. That is usual behind a tunnel, NAT or a container's published port. It also says
// what answers at a bootstrap address that is not a broker's.
func ExplainAdvertised(c *cobra.Command, err error) error {
	if wrongPort := explainWrongPort(c.Context(), err); wrongPort != nil {
		return wrongPort
	}
	bootstrap := c.Flag("bootstrap")
	if bootstrap == nil || !mayBeMisdirected(err) {
		return err
	}
	for _, name := range []string{"local", "admin"} { // these use no advertised Kafka address
		if f := c.Flag(name); f != nil && f.Value.String() != "" {
			return err
		}
	}

	b := &Bootstrap{Addrs: bootstrap.Value.String()}
	cause, advice := b.checkAdvertised(c.Context()), advertisedHint
	if cause == "" {
		return err
	}
	if c.Flag("admin") != nil {
		advice += ". Until then, this command works with --admin HOST:PORT"
	}
	return &hint.Error{Msg: cause, Err: err, Hint: advice}
}

// WatchAdvertised is for commands that retry for a long time. It returns an option for their clients. After the first
// failed connection to a node, it checks the advertised addresses once, and warns if they are wrong.
func (b *Bootstrap) WatchAdvertised(c *cobra.Command) (_ kgo.Opt, stop func()) {
	ctx, cancel := context.WithCancel(c.Context())
	failed, own := make(connectFailures, 1), &Bootstrap{Addrs: b.Addrs, Local: b.Local}
	var running sync.WaitGroup
	running.Go(func() {
		select {
		case <-ctx.Done():
		case <-failed:
			if cause := own.checkAdvertised(ctx); cause != "" {
				ui.Warn(c.ErrOrStderr(), cause+"; "+advertisedHint)
			}
		}
	})
	return kgo.WithHooks(failed), func() {
		cancel()
		running.Wait()
	}
}

// connectFailures gets a value when a client cannot connect to an advertised address.
type connectFailures chan struct{}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (f connectFailures) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil || broker.NodeID < 0 { // a bootstrap address has a negative id
		return
	}
	select {
	case f <- struct{}{}:
	default:
	}
}

// mayBeMisdirected reports whether err may come from a connection after the first one.
func mayBeMisdirected(err error) bool {
	if _, first := errors.AsType[*NoBrokerError](err); first {
		return false
	}
	_, network := errors.AsType[*net.OpError](err)
	return network || errors.Is(err, io.EOF) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(kafkaerr.Typed(err), kafkaerr.ErrConnectionDied)
}

// checkAdvertised tries the address of each node, and returns what is wrong with them, or "".
func (b *Bootstrap) checkAdvertised(ctx context.Context) string {
	seeds, opts, err := b.Options(ctx)
	if err != nil || b.Local != "" {
		return ""
	}

	nodes := slices.DeleteFunc(b.knownNodes(ctx), func(n api.Node) bool { return !n.Alive })
	errs := task.Map(nodes, func(n api.Node) error { return probe.Reach(ctx, opts, n, diagnoseTimeout) })
	if ctx.Err() != nil {
		return ""
	}
	return misadvertised(nodes, errs, seeds)
}

// knownNodes returns all nodes as the first broker that answers sees them. It is nil if none answers soon.
func (b *Bootstrap) knownNodes(ctx context.Context) []api.Node {
	seeds, opts, err := b.Options(ctx)
	if err != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	nodes, _ := firstAnswer(ctx, len(seeds), headStart, func(ctx context.Context, i int) ([]api.Node, error) {
		cl, err := answering(ctx, seeds[i], opts)
		if err != nil {
			return nil, err
		}
		defer cl.Close()
		return probe.Nodes(ctx, cl.SeedBrokers()[0])
	}, nil)
	return nodes
}

// misadvertised judges the attempts to reach the nodes. errs[i] is the result for nodes[i].
func misadvertised(nodes []api.Node, errs []error, seeds []string) string {
	if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, probe.ErrOtherNode) }); i >= 0 {
		return fmt.Sprintf("node %d advertises %s, where another cluster or node answers", nodes[i].ID, nodes[i].Kafka)
	}

	// One unreachable node among reachable ones has more likely failed. And a bootstrap address has just answered.
	isSeed := func(n api.Node) bool { return slices.Contains(seeds, n.Kafka) }
	if len(nodes) == 0 || slices.Contains(errs, nil) || slices.ContainsFunc(nodes, isSeed) {
		return ""
	}
	return fmt.Sprintf("node %d advertises %s, which is unreachable from here", nodes[0].ID, nodes[0].Kafka)
}
