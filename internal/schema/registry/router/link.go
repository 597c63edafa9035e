// Package router connects the schema registry with a node. It takes HTTP requests (http.go), brings them to the
// leader of the topic _schemas (link.go), and creates the topic (topic.go).
package router

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/schema/formats"
	"chronik/internal/schema/registry"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/replicas"
)

// Rights decides about clients, as for Kafka's requests. registry.Cluster describes the methods.
type Rights interface {
	May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	Sees(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	MayUseSubject(c *acl.Client, op acl.Operation, topic string, subject audit.SubjectUse) bool
	Decide(c *acl.Client, op acl.Operation, typ acl.Resource, name string) acl.Decision
	Confirm(ctx context.Context, c *acl.Client) error
}

// Options of a Link. All are needed.
type Options struct {
	peers.Self
	Schemas *replicas.Table[*registry.Registry]
	Rights  Rights
	Audit   *audit.Log

	// Claims returns those of the topics that a mirror is about to create.
	Claims func(ctx context.Context, topics []string) []string
	// Ready reports whether the node serves clients. Before that, it may not know the present ACLs.
	Ready func() bool

	Version string
}

// Link is the schema registry of a node.
type Link struct {
	opt Options
	// empty answers while the topic does not exist.
	empty *registry.Registry
	// largeBodies has a token for each large request that is in memory.
	// One above largeBody also has that of hugeBody. lists has one for each long list.
	largeBodies, hugeBody, lists chan struct{}
	requests                     *prometheus.CounterVec
}

// New returns a Link.
func New(opt Options) *Link {
	l := &Link{
		opt: opt, largeBodies: make(chan struct{}, maxLargeBodies), hugeBody: make(chan struct{}, 1),
		lists: make(chan struct{}, maxLists),
	}
	l.empty = registry.Empty(l.RegistryOptions())
	l.requests = prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "chronik_registry_requests_total",
		Help: "Requests to the schema registry at this node. The code is 200 or the error_code of the response.",
	}, []string{"route", "code"})
	return l
}

// RegistryOptions returns the options for the registry of a replica.
func (l *Link) RegistryOptions() registry.Options {
	return registry.Options{
		Cluster: cluster{l.opt.Rights, l.opt.Audit, &l.opt}, Wall: l.opt.Wall, Log: l.opt.Log, Parse: formats.Parse,
	}
}

// Collect sends the metrics of the registry.
func (l *Link) Collect(ch chan<- prometheus.Metric) {
	l.requests.Collect(ch)
	for _, r := range l.opt.Schemas.All() {
		if versions, loadedIn, leads := r.Stats(); leads {
			metric.Gauge(ch, "chronik_registry_versions",
				"Versions of all subjects. Only the leader of _schemas has it.", versions)
			metric.Gauge(ch, "chronik_registry_load_seconds", "The time in which the leader has read _schemas.",
				loadedIn.Seconds())
			return
		}
	}
}

// Times of a request.
const (
	// answerWithin is below the 5 s after which franz-go gives up.
	answerWithin = 4 * time.Second
	// repeatAfter is the pause before a request is sent to the leader again.
	repeatAfter = 20 * time.Millisecond
)

// Ask returns the leader's answer to a request. It waits for a leader, and repeats the request as far as that is
// harmless (rule G12).
func (l *Link) Ask(ctx context.Context, req *registry.Request) registry.Answer {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	var unknown *registry.Answer
	for {
		a := l.askOnce(ctx, req)
		switch {
		case a.Repeat == registry.Never:
			return a
		case a.Repeat == registry.IfHarmless && req.Method == http.MethodDelete:
			return a
		case a.Repeat == registry.IfHarmless:
			unknown = &a
		}
		if task.Sleep(ctx, repeatAfter) {
			continue
		}
		if unknown != nil { // the later errors would hide that the request may have had an effect
			return *unknown
		}
		return a
	}
}

// notSent returns the answer to a request that has reached no leader.
func notSent(format string, args ...any) registry.Answer {
	a := registry.Failure(registry.NoLeader.Errorf(format, args...))
	a.Repeat = registry.Always
	return a
}

func (l *Link) askOnce(ctx context.Context, req *registry.Request) registry.Answer {
	if !l.opt.Ready() {
		return notSent("node %d is starting or stopping", l.opt.Node)
	}
	p := l.partition()
	if p == nil {
		if err := l.opt.ReadMetadata(ctx); err != nil { // rule G11
			return notSent("the metadata of the cluster cannot be read: %v", err)
		}
		if p = l.partition(); p == nil {
			return l.empty.Serve(ctx, req)
		}
	}
	if l.opt.Leaders.Get(p.RaftGroup).Node == l.opt.Node { // the registry itself reports the end of its leadership
		return l.serveHere(ctx, req)
	}
	return l.forward(ctx, p.RaftGroup, req)
}

func (l *Link) partition() *metadata.Partition {
	return l.opt.Metadata.Image().TopicPartition(registry.Topic, 0)
}

func (l *Link) serveHere(ctx context.Context, req *registry.Request) registry.Answer {
	if p := l.partition(); p != nil && l.opt.Ready() {
		if r := l.opt.Schemas.Get(p.RaftGroup); r != nil {
			return r.Serve(ctx, req)
		}
	}
	return notSent("node %d does not serve the topic %s", l.opt.Node, registry.Topic)
}

// methodRequest gives a request to the leader of the topic.
var methodRequest = peers.Method[*registry.Request, registry.Answer]{Name: "schema.request", Timeout: answerWithin}

// methodUnknownGroups is methodRequest as nodes of 0.10 send it for the clients of acl.Rules.AssumesDenied.
var methodUnknownGroups = peers.Method[*registry.Request, registry.Answer]{
	Name: "schema.unknown_groups", Timeout: answerWithin,
}

func (l *Link) forward(ctx context.Context, g ident.RaftGroupID, req *registry.Request) registry.Answer {
	r := methodRequest.AskLeader(ctx, l.opt.Self, g, req)
	switch {
	case r.Err == nil:
		return r.Answer
	case errors.Is(r.Err, peers.ErrNoLeader), errors.Is(r.Err, peers.ErrNotConnected):
		return notSent("node %d reaches no leader of the topic %s", l.opt.Node, registry.Topic)
	}
	a := registry.Failure(registry.LeaderIsSilent.Errorf("node %d leads the topic %s, and has not answered: %v",
		r.Node, registry.Topic, r.Err))
	a.Repeat = registry.IfHarmless
	return a
}

// AddMethods adds the methods that the Link answers.
func (l *Link) AddMethods(m peers.Methods) {
	serve := func(ctx context.Context, req *registry.Request) (registry.Answer, error) {
		if req == nil {
			return registry.Answer{}, errors.New("the request is empty")
		}
		ctx, cancel := context.WithTimeout(ctx, answerWithin)
		defer cancel()
		return l.serveHere(ctx, req), nil
	}
	methodRequest.Handle(m, serve)
	methodUnknownGroups.Handle(m, serve)
}
