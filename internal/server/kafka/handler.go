package kafka

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/fairshare"
	"chronik/internal/security/audit"
	"chronik/internal/server/producerids"
	"chronik/internal/server/validation"
	"chronik/internal/server/wire"
)

// Options configure a Handler.
type Options struct {
	// Services are the node and, through it, the cluster. Required.
	Services Services
	// Config has the settings of the node. Required.
	Config Config
	// Metrics counts requests and errors; nil: in a registry that nobody reads.
	Metrics *Metrics
	// Wall returns the date, for the limits of timestamps; nil: time.Now.
	Wall func() time.Time
	// AppendTime returns the timestamp for topics with LogAppendTime; nil: Wall.
	AppendTime func() time.Time
	// Logger gets errors that have no Kafka code; nil discards them.
	Logger *slog.Logger
	// Audit records refusals and changes; nil records nothing.
	Audit *audit.Log
	// LeaseExpired reports whether the node's users and ACLs are too old for records and groups; nil: they never are.
	LeaseExpired func(at time.Time) bool
	// Producers decides about new producer ids; nil admits all.
	Producers *producerids.Limit
	// CoordinatorLimits bounds groups and transactional ids.
	CoordinatorLimits CoordinatorLimits
	// Scheduler counts the records that clients read, and delays those of a backlog; nil: they never wait.
	Scheduler ReadScheduler
	// SessionBytes bounds the memory of all fetch sessions; 0: maxSessionsBytes.
	SessionBytes int64
	// Decompressions lowers maxRecompressions and maxLargeInspections to fit the memory of the node; 0: they stay.
	Decompressions int
	// Validator checks the records of topics with schema validation or delivery times. Only such topics need it.
	Validator *validation.Validator
	// Redrives runs the redrives that this node coordinates; nil refuses them.
	Redrives Redrives
	// CheckDeletion finds the groups that need what a client wants to delete; nil refuses the request.
	CheckDeletion DeletionCheck
	// Inject makes requests fail. It is nil, except in a node of 'chronik dev'.
	Inject InjectFunc
}

// decompressionSlots returns a semaphore for at most so many decompressed batches.
func (o *Options) decompressionSlots(most int) chan struct{} {
	return make(chan struct{}, min(cmp.Or(o.Decompressions, most), most))
}

// Handler answers Kafka requests. It implements wire.Handler.
type Handler struct {
	cluster  Metadata
	metrics  *Metrics
	log      *slog.Logger
	access   *access
	quotas   *quotas
	panics   panicLog
	redrives Redrives
	deletion DeletionCheck
	inject   InjectFunc

	produce    produceRequests
	fetch      fetchRequests
	offsets    offsetRequests
	topics     topicRequests
	groups     groupRequests
	shares     shareRequests
	txns       txnRequests
	configs    configRequests
	security   securityRequests
	admin      clusterRequests
	connection connectionRequests
}

var _ wire.Handler = (*Handler)(nil)

// NewHandler returns a Handler over the services of a node.
func NewHandler(opt Options) *Handler {
	wall, log := opt.Wall, opt.Logger
	if wall == nil {
		wall = time.Now
	}
	if opt.AppendTime == nil {
		opt.AppendTime = wall
	}
	if opt.Scheduler == nil {
		opt.Scheduler = (*fairshare.Scheduler)(nil)
	}
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	if opt.Metrics == nil {
		opt.Metrics, _ = NewMetrics(prometheus.NewRegistry()) // no name is taken in a new registry
	}
	node, config := opt.Services, opt.Config
	cluster := &clusterView{waitingMetadata{node.Metadata}, node.Leaders, node.Replicas}
	txns := waitingTransactions{node.Transactions}

	rights := &access{cluster, opt.Audit, opt.LeaseExpired}
	codes := &errorCodes{log, opt.Metrics}
	view := &nodes{cluster}
	settings := &topicSettings{cluster, &config}
	limits := newQuotas(cluster, opt.Metrics)
	sender := &commands{cluster, rights, settings, config.ReplicaLimit}
	shards := &coordinators{rights, view, sender, cluster, &config, log, opt.CoordinatorLimits}
	late := &latecomers{log: log}
	sessions := newFetchSessions(config.MaxFetchSessions, cmp.Or(opt.SessionBytes, maxSessionsBytes), opt.Metrics)
	shared := &shareSessions{all: map[shareMember]*shareSession{}}
	recompressions := opt.decompressionSlots(maxRecompressions)
	reads := newReadTurns(opt.Scheduler, opt.Metrics)
	topics := topicRequests{
		rights, codes, view, settings, limits, sender, cluster, node.Mirrors, node.Backups, node.Schemas, &config,
		&noRoom{},
	}
	streams := &streamsProblems{topics: &topics, coordinators: shards, groups: map[string]*troubled{}}
	return &Handler{
		cluster:  cluster,
		metrics:  opt.Metrics,
		log:      log,
		access:   rights,
		quotas:   limits,
		redrives: opt.Redrives,
		deletion: opt.CheckDeletion,
		inject:   opt.Inject,

		produce: produceRequests{
			rights, codes, view, settings, cluster, txns, node.Disk, node.Mirrors, opt.Producers, wall, opt.AppendTime,
			expiredBatches{},
			pendingRetries{},
			recompressions,
			inspections{opt.Validator, opt.decompressionSlots(maxLargeInspections)},
		},
		fetch: fetchRequests{
			rights, codes, view, settings, limits, cluster, node.Mirrors, node.Progress, sessions, opt.Metrics, reads,
		},
		offsets: offsetRequests{rights, codes, view, settings, sender, cluster, node.Mirrors, node.Schemas},
		topics:  topics,
		groups: groupRequests{
			rights, codes, view, sender, shards, cluster, node.Mirrors, node.Progress, node.GroupReport, streams,
		},
		shares: shareRequests{
			rights, codes, view, limits, shards, cluster, node.Shares, node.ShareViews, node.Progress, shared, reads,
		},
		txns: txnRequests{rights, codes, shards, late, cluster, txns, node.ProducerIDs, wall},
		configs: configRequests{
			rights, codes, settings, sender, cluster, node.Tiers, node.Schemas, node.Shares, &config, wall,
		},
		security: securityRequests{rights, codes, sender, cluster, node.Disconnect, wall},
		admin: clusterRequests{
			rights, codes, view, sender, cluster, node.Disk, waitingNodes{node.Nodes}, &config, wall,
		},
		connection: connectionRequests{rights, codes, cluster},
	}
}

// Versions returns the range of versions of an API key that are answered. The lowest is always 0, even if Kafka has
// dropped it: librdkafka detects the features of a broker by exact old versions.
func (h *Handler) Versions(key int16) (minVersion, maxVersion int16, ok bool) {
	a := lookup(kmsg.Key(key))
	if a == nil {
		return 0, 0, false
	}
	return 0, a.newest, true
}

// Admit returns how long a new connection from an address has to wait. It charges the address unless that is longer
// than wire.MaxPause: such a connection is refused.
func (h *Handler) Admit(addr netip.Addr) time.Duration { return h.quotas.admit(addr) }

// Serve answers one request. It is called on the connection's reading goroutine and calls reply exactly once, now or
// later, from any goroutine. ctx ends with the connection.
func (h *Handler) Serve(ctx context.Context, state *wire.ConnState, req *wire.Request, reply func(kmsg.Response)) {
	a := lookup(kmsg.Key(req.Key))
	if a == nil || req.Version < 0 || req.Version > a.newest {
		// wire refuses these. There is no response that could be encoded.
		h.log.Warn("request refused: no such version", "key", req.Key, "version", req.Version)
		reply(nil)
		return
	}

	conn := connStateOf(state)
	noteRecords(conn, req)
	if h.cluster.Image().Security().LimitsClients() {
		m := h.quotas.meter(conn, req)
		defer m.served()
		ctx, reply = context.WithValue(ctx, workingKey{}, &m.work), m.limited(reply)
	}

	c := &exchange{h: h, api: a, req: req, reply: reply, received: req.Received}
	if c.received.IsZero() {
		c.received = time.Now()
	}
	defer c.containPanic()

	ctx, admitted := h.access.admit(ctx, &a.needs, req)
	if !admitted {
		req.Conn.Reset()
		c.answer(nil)
		return
	}
	if h.inject != nil {
		h.injectError(a, req)
	}
	a.serve(h, ctx, conn, req, c.answer)
}

// exchange is a request between Serve and its response.
type exchange struct {
	h        *Handler
	api      *api
	req      *wire.Request
	reply    replyFunc
	received time.Time
	state    atomic.Uint32
}

// The states of an exchange.
const (
	exchangeOpen = iota
	exchangeAnswered
	exchangeAborted // by a panic. Work that the handler had started may still try to answer
)

func (c *exchange) answer(resp kmsg.Response) {
	if !c.state.CompareAndSwap(exchangeOpen, exchangeAnswered) && c.state.Load() == exchangeAborted {
		return
	}
	c.h.metrics.bySlot[c.api.slot].Observe(time.Since(c.received).Seconds())
	c.reply(resp)
}
