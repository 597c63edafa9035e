package kafka

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// coordinators finds the coordinator shards of consumer groups and transactional ids, and creates them.
type coordinators struct {
	*access
	*nodes
	*commands
	cluster interface {
		Metadata
		Leaders
		Replicas
	}
	config *Config
	log    *slog.Logger
	limits CoordinatorLimits
}

// coordinator returns the local shard of a consumer group. It returns an error if the client may not use the group, or
// the shard is not here.
func (cs *coordinators) coordinator(r *wire.Request, id string) (Coordinator, error) {
	if err := cs.authorize(r, acl.Group, id); err != nil {
		return nil, err
	}
	return cs.local(id)
}

// deleter is coordinator for a request that deletes a group or its offsets.
func (cs *coordinators) deleter(r *wire.Request, id string) (Coordinator, error) {
	c, err := cs.coordinator(r, id)
	if err == nil && cs.cluster.Image().Fence.IsUnconfirmed() {
		return nil, errWaitsForOperator
	}
	return c, err
}

// local is coordinator for the node's own questions.
func (cs *coordinators) local(id string) (Coordinator, error) {
	shard := shardOf(cs.cluster.Image().Coordinators, id)
	if shard == nil {
		return nil, kerr.CoordinatorNotAvailable
	}
	if local := cs.cluster.Coordinator(shard.RaftGroup); local != nil {
		return local, nil
	}
	return nil, kerr.NotCoordinator
}

// coordinatorWait limits how long the first request waits until the coordinator shards are created and have leaders.
const coordinatorWait = 5 * time.Second

func groupShardsIn(img *metadata.Image) []*metadata.Partition { return img.Coordinators }

func txnShardsIn(img *metadata.Image) []*metadata.Partition { return img.TxnCoordinators }

// groupShards returns the coordinator shards of consumer groups. The first request creates them.
func (cs *coordinators) groupShards(ctx context.Context) ([]*metadata.Partition, error) {
	return cs.shards(ctx, groupShardsIn,
		&metadata.CreateCoordinators{
			ReplicationFactor: availability.InternalFactor(cs.cluster.Image().DefaultFactor()),
			Avoid:             cs.dead(cs.cluster.Image()),
		})
}

// txnShards returns the coordinator shards of transactional ids. The first request creates them, after all nodes are
// upgraded.
func (cs *coordinators) txnShards(ctx context.Context) ([]*metadata.Partition, error) {
	return cs.shards(ctx, txnShardsIn,
		&metadata.CreateTxnCoordinators{
			Partitions:        cs.config.TxnPartitions,
			ReplicationFactor: availability.InternalFactor(cs.cluster.Image().DefaultFactor()),
			Avoid:             cs.dead(cs.cluster.Image()),
		})
}

// shards returns the coordinator shards that of finds. If there are none, it creates them and waits for their leaders.
func (cs *coordinators) shards(
	ctx context.Context, of func(*metadata.Image) []*metadata.Partition, create metadata.Command,
) ([]*metadata.Partition, error) {
	if shards := of(cs.cluster.Image()); len(shards) > 0 {
		return shards, nil
	}
	ctx, cancel := context.WithTimeout(ctx, coordinatorWait)
	defer cancel()
	if _, err := submit[metadata.CreateCoordinatorsResult](ctx, cs.commands, nil, create); err != nil {
		if !errors.Is(err, metadata.ErrNotUpgraded) { // an upgrade lasts too long for a message at each request
			cs.log.Warn("coordinators not created", "command", create.Kind(), "err", err)
		}
		return nil, failf(kerr.CoordinatorNotAvailable, "%v", err) // the client asks again
	}
	cs.await(ctx, func(img *metadata.Image) bool { return len(of(img)) > 0 && cs.led(of(img)) })
	return of(cs.cluster.Image()), nil
}

// shardOf returns the shard of a consumer group or a transactional id; nil before the shards are created.
func shardOf(shards []*metadata.Partition, id string) *metadata.Partition {
	if len(shards) == 0 {
		return nil
	}
	return shards[metadata.ShardOf(id, int32(len(shards)))]
}

// coordinatorOf returns the broker that leads a key's shard.
func (cs *coordinators) coordinatorOf(shards []*metadata.Partition, key string) (*metadata.Broker, error) {
	shard := shardOf(shards, key)
	if shard == nil {
		return nil, kerr.CoordinatorNotAvailable
	}
	img := cs.cluster.Image()
	node, _, ok := cs.cluster.Leader(shard.RaftGroup)
	if !ok || !cs.isLive(img, node) {
		return nil, kerr.CoordinatorNotAvailable
	}
	return img.Broker(node), nil
}

// txnCoordinator returns the local shard of a transactional id, or an error if it is not here. The caller has checked
// the permissions.
func (cs *coordinators) txnCoordinator(id string) (TxnCoordinator, error) {
	shard := shardOf(cs.cluster.Image().TxnCoordinators, id)
	if shard == nil {
		return nil, kerr.CoordinatorNotAvailable
	}
	if local := cs.cluster.TxnCoordinator(shard.RaftGroup); local != nil {
		return local, nil
	}
	return nil, kerr.NotCoordinator
}
