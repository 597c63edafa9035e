package broker

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/txn"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/server/kafka"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/txnmarker"
)

// cluster is the session as the Kafka handlers and the other parts see it.
type cluster struct{ s *session }

var _ kafka.Cluster = cluster{}

func (c cluster) Image() *metadata.Image { return c.s.meta.Image() }

// Current implements group.Cluster.
func (c cluster) Current() bool {
	select {
	case <-c.s.metaCurrent:
		return true
	default:
		return false
	}
}

// Supports implements group.Cluster.
func (c cluster) Supports(f feature.Feature) bool { return c.s.features.Supports(f) }

const settleTime = 20 * time.Millisecond

// Settle implements peers.Cluster.
func (c cluster) Settle(ctx context.Context) { c.s.controller.Pause(ctx, settleTime) }

// ReadMetadata implements kafka.Cluster.
func (c cluster) ReadMetadata(ctx context.Context) error {
	return partition.HideEngine(c.s.controller.ReadMetadata(ctx))
}

func (c cluster) Self() ident.NodeID { return c.s.node }

// Leader returns the leader that last announced itself, as long as its node can be reached.
func (c cluster) Leader(g ident.RaftGroupID) (ident.NodeID, int32, bool) {
	l := c.s.leaders.Get(g)
	if l.Node == 0 || !c.Alive(l.Node) {
		return 0, 0, false
	}
	return l.Node, int32(l.Term), true
}

// leaderGap is how long a group may be without a leader while its leadership is handed over, or after the death of its
// leader's process. After the death of a machine it takes longer, because its connections do not end.
const leaderGap = 500 * time.Millisecond

// Changing implements kafka.Cluster.
func (c cluster) Changing(g ident.RaftGroupID) bool {
	if l := c.s.leaders.Get(g); l.Node != 0 {
		return c.s.controller.JustLost(l.Node, leaderGap)
	}
	return c.s.leaders.Changing(g, leaderGap)
}

// Want implements kafka.Cluster.
func (c cluster) Want(g ident.RaftGroupID) {
	if r := c.s.host.Replica(g); r != nil {
		r.Want()
	}
}

// Alive implements kafka.Cluster.
func (c cluster) Alive(node ident.NodeID) bool { return c.s.controller.Alive(node) }

// AliveLately implements kafka.Cluster.
func (c cluster) AliveLately(node ident.NodeID) bool { return c.s.member.ReachedLately(node) }

// Standing implements kafka.Cluster.
func (c cluster) Standing(node ident.NodeID) kafka.Standing {
	switch c.s.fitnessOf(node) {
	case raftgroup.Fit:
		return kafka.Healthy
	case raftgroup.Unreachable:
		return kafka.Unreachable
	case raftgroup.Stalled:
		return kafka.Stalled
	default:
		return kafka.Spared
	}
}

// fitnessOf is Host.Fitness, also for the parts that are made before the Host.
func (s *session) fitnessOf(node ident.NodeID) raftgroup.Fitness { return s.host.Fitness(node) }

// Leads implements kafka.Cluster.
func (c cluster) Leads(node ident.NodeID) bool { return c.s.leaders.Leads(node) }

// Lags implements kafka.Cluster.
func (c cluster) Lags(g ident.RaftGroupID, node ident.NodeID) bool { return c.s.observe.Lags(g, node) }

// Features implements kafka.Cluster.
func (c cluster) Features() *metadata.Features { return c.s.features }

func (c cluster) Changed() (image, leaders <-chan struct{}) {
	return c.s.changed.Wait(), c.s.leaders.Changed()
}

func (c cluster) Submit(ctx context.Context, cmd metadata.Command) (any, error) {
	res, err := c.s.controller.Submit(ctx, cmd)
	return res, partition.HideEngine(err)
}

// RemoveNode implements kafka.Cluster.
func (c cluster) RemoveNode(ctx context.Context, retire metadata.Command, node ident.NodeID) error {
	err := c.s.controller.RemoveNodeBy(ctx, retire, node)
	if errors.Is(err, controller.ErrRefused) {
		return kafka.Refused(err, hint.Of(err))
	}
	return partition.HideEngine(err)
}

// Disconnect implements kafka.Cluster.
func (c cluster) Disconnect(ctx context.Context, user string) (int, []ident.NodeID) {
	return c.s.clients.Disconnect(ctx, user)
}

func (c cluster) ElectPreferred(ctx context.Context, groups []ident.RaftGroupID) map[ident.RaftGroupID]*metadata.Error {
	return c.s.controller.ElectPreferred(ctx, groups)
}

// MetaQuorum implements kafka.Cluster.
func (c cluster) MetaQuorum(ctx context.Context, leader ident.NodeID) (leaders.Quorum, error) {
	return c.s.observe.MetaQuorum(ctx, leader)
}

func (c cluster) Partition(g ident.RaftGroupID) kafka.Partition {
	if p := c.s.served.partitions.Get(g); p != nil {
		return p
	}
	return nil
}

func (c cluster) Coordinator(g ident.RaftGroupID) kafka.Coordinator {
	if co := c.s.served.coordinators.Get(g); co != nil {
		return co
	}
	return nil
}

// TxnCoordinator implements kafka.Cluster.
func (c cluster) TxnCoordinator(g ident.RaftGroupID) kafka.TxnCoordinator {
	if co := c.s.served.txnCoordinators.Get(g); co != nil {
		return co
	}
	return nil
}

// AskCoordinators implements kafka.Cluster.
func (c cluster) AskCoordinators(ctx context.Context) { c.s.txns.AskAbout(ctx, 0) }

// Enlist implements kafka.Cluster.
func (c cluster) Enlist(ctx context.Context, e txn.Enlist) (txnmarker.TxnRef, error) {
	return c.s.txns.Enlist(ctx, e)
}

// Mirrors implements kafka.Cluster.
func (c cluster) Mirrors() kafka.Mirrors { return c.s.mirrors }

// OwnsSchemas implements kafka.Cluster.
func (c cluster) OwnsSchemas(ctx context.Context) (bool, error) { return c.s.schemas.OwnsTopic(ctx) }

// RemoteTopics implements kafka.Cluster.
func (c cluster) RemoteTopics(ctx context.Context) []string { return c.s.tiers.RemoteTopics(ctx) }

// Deleting implements kafka.Cluster.
func (c cluster) Deleting(
	ctx context.Context, topics []*metadata.Topic, remove func(),
) (map[metadata.TopicID]string, error) {
	return c.s.backup.Deleting(ctx, topics, remove)
}

// savingCluster is the cluster for mirrors.
type savingCluster struct{ cluster }

// Submit saves the last state of the topics that mirrored topics replace.
func (c savingCluster) Submit(ctx context.Context, cmd metadata.Command) (res any, err error) {
	refused := c.s.backup.Replacing(ctx, cmd, func() { res, err = c.cluster.Submit(ctx, cmd) })
	if refused != nil {
		return nil, refused
	}
	return res, err
}

// Shares implements kafka.Cluster.
func (c cluster) Shares() *share.Queues { return c.s.shares }

// GroupEvents implements kafka.Cluster.
func (c cluster) GroupEvents(id string) api.GroupEvents {
	past := c.s.served.groupOptions.Events.Of(id)
	past.Removed = c.s.lag.Removed(id)
	return past
}

// Standstill implements kafka.Cluster.
func (c cluster) Standstill(o group.CommittedOffset) api.Standstill { return c.s.lag.Standstill(o) }

// Spans implements kafka.Cluster.
func (c cluster) Spans(ctx context.Context, partitions []ident.RaftGroupID) map[ident.RaftGroupID][2]int64 {
	return c.s.lag.Spans(ctx, partitions)
}

// DescribeQueues implements kafka.Cluster.
func (c cluster) DescribeQueues(ctx context.Context, id string, in []group.PartitionShareState) []api.PartitionQueue {
	return c.s.shareView.Describe(ctx, id, in)
}

// ends is the group.Options.Ends of the node.
func (c cluster) ends(partitions []*metadata.Partition) map[ident.RaftGroupID]int64 {
	return c.s.shareLink.Ends(c.s.life, partitions)
}

func (c cluster) DiskBytes() (total, free int64) { return c.s.disk.Size() }

func (c cluster) Full() bool { return c.s.disk.Full() }

func (c cluster) Config() kafka.Config {
	cfg := c.s.cfg
	return kafka.Config{
		AutoCreateTopics:  cfg.Topic.AutoCreate,
		DefaultPartitions: int32(cfg.Topic.DefaultPartitions),
		ReplicationFactor: int16(cfg.Cluster.ReplicationFactor),
		ReplicaLimit:      c.s.replicaLimit,
		TxnPartitions:     int32(cfg.Txn.Partitions),
		TopicSettings:     topicSettings(cfg),
		ObjectStore:       c.s.bucket != nil,
		MaxFetchSessions:  cfg.Kafka.MaxFetchSessions,
		DataDir:           cfg.Node.DataDir,
		LogLevel:          cfg.Log.Level,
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
			operate.StoreSetting:               strconv.FormatBool(c.s.bucket != nil),
			operate.LoginSetting:               loginListener(cfg),
			"registry.listen":                  cfg.Registry.Listen,
			"tls.ca":                           absolute(cfg.TLS.CA),
			"offsets.retention.minutes":        strconv.Itoa(int(cfg.Group.OffsetsRetention.Minutes())),
		},
	}
}

// replicaLimit is the metadata.Limit for the parts that are made before the Member.
func (s *session) replicaLimit(node ident.NodeID) int { return s.member.ReplicaLimit(node) }

// absolute returns the path for programs with another working directory.
func absolute(path string) string {
	if full, err := filepath.Abs(path); err == nil && path != "" {
		return full
	}
	return path
}

// ownProducers returns the producer ids of this cluster.
func (s *session) ownProducers() (ids partition.IDRange) {
	ids.From, ids.To = metadata.ProducerRange(s.dataDir.ClusterID())
	return ids
}

// producerIDs has the rest of this node's block of producer ids.
type producerIDs struct {
	sync.Mutex
	next, end int64
}

// NextProducerID implements kafka.Cluster. It takes an id of this node's block, and requests a new block when the old
// one is used up. It does so without the lock, so several requests may get a block. All but one of these blocks are
// dropped after their first id, which is no problem because there are enough.
func (c cluster) NextProducerID(ctx context.Context) (int64, error) {
	b := &c.s.producerIDs
	b.Lock()
	if b.next < b.end {
		defer b.Unlock()
		b.next++
		return b.next - 1, nil
	}
	b.Unlock()
	cmd := &metadata.AllocateProducerIDs{Node: c.s.node}
	res, err := c.Submit(ctx, cmd)
	if err != nil {
		return 0, err
	}
	block, ok := res.(*metadata.ProducerIDBlock)
	if !ok || block.Count < 1 {
		return 0, fmt.Errorf("metadata answered %s with %v", cmd.Kind(), res)
	}
	first := c.s.ownProducers().From + block.First
	b.Lock()
	defer b.Unlock()
	if b.next >= b.end {
		b.next, b.end = first+1, first+int64(block.Count)
	}
	return first, nil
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
