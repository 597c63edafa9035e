// Package probe writes and reads through each node, as a client does.
//
// Its topic has a partition for each node, with that node as the preferred leader. The partitions have ordinary
// replicas, so they neither stop with a node nor hold up a drain. A node that leads none of them is only reached. Each
// node has connections of its own, and is itself asked what it leads. So no node's result depends on reaching another.
//
// A probe that runs as a service complains about nodes that it does not reach. Package server/complaints weighs that.
package probe

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

// DefaultTimeout is the usual value of Options.Timeout.
const DefaultTimeout = 2 * time.Second

const (
	// roundEvery is the time between two checks of a node.
	roundEvery = time.Second
	// changeTimeout limits a change of the topic, and the wait for its new leaders.
	changeTimeout = 10 * time.Second
	// outlineTimeout limits the search for the admin addresses, which a firewall may hide.
	outlineTimeout = 5 * time.Second
)

// Options configure a Probe. All are required.
type Options struct {
	Seeds []string
	// Kafka has the options for TLS and the login.
	Kafka []kgo.Opt
	// Timeout limits each step of a check.
	Timeout time.Duration
	// Outline returns the nodes with their admin addresses. Checks work without them.
	Outline func(context.Context) (*api.Cluster, error)
	// Complain sends a request to the admin address of a node.
	Complain func(context.Context, api.Node, adminapi.Request[api.ComplaintReceipt]) (api.ComplaintReceipt, error)
	Log      *slog.Logger
}

// Probe checks the nodes of one cluster. Call Prepare first, and then Once or Run.
type Probe struct {
	opt     Options
	name    string
	metrics *metrics
	// links are by node. Only the goroutine of the rounds uses the map.
	links map[int32]*link

	mu sync.Mutex // the values below are replaced, and never changed
	known
}

// known is what a probe has found out last.
type known struct {
	nodes []api.Node
	// outline is nil until an admin address has answered. outlineErr is the error of the last attempt.
	outline    *api.Cluster
	outlineErr error
	// changed is set if the topic did not fit the nodes. topicErr is the reason why it still does not.
	changed  bool
	topicErr error
	results  []Result
	// failing has the time since which the probe reaches a majority, but not this node.
	failing map[int32]time.Time
}

// New returns a probe that has sent nothing yet.
func New(opt Options) *Probe {
	return &Probe{opt: opt, name: rand.Text(), metrics: newMetrics(), links: map[int32]*link{}}
}

func (p *Probe) now() known {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.known
}

// Prepare finds the nodes, and makes the topic fit them. It fails only if no node answers.
func (p *Probe) Prepare(ctx context.Context) error {
	l, nodes, err := p.findNodes(ctx)
	if err != nil {
		return err
	}
	defer l.close()
	var outline *api.Cluster
	outlineErr := within(ctx, outlineTimeout, func(ctx context.Context) (err error) {
		outline, err = p.opt.Outline(ctx)
		return err
	})
	hosts := nodes
	if outline != nil {
		hosts = slices.DeleteFunc(slices.Clone(outline.Nodes), func(n api.Node) bool { return n.Kafka == "" })
	}
	var changed bool
	topicErr := within(ctx, changeTimeout, func(ctx context.Context) (err error) {
		changed, err = l.fitTopic(ctx, hosts, outline != nil)
		return err
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	p.nodes = nodes
	p.outline, p.outlineErr = cmp.Or(outline, p.outline), outlineErr
	p.changed, p.topicErr = changed, topicErr
	return nil
}

// findNodes returns the nodes, and the link to the one that has named them. It first asks those that take writes,
// because they are in contact with the others.
func (p *Probe) findNodes(ctx context.Context) (_ *link, nodes []api.Node, _ error) {
	var addrs []string
	for _, r := range p.now().results {
		if r.State == OK {
			addrs = append(addrs, r.Address)
		}
	}
	var errs []error
	for _, addr := range append(addrs, p.opt.Seeds...) {
		l := &link{opts: p.opt.Kafka, addr: addr}
		err := within(ctx, p.opt.Timeout, func(ctx context.Context) (err error) {
			nodes, err = Nodes(ctx, l)
			return err
		})
		if err == nil {
			return l, nodes, nil
		}
		l.close()
		errs = append(errs, fmt.Errorf("%s: %w", addr, err))
	}
	return nil, nil, fmt.Errorf("no broker names the nodes: %w", kafkaerr.Join(errs))
}

// Once checks each node. topicErr is the reason why the topic does not fit the nodes.
func (p *Probe) Once(ctx context.Context) (results []Result, topicErr error) {
	defer p.closeLinks(nil)
	k := p.now()
	for began := time.Now(); ; {
		results = p.round(ctx, false)
		idle := slices.ContainsFunc(results, func(r Result) bool { return r.State == LeadsNothing })
		leadersMove := idle && k.changed && k.topicErr == nil && time.Since(began) < changeTimeout
		if !leadersMove || !task.Sleep(ctx, roundEvery) {
			return results, k.topicErr
		}
	}
}

// round checks all nodes at the same time. With redial, each must also accept a new connection.
func (p *Probe) round(ctx context.Context, redial bool) []Result {
	nodes := p.now().nodes
	p.closeLinks(nodes)
	for _, n := range nodes {
		if p.links[n.ID] == nil {
			p.links[n.ID] = &link{opts: p.opt.Kafka, addr: n.Kafka}
		}
	}
	return task.Map(nodes, func(n api.Node) Result {
		l := p.links[n.ID]
		if redial {
			if err := Reach(ctx, p.opt.Kafka, n, p.opt.Timeout); err != nil {
				l.close()
				return Result{Node: n.ID, Address: n.Kafka}.failed(Unreachable, err)
			}
		}
		return l.check(ctx, n, p.opt.Timeout)
	})
}

// closeLinks closes all links but those to the addresses of these nodes.
func (p *Probe) closeLinks(except []api.Node) {
	for id, l := range p.links {
		if i := indexOf(except, id); i < 0 || except[i].Kafka != l.addr {
			l.close()
			delete(p.links, id)
		}
	}
}
