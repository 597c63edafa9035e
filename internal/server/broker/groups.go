package broker

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync/atomic"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// verifyStaged checks a received snapshot of a group that has its state in files. The state of other groups is all in
// the checkpoint, which has a checksum.
func verifyStaged(
	ctx context.Context, fs vfs.FS, spec raftgroup.Spec, dir string, blob []byte, files []raftgroup.CaptureFile,
) error {
	if spec.Kind != ident.KindPartition {
		return nil
	}
	return partition.VerifyStaged(ctx, fs, dir, blob, files)
}

// checksum is raftgroup.Options.Checksum: the entries of partitions contain batches, which have checksums.
func checksum(kind ident.RaftGroupKind, data []byte) (size, sum uint32) {
	if kind != ident.KindPartition {
		return 0, 0
	}
	return partition.Checksum(data)
}

// minReplicas returns the number of replicas that a write to a partition waits for.
func (s *session) minReplicas(spec raftgroup.Spec) int {
	img := s.meta.Image()
	t, _ := img.TopicOf(spec.Group)
	if t == nil {
		return 1
	}
	return s.self.Settings(img, t).MinInsyncReplicas
}

// succession returns the nodes that shall lead a group, in the order of its replicas. The metadata group has no such
// order.
func (s *session) succession(group ident.RaftGroupID) []ident.NodeID {
	p := s.meta.Image().Partition(group)
	if p == nil || p.Kind == ident.KindMetadata {
		return nil
	}
	return p.ReplicaNodes()
}

// openFunc returns the function that opens a replica's state machine.
func (s *session) openFunc(spec raftgroup.Spec) raftgroup.OpenFunc {
	switch spec.Kind {
	case ident.KindMetadata:
		return metadata.Open(s.meta)
	case ident.KindPartition:
		return partition.Opener{
			Handles:   s.handles,
			Crowded:   s.disk.Tight,
			Wall:      s.b.opt.Wall,
			Own:       s.ownProducers(),
			Older:     s.olderProducers(),
			Upgraded:  s.upgraded,
			Awaits:    s.hasOrigin(spec.Group),
			Compacts:  func() bool { return s.compacts(spec.Topic) },
			Log:       s.rlog.Replica(spec.Replica),
			Store:     s.remoteStore(spec),
			Repairs:   true,
			Producers: &s.producerLimit.Used,
			PlaceFrom: int(s.cfg.Raftlog.WriteOnceBytes),
		}.Open
	case ident.KindOffsets:
		return group.Open
	case ident.KindTxn:
		return txn.Open
	}
	return nil
}

// upgraded reports whether no member of the cluster is known not to apply partition.KindResumed.
func (s *session) upgraded() bool { return s.features.Supports(feature.ResumedProducers) }

// txnProposeTimeout bounds how long a client waits for a commit in the log of a transaction coordinator.
const txnProposeTimeout = 5 * time.Second

// txnOptions returns the options of the coordinator __transaction_state-shard.
func (s *session) txnOptions(shard int32) txn.Options {
	return txn.Options{
		Shard:          shard,
		Cluster:        s.dataDir.ClusterID(),
		MaxTimeout:     s.cfg.Txn.MaxTimeout,
		IDRetention:    s.cfg.Txn.IDRetention,
		ProposeTimeout: txnProposeTimeout,
		NextProducerID: cluster{s}.NextProducerID,
		Mark:           s.txns.Mark,
		Stats:          s.b.txns,
		MayBeginEarly:  func() bool { return s.features.Supports(feature.EarlyTransactions) },
		Logger:         s.log.With("group", fmt.Sprintf("%s-%d", metadata.TxnTopic, shard)),
	}
}

// throttle returns the limit that administrators set with Kafka's tools for snapshots that this node sends or receives.
// rate is topicconfig.SendRate or ReceiveRate. Only partitions of topics have such a limit.
func (s *session) throttle(rate string) snapshot.Throttle {
	return func(group ident.RaftGroupID) int64 {
		img := s.meta.Image()
		own := img.NodeConfigs(s.node)
		if len(own) == 0 {
			return 0
		}
		t, p := img.TopicOf(group)
		if t == nil {
			return 0
		}
		return topicconfig.Throttle(rate, own, t.Configs, p.Partition, s.node)
	}
}

// topicSettings returns the node's values of topic settings, by their names. It leaves out values that
// are the default.
func topicSettings(c *config.Config) map[string]string {
	retention, bytes := int64(-1), int64(-1) // no limit, which is 0 in the configuration
	if c.Topic.Retention > 0 {
		retention = max(1, c.Topic.Retention.Milliseconds())
	}
	if c.Topic.RetentionBytes > 0 {
		bytes = int64(c.Topic.RetentionBytes)
	}
	numbers := map[string]int64{
		"max.message.bytes":   int64(c.Topic.MaxMessageBytes),
		"min.insync.replicas": int64(c.Cluster.MinInsyncReplicas),
		"retention.bytes":     bytes,
		"retention.ms":        retention,
		"segment.bytes":       int64(c.Topic.SegmentBytes),
	}
	set := make(map[string]string, len(numbers))
	for name, n := range numbers {
		set[name] = strconv.FormatInt(n, 10)
	}
	maps.DeleteFunc(set, func(name, value string) bool { return topicconfig.Find(name).Default == value })
	return set
}

// compacts reports whether a topic has cleanup.policy=compact.
func (s *session) compacts(topic string) bool {
	img := s.meta.Image()
	t := img.Topic(topic)
	return t != nil && s.self.Settings(img, t).Compact
}

// olderProducers returns the partition.Opener.Older of a replica that is opened now. While a node starts, its Image may
// be old. Therefore the producers that exist when the node begins to serve clients count as older, too.
func (s *session) olderProducers() func() int64 {
	first, opened := s.ownProducers().From, s.meta.Image().NextProducerID
	return func() int64 { return first + max(opened, s.producersAtStart.Load()) }
}

// startProducers records the producers that exist when the node begins to serve clients.
func (s *session) startProducers() { s.producersAtStart.Store(s.meta.Image().NextProducerID) }

// remoteStore returns partition.Opener.Store for a replica.
func (s *session) remoteStore(spec raftgroup.Spec) func(wake func()) segment.Store {
	if s.remote == nil {
		return nil
	}
	return func(wake func()) segment.Store { return s.remote.Stream(spec.Group, spec.Name, wake) }
}

// hasOrigin returns a function that reports whether a partition begins with the snapshot of another one. Each look at
// an empty partition calls it. A topic never gets an origin later, so that answer is kept.
func (s *session) hasOrigin(g ident.RaftGroupID) func() bool {
	var never atomic.Bool
	return func() bool {
		if never.Load() {
			return false
		}
		t, p := s.meta.Image().TopicOf(g)
		never.Store(t != nil && t.Origin == nil)
		return t != nil && t.Origin.Backup(p.Partition) != nil
	}
}
