package kafka

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/nextgen"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/txnmarker"
)

// Services are the parts of the node that a Handler uses. Each type in requests.go has only those that its requests
// need. All are required, and are called from many goroutines.
type Services struct {
	Metadata     Metadata
	Leaders      Leaders
	Replicas     Replicas
	Disk         Disk
	Nodes        Nodes
	Transactions Transactions
	ProducerIDs  ProducerIDs
	Mirrors      Mirrors
	Tiers        Tiers
	Backups      Backups
	Schemas      Schemas
	Shares       Shares
	ShareViews   ShareViews
	Progress     Progress
	// GroupReport returns the recent past and the holdups of a group that this node coordinates.
	GroupReport func(id string) baseapi.GroupReport
	// Disconnect closes a user's connections on all nodes. A deleted user cannot log in again.
	Disconnect func(ctx context.Context, user string) (silentNodes []int32)
}

// clusterView joins the three services that nearly all requests need.
type clusterView struct {
	waitingMetadata
	Leaders
	Replicas
}

// Metadata is the cluster's metadata, which has the topics, nodes, users and ACLs.
type Metadata interface {
	// Image is this node's newest metadata. Never nil.
	Image() *metadata.Image
	// Watch calls fn after each change of Image. fn must not block.
	Watch(fn func(old, cur *metadata.Image)) (stop func())
	// ReadMetadata returns once Image is as new as the cluster's metadata was at the call, or with an error.
	ReadMetadata(ctx context.Context) error
	// Submit sends a command to the metadata leader and waits until this node's Image includes it. The result is that
	// of the metadata.Reply, with the type that the command's docstring names. The error is the Reply's Err, or an
	// error of package partition if the command may not have been applied.
	Submit(ctx context.Context, cmd metadata.Command) (result any, err error)
}

// Leaders has the nodes that can be reached, and the leader of each Raft group.
type Leaders interface {
	// Self is this node.
	Self() ident.NodeID
	// Leader returns the leader of a Raft group and its epoch, as known to this node.
	Leader(g ident.RaftGroupID) (node ident.NodeID, epoch int32, ok bool)
	// Changing reports whether a Raft group's leadership has ended a moment ago and the next leader is not known yet.
	Changing(g ident.RaftGroupID) bool
	// Want reports that a client waits for the group's leader. Its election then comes before others.
	Want(g ident.RaftGroupID)
	// Alive reports whether a node can be reached. Clients are only sent to such nodes.
	Alive(node ident.NodeID) bool
	// AliveLately reports whether a node could be reached a short time ago, and then closed its connections, as it does
	// when it restarts. Clients still see such a node.
	AliveLately(node ident.NodeID) bool
	// Standing returns what a node can do for clients if it is alive. It is cheap.
	Standing(node ident.NodeID) Standing
	// Leads reports whether a node is the known leader of any Raft group.
	Leads(node ident.NodeID) bool
	// Lags reports whether a Raft group's voter on a node that can be reached is not in sync.
	Lags(g ident.RaftGroupID, node ident.NodeID) bool
	// Features says what the cluster version allows, and what the other nodes understand.
	Features() *metadata.Features
	// Changed returns channels that are closed at the next change of Image and of Leader. A
	// caller must get the channels before it calls Image or Leader, so that it misses no change.
	Changed() (image, leaders <-chan struct{})
}

// Replicas has the replicas on this node.
type Replicas interface {
	// Partition is the local replica of a topic partition; nil if there is none.
	Partition(g ident.RaftGroupID) Partition
	// Coordinator is the local replica of a coordinator shard; nil if there is none.
	Coordinator(g ident.RaftGroupID) Coordinator
	// TxnCoordinator is the local replica of a shard of the transactional ids; nil if there is none.
	TxnCoordinator(g ident.RaftGroupID) TxnCoordinator
}

// Transactions asks the coordinators of transactions, on any node.
type Transactions interface {
	// Enlist gets the TxnRef of the open transaction from the coordinator of its transactional id, on any node. It
	// waits for a moment if no coordinator serves. Errors are of type *kerr.Error.
	Enlist(ctx context.Context, e txn.Enlist) (txnmarker.TxnRef, error)
	// AskAbout asks whether the transactions that are open in this node's partitions for longer than a time are over.
	// Those that are get their markers a little later.
	AskAbout(ctx context.Context, olderThan time.Duration)
}

// ProducerIDs gives out producer ids.
type ProducerIDs interface {
	// NextProducerID returns a new producer id. Its errors are those of Submit.
	NextProducerID(ctx context.Context) (int64, error)
}

// Nodes asks and changes other nodes for an administrator.
type Nodes interface {
	// RemoveNode removes a node from the cluster for good, with the command RetireBroker. While the node has replicas,
	// the error is one of Refused.
	RemoveNode(ctx context.Context, retire metadata.Command, node ident.NodeID) error
	// ElectPreferred hands the leadership of each Raft group to its preferred leader, and waits until these lead or ctx
	// ends. The result has an error for each one whose leader did not change.
	ElectPreferred(ctx context.Context, groups []ident.RaftGroupID) map[ident.RaftGroupID]*metadata.Error
	// MetaQuorum asks a node for the replication of the metadata group. The answer is empty unless this node leads it.
	MetaQuorum(ctx context.Context, leader ident.NodeID) (leaders.Quorum, error)
}

// Tiers knows which records are only in the object store.
type Tiers interface {
	// RemoteTopics asks all nodes for the topics that have remote segments.
	RemoteTopics(ctx context.Context) []string
}

// Backups keeps the state of topics in the object store.
type Backups interface {
	// Deleting saves the last state of topics in a part of the time that ctx has, and calls remove. It returns a
	// warning for each deleted topic whose backup may be incomplete. An error means that the time was too short, and
	// that it has not called remove.
	Deleting(ctx context.Context, topics []*metadata.Topic, remove func()) (map[metadata.TopicID]string, error)
}

// Mirrors answers for topics that are copied from another cluster. Package mirror documents the methods.
type Mirrors interface {
	Append(mp *metadata.Partition, batch []byte, opt partition.AppendOptions, done func(partition.AppendResult)) bool
	DeleteRecords(ctx context.Context, t *metadata.Topic, partition int32, before int64) (int64, error)
	Ahead(mp *metadata.Partition, offset int64) (bool, error)
	EpochEnds(ctx context.Context, all []*partition.EpochEnd)
	AwaitArrival(ctx context.Context, group string, topics []string, hold time.Duration) error
	AwaitOffsets(ctx context.Context, group string, topics []string) error
	GroupReset(group string, reset func(topic string) bool)
	Claims(ctx context.Context, topics []string) []string
}

// Disk is the disk of this node.
type Disk interface {
	// Size returns the size of the data directory's file system and its free bytes; -1 if they are unknown.
	Size() (total, free int64)
	// Full reports whether only the disk reserve is free. Records are then refused.
	Full() bool
}

// Config is the part of a node's settings that requests depend on.
type Config struct {
	// ReplicaLimit returns how many replicas of topics a node takes.
	ReplicaLimit metadata.Limit
	// TxnPartitions is the number of coordinator shards for transactional ids, when they are created.
	TxnPartitions int32
	// ObjectStore: object_store.url is set, so topics can be tiered.
	ObjectStore bool
	// MaxFetchSessions is the number of fetch sessions that the node keeps at most.
	MaxFetchSessions int
	// DataDir is the data directory that DescribeLogDirs and DescribeConfigs return.
	DataDir string
	// LogLevel is the level of the node's log.
	LogLevel string
	// Node has further settings for DescribeConfigs. They are read only.
	Node map[string]string
}

// Partition is a local replica of a topic partition. It has the methods of *partition.Partition that the handlers use.
type Partition interface {
	// TxnRef identifies a producer's open transaction, if it is known here.
	TxnRef(producerID int64, epoch int16) (txnmarker.TxnRef, bool)
	Append(batch []byte, opt partition.AppendOptions, done func(partition.AppendResult))
	Refused(batch []byte)
	Stored(batch record.Batch) bool
	Fetch(q partition.Query) (partition.ReadResult, error)
	Read(offset int64, maxBytes int) (partition.ReadResult, error)
	ReadCommitted(offset int64, maxBytes int) (partition.ReadResult, error)
	ServeReaders() bool
	SentReaders(to ident.NodeID)
	Watch(w *partition.Watcher)
	Unwatch(w *partition.Watcher)
	Leader() (ok bool, epoch int32)
	LeaderSince() time.Time
	HighWatermark() int64
	LastStable() int64
	LogStartOffset() int64
	LocalStartOffset() int64
	CleanOffset() int64
	OffsetForTimestamp(ts int64) (partition.RecordAt, error)
	MaxTimestamp() (partition.RecordAt, error)
	EpochAt(offset int64) int32
	EpochEndOffset(epoch int32) (foundEpoch int32, endOffset int64)
	Producers() []partition.Producer
	IsMirror() bool
	MirrorEnded() bool
	LastEpoch() int32
	ReadIndex(ctx context.Context) error
	// Size returns the size of the replica's segments in bytes.
	Size() int64
	SetLogStart(ctx context.Context, offset int64) error
}

// Coordinator is the local replica of a coordinator shard. It has the methods of
// *group.Coordinator that the handlers use. It answers NOT_COORDINATOR unless it leads.
type Coordinator interface {
	ShareStates
	RedriveStates
	BytesIfNew(group string) int64
	Join(ctx context.Context, req *kmsg.JoinGroupRequest, clientID, clientHost string,
		reply func(*kmsg.JoinGroupResponse))
	Sync(ctx context.Context, req *kmsg.SyncGroupRequest, reply func(*kmsg.SyncGroupResponse))
	Heartbeat(ctx context.Context, req *kmsg.HeartbeatRequest, reply func(*kmsg.HeartbeatResponse))
	Leave(ctx context.Context, req *kmsg.LeaveGroupRequest, reply func(*kmsg.LeaveGroupResponse))
	NextGenHeartbeat(ctx context.Context, b *group.NextGenHeartbeat, reply func(group.HeartbeatAnswer))
	NextGenGroup(group string) (*nextgen.Group, int16)
	MayFetch(group, member string, epoch int32) int16
	Commit(ctx context.Context, req *kmsg.OffsetCommitRequest, reply func(*kmsg.OffsetCommitResponse))
	Fetch(ctx context.Context, group string, topics []kmsg.OffsetFetchRequestGroupTopic,
		requireStable bool) kmsg.OffsetFetchResponseGroup
	List(states, types []string) ([]kmsg.ListGroupsResponseGroup, int16)
	Describe(group string) kmsg.DescribeGroupsResponseGroup
	Delete(ctx context.Context, group string, reply func(code int16))
	DeleteOffsets(ctx context.Context, req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse))
	// TxnRef identifies a producer's open transaction, if it is known here.
	TxnRef(producerID int64, epoch int16) (txnmarker.TxnRef, bool)
	TxnCommit(ctx context.Context, req *kmsg.TxnOffsetCommitRequest, t txnmarker.TxnRef,
		reply func(*kmsg.TxnOffsetCommitResponse))
}

// TxnCoordinator is the local replica of a shard of the transactional ids. It has the methods of *txn.Coordinator that
// the handlers use. It answers NOT_COORDINATOR unless it leads.
type TxnCoordinator interface {
	BytesIfNew(id string) int64
	Init(ctx context.Context, req *kmsg.InitProducerIDRequest, reply func(*kmsg.InitProducerIDResponse))
	Enlist(ctx context.Context, e txn.Enlist, reply func(txnmarker.TxnRef, error))
	End(ctx context.Context, req *kmsg.EndTxnRequest, reply func(*kmsg.EndTxnResponse))
	List() ([]txn.Status, error)
	Describe(id string) (txn.Status, error)
}
