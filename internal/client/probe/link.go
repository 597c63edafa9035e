package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/client/kafkaerr"
)

// A request has padding in a tagged field that nodes ignore. So it is larger than a packet, also with jumbo frames.
const (
	paddingTag   = 10_000
	paddingBytes = 10 << 10
)

// ErrOtherNode means that the address of a node leads to another node, perhaps of another cluster.
var ErrOtherNode = errors.New("another node answers there")

// Nodes returns all nodes with their addresses for the listener at which it asks. Kafka's Metadata would leave out
// those that are down or degraded.
func Nodes(ctx context.Context, broker kmsg.Requestor) ([]api.Node, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	var nodes []api.Node
	for _, b := range resp.Brokers {
		n := api.Node{ID: b.NodeID, Cluster: resp.ClusterID, Alive: !b.IsFenced}
		n.Kafka = net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))
		if b.Rack != nil {
			n.Rack = *b.Rack
		}
		nodes = append(nodes, n)
	}
	return nodes, kafkaerr.FromCode("the list of nodes", resp.ErrorCode, resp.ErrorMessage)
}

// Reach connects to a node, logs in, and sends it a large request. That needs no permission.
func Reach(ctx context.Context, opts []kgo.Opt, n api.Node, timeout time.Duration) error {
	l := &link{opts: opts, addr: n.Kafka}
	defer l.close()
	return l.reach(ctx, n, timeout)
}

// link sends requests to one address, and never to another one. One goroutine uses it at a time.
type link struct {
	opts   []kgo.Opt
	addr   string
	client *kgo.Client // nil before the first request
}

// Request implements kmsg.Requestor. It tries twice, because the node may have closed the connection.
func (l *link) Request(ctx context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	if l.client == nil {
		own := []kgo.Opt{kgo.SeedBrokers(l.addr), kgo.ClientID(api.ProbeClientID), kgo.DisableClientMetrics()}
		if l.client, err = kgo.NewClient(slices.Concat(l.opts, own)...); err != nil {
			return nil, err
		}
	}
	broker := l.client.SeedBrokers()[0]
	resp, err = broker.Request(ctx, req)
	if _, refused := errors.AsType[*kerr.Error](err); err != nil && !refused && ctx.Err() == nil {
		resp, err = broker.Request(ctx, req)
	}
	if err != nil {
		l.close() // its other connections may hang, too
	}
	return resp, err
}

// close ends the connections. The next request makes a new one.
func (l *link) close() {
	if l.client != nil {
		l.client.Close()
		l.client = nil
	}
}

func (l *link) reach(ctx context.Context, n api.Node, timeout time.Duration) error {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = api.ProbeClientID, "1"
	req.ClusterID, req.NodeID = &n.Cluster, n.ID
	req.UnknownTags.Set(paddingTag, make([]byte, paddingBytes))
	return within(ctx, timeout, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, l)
		if err != nil {
			return err
		}
		if resp.ErrorCode == kerr.RebootstrapRequired.Code {
			return ErrOtherNode
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// within gives f a time limit, and names it in the error.
func within(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := f(ctx)
	if ctx.Err() != nil && errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("no response within %v", limit)
	}
	return err
}
