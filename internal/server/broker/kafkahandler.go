package broker

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/txn/txnrpc"
	"chronik/internal/objstore/backup"
	"chronik/internal/server/auth"
	"chronik/internal/server/kafka"
	"chronik/internal/server/observe"
	"chronik/internal/server/usage"
	"chronik/internal/storage/partition"
)

// kafkaHandler answers Kafka requests.
type kafkaHandler struct {
	handler *kafka.Handler
	// security closes the connections of a deleted user. The connections need the handler.
	security *late[*auth.Clients]
}

func addKafkaHandler(
	n *node, cl *cluster, view *leaderView, objects *objectStore, store *storage, served *replicaSet,
	access *clientAccess, backups *backup.Service, mirrors *mirrorService, schemas *schemaService, counts *usage.Node,
	producers *producerService, txns *txnrpc.Link, shares *shareService, groups *groupService,
	redrives *redriveService, tiers *tierService,
) *kafkaHandler {
	security := newLate[*auth.Clients](n, "the connections of users")
	budget := n.cfg.Budget()
	handler := kafka.NewHandler(kafka.Options{
		Services: kafka.Services{
			Metadata: cl.client, Leaders: view, Replicas: served, Disk: store.disk, Nodes: nodeAdmin{cl},
			Transactions: txns, ProducerIDs: producers.ids, Mirrors: mirrors.mirrors, Tiers: tiers.tiers,
			Backups: backups, Schemas: schemas.link, Shares: shares.queues, ShareViews: shares.viewer,
			Progress: groups.lag, GroupReport: groups.report,
			Disconnect: func(ctx context.Context, user string) []int32 {
				return security.get().Disconnect(ctx, user).Silent
			},
		},
		Config:  kafkaConfig(n.cfg, cl.self, objects.bucket != nil),
		Metrics: n.process.metrics.kafka, Wall: n.process.opt.Wall, AppendTime: cl.clock.Now, Logger: n.log,
		Audit: access.audit, LeaseExpired: access.lease.Expired, Producers: producers.limit,
		Validator: schemas.validator, CoordinatorLimits: coordinatorLimits(n.cfg, served, counts),
		SessionBytes: budget.Sessions, Decompressions: budget.Decompressions(), Redrives: redrives.runs,
		CheckDeletion: deletionCheck(redrives.connect), Scheduler: n.process.scheduler, Inject: n.process.opt.Inject,
	})
	shares.topics.bind(handler)

	n.health.AddCheck(handler.StreamsProblems, handler.ExpiredOnArrival, handler.Panics)
	return &kafkaHandler{handler, security}
}

// nodeAdmin implements kafka.Nodes.
type nodeAdmin struct{ cluster *cluster }

// RemoveNode implements kafka.Nodes.
func (a nodeAdmin) RemoveNode(ctx context.Context, retire metadata.Command, node ident.NodeID) error {
	err := a.cluster.controller.RemoveNodeBy(ctx, retire, node)
	if errors.Is(err, controller.ErrRefused) {
		return kafka.Refused(err, hint.Of(err))
	}
	return partition.HideEngine(err)
}

// ElectPreferred implements kafka.Nodes.
func (a nodeAdmin) ElectPreferred(
	ctx context.Context, groups []ident.RaftGroupID,
) map[ident.RaftGroupID]*metadata.Error {
	return a.cluster.controller.ElectPreferred(ctx, groups)
}

// MetaQuorum implements kafka.Nodes.
func (a nodeAdmin) MetaQuorum(ctx context.Context, leader ident.NodeID) (leaders.Quorum, error) {
	return observe.MetaQuorum(ctx, a.cluster.self, leader)
}

// kafkaConfig returns the settings that Kafka requests depend on.
func kafkaConfig(cfg *config.Config, self peers.Self, hasObjectStore bool) kafka.Config {
	return kafka.Config{
		ReplicaLimit:     self.ReplicaLimit,
		TxnPartitions:    int32(cfg.Txn.Partitions),
		ObjectStore:      hasObjectStore,
		MaxFetchSessions: cfg.Kafka.MaxFetchSessions,
		DataDir:          cfg.Node.DataDir,
		LogLevel:         cfg.Log.Level,
		Node: map[string]string{
			"admin.listen":                     cfg.Admin.Listen,
			"admin.advertised":                 cfg.AdminAddr(),
			"connections.max.reauth.ms":        strconv.FormatInt(cfg.Kafka.Reauth.Milliseconds(), 10),
			"group.initial.rebalance.delay.ms": strconv.FormatInt(cfg.Group.InitialRebalanceDelay.Milliseconds(), 10),
			"inter.broker.protocol.version":    kafka.Release,
			"kafka.security":                   string(cfg.Kafka.Security),
			"log.cleaner.backoff.ms":           strconv.FormatInt(cfg.Log.Cleaner.Backoff.Milliseconds(), 10),
			"log.cleaner.dedupe.buffer.size":   strconv.FormatInt(int64(cfg.Log.Cleaner.DedupeBuffer), 10),
			"log.cleaner.enable":               strconv.FormatBool(cfg.Log.Cleaner.Enable),
			"log.cleaner.io.buffer.size":       strconv.FormatInt(int64(cfg.Log.Cleaner.IOBuffer), 10),
			"log.cleaner.threads":              strconv.Itoa(cfg.Log.Cleaner.Threads),
			operate.StoreSetting:               strconv.FormatBool(hasObjectStore),
			operate.LoginSetting:               loginListener(cfg),
			"registry.listen":                  cfg.Registry.Listen,
			"tls.ca":                           absolute(cfg.TLS.CA),
		},
	}
}

// absolute returns the path for programs with another working directory.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}

// loginListener returns the value of operate.LoginSetting.
func loginListener(cfg *config.Config) string {
	for _, l := range cfg.AllListeners() {
		if l.Accepts.SASL(true) || l.Accepts.SASL(false) {
			return string(l.Accepts) + "://" + l.Advertised
		}
	}
	return ""
}
