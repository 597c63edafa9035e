package broker

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/admin"
	"chronik/internal/server/health"
	"chronik/internal/server/lifecycle"
	"chronik/internal/server/observe"
)

// node is one run of a node with one directory id. It has what components register, and no component: each gets those
// that it needs as parameters of its constructor. All registration ends before the node runs, so it needs no locks.
type node struct {
	// Group takes the start steps, the stop steps and the background work.
	*lifecycle.Group

	id      ident.NodeID
	cfg     *config.Config
	log     *slog.Logger
	process *process

	// methods answers the questions of other nodes.
	methods peers.Methods
	// health takes the health checks.
	health observe.Checks
	// admin has the routes of the admin API, and what the HTTP ports need besides.
	admin admin.Node
	// control has the routes of the control socket.
	control    *http.ServeMux
	collectors []func(chan<- prometheus.Metric)

	// jobs runs the background work that can fail. It reads jobResources to tell whose fault a failure is.
	jobs         *jobs.Runner
	jobResources map[jobs.Need]jobs.Resource
	// unbound has the names of the late references that nobody has bound yet.
	unbound []string

	// openedAt is the time at which all components existed and the replicas were open. It is zero before.
	openedAt time.Time
	// stopRequested is set before a stop that an operator has asked for, and that no error has caused.
	stopRequested bool
	phase         atomic.Pointer[phase]
	// serving is true while Kafka clients are served.
	serving atomic.Bool
}

// phase is the step of the start or the stop at which a node is.
type phase struct {
	name string
	// reason says why the step has not ended. It may be nil.
	reason func() string
}

func newNode(p *process) *node {
	n := &node{
		Group:        lifecycle.New(),
		id:           p.opt.Config.Node.ID,
		cfg:          p.opt.Config,
		log:          p.opt.Log,
		process:      p,
		methods:      peers.NewMethods(),
		control:      http.NewServeMux(),
		jobResources: map[jobs.Need]jobs.Resource{},
	}
	n.jobs = jobs.NewRunner(n.log, n.jobResources)
	n.addMetrics(n.jobs.Collect)
	n.setPhase("opening the data directory")
	return n
}

// addRoutes adds operations to the admin API.
func (n *node) addRoutes(routes ...admin.Route) { n.admin.Routes = append(n.admin.Routes, routes...) }

// addMetrics adds functions that write metrics at each scrape.
func (n *node) addMetrics(collect ...func(chan<- prometheus.Metric)) {
	n.collectors = append(n.collectors, collect...)
}

// runJob returns background work that repeats a job.
func (n *node) runJob(job jobs.Job) func(context.Context) {
	return func(ctx context.Context) { n.jobs.Run(ctx, job) }
}

func (n *node) setPhase(name string) { n.phase.Store(&phase{name: name}) }

func (n *node) phaseName() string { return n.phase.Load().name }

// starting returns the step of the start that the node waits for, or "" if it serves clients.
func (n *node) starting() string {
	if n.serving.Load() {
		return ""
	}

	p := n.phase.Load()
	if p.reason != nil {
		return p.name + ": " + p.reason()
	}
	return p.name
}

// addServing is the last component: the node serves once all others have started, and until the first of them stops.
func addServing(n *node, meta *metadataState) {
	n.OnStart(func(context.Context) error {
		n.serving.Store(true)
		n.setPhase("serving")
		n.log.Info("serving Kafka clients", "addr", n.cfg.Kafka.Listen, "advertised", n.cfg.AdvertisedAddr(), "version",
			n.process.opt.Version, "took", time.Since(n.openedAt))

		if has, limit := meta.Image().LimitedReplicas()[n.id], n.cfg.MaxReplicas(); has > limit {
			n.log.Warn("this node has more replicas than its limit", "replicas", has, "limit", limit,
				"memory", n.cfg.Budget().Total)
		}
		return nil
	})

	n.OnStop(func(context.Context) {
		n.setPhase(health.Stopping)
		n.serving.Store(false)
	})
}

// errStarting is the answer to requests that only a node that serves clients can carry out.
var errStarting = fmt.Errorf("the node is starting: %w", api.ErrUnavailable)

// whileServing runs a long request on a node that serves clients. Its context ends with the node.
func whileServing[T any](ctx context.Context, n *node, do func(context.Context) (T, error)) (T, error) {
	if !n.serving.Load() {
		return *new(T), errStarting
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(n.Life(), func() { cancel(fmt.Errorf("the node stops: %w", api.ErrUnavailable)) })()
	return do(ctx)
}

// late is a reference from a component to one that is further down in the list. It stands for each cycle between
// components. A node does not open its replicas while one is unbound.
type late[T any] struct {
	node  *node
	name  string
	value atomic.Pointer[T]
}

// newLate returns an unbound reference. Its name is unique, and appears in errors.
func newLate[T any](n *node, name string) *late[T] {
	n.unbound = append(n.unbound, name)
	return &late[T]{node: n, name: name}
}

// bind is called by the constructor of the later component.
func (l *late[T]) bind(value T) {
	l.value.Store(&value)
	l.node.unbound = slices.DeleteFunc(l.node.unbound, func(name string) bool { return name == l.name })
}

// get returns the value. No constructor may call it.
func (l *late[T]) get() T {
	value, bound := l.lookup()
	if !bound {
		panic("broker: " + l.name + " is used before it is bound")
	}
	return value
}

// lookup is get for a goroutine that runs while the node is assembled.
func (l *late[T]) lookup() (value T, bound bool) {
	if p := l.value.Load(); p != nil {
		return *p, true
	}
	return value, false
}
