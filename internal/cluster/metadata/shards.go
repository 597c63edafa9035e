package metadata

import (
	"slices"

	"chronik/internal/base/ident"
)

// ShardOf returns the coordinator shard, of count, to which a consumer group or a transactional id belongs. It uses
// Java's hash of the id, as Kafka does, so that tools agree.
func ShardOf(id string, count int32) int32 {
	if count <= 0 {
		return 0
	}
	var h int32
	for _, r := range id {
		if r > 0xffff { // a surrogate pair counts as two
			r -= 0x10000
			h = h*31 + (0xd800 + r>>10)
			h = h*31 + (0xdc00 + r&0x3ff)
			continue
		}
		h = h*31 + r
	}
	return (h & 0x7fffffff) % count
}

// CreateCoordinators creates the __consumer_offsets groups unless they exist.
// Result: *CreateCoordinatorsResult.
type CreateCoordinators struct {
	ReplicationFactor int16          `json:"replication_factor"` // clamped to the number of brokers
	Avoid             []ident.NodeID `json:"avoid,omitempty"`
}

// Kind implements Command.
func (*CreateCoordinators) Kind() string { return "create_coordinators" }

// CreateCoordinatorsResult answers CreateCoordinators and CreateTxnCoordinators.
type CreateCoordinatorsResult struct {
	RaftGroups []ident.RaftGroupID `json:"groups"`
}

func (w *work) createCoordinators(c *CreateCoordinators) (*CreateCoordinatorsResult, *Error) {
	if len(w.img.Coordinators) == 0 {
		shard := Partition{Kind: ident.KindOffsets, Topic: OffsetsTopic}
		if err := w.createShards(shard, w.img.CoordinatorCount, c.ReplicationFactor, c.Avoid); err != nil {
			return nil, err
		}
	}
	return groupsOf(w.img.Coordinators), nil
}

// CreateTxnCoordinators creates the __transaction_state groups unless they exist.
// Result: *CreateCoordinatorsResult.
type CreateTxnCoordinators struct {
	// Partitions is the number of groups. It never changes after they are created.
	Partitions        int32          `json:"partitions"`
	ReplicationFactor int16          `json:"replication_factor"` // clamped to the number of brokers
	Avoid             []ident.NodeID `json:"avoid,omitempty"`
}

// Kind implements Command.
func (*CreateTxnCoordinators) Kind() string { return "create_txn_coordinators" }

func (w *work) createTxnCoordinators(c *CreateTxnCoordinators) (*CreateCoordinatorsResult, *Error) {
	if c.Partitions < 1 || c.Partitions > maxCoordinators {
		return nil, ErrBadCommand.with("%d transaction coordinators; 1 to %d are possible", c.Partitions,
			maxCoordinators)
	}
	if len(w.img.TxnCoordinators) == 0 {
		shard := Partition{Kind: ident.KindTxn, Topic: TxnTopic}
		if err := w.createShards(shard, c.Partitions, c.ReplicationFactor, c.Avoid); err != nil {
			return nil, err
		}
	}
	return groupsOf(w.img.TxnCoordinators), nil
}

// createShards creates all coordinator shards of one kind.
func (w *work) createShards(
	shard Partition, count int32, replication int16, avoid []ident.NodeID,
) *Error {
	all, err := newPlacer(w.img, avoid).placeAll(int(count), int(replication), true)
	if err != nil {
		return err
	}
	for i, nodes := range all {
		shard.Partition = int32(i) // at most maxCoordinators
		w.newGroup(shard, nodes)
	}
	return nil
}

// RaftGroupsOf returns the ids of the Raft groups of partitions or coordinator shards.
func RaftGroupsOf(partitions []*Partition) (ids []ident.RaftGroupID) {
	for _, p := range partitions {
		ids = append(ids, p.RaftGroup)
	}
	return ids
}

// groupsOf lists coordinator shards, whose ids rise.
func groupsOf(shards []*Partition) *CreateCoordinatorsResult {
	return &CreateCoordinatorsResult{RaftGroups: RaftGroupsOf(shards)}
}

// withShard returns a copy of a list of coordinator shards in which p has its place.
func withShard(shards []*Partition, p *Partition) []*Partition {
	shards = slices.Clone(shards)
	for int(p.Partition) >= len(shards) {
		shards = append(shards, nil)
	}
	shards[p.Partition] = p
	return shards
}
