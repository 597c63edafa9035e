package metadata

import (
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
)

// TopicID is Kafka's topic uuid.
type TopicID [16]byte

// NewTopicID returns a random id.
func NewTopicID() TopicID {
	var id TopicID
	for {
		_, _ = rand.Read(id[:]) // never fails
		if !id.IsZero() && id != (TopicID{15: 1}) {
			return id // Kafka keeps ids 0 and 1 for itself
		}
	}
}

// String returns the id as Kafka prints it: 22 characters of URL-safe base64.
func (t TopicID) String() string { return base64.RawURLEncoding.EncodeToString(t[:]) }

// IsZero reports whether t is no topic's id.
func (t TopicID) IsZero() bool { return t == TopicID{} }

// MarshalText implements encoding.TextMarshaler.
func (t TopicID) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (t *TopicID) UnmarshalText(b []byte) error {
	raw, err := base64.RawURLEncoding.DecodeString(string(b))
	if err != nil || len(raw) != len(t) {
		return fmt.Errorf("topic id %q: want 22 characters of URL-safe base64", b)
	}
	copy(t[:], raw)
	return nil
}

// Names of the groups that are not topics.
const (
	// OffsetsTopic is the Partition.Topic of a shard of the consumer groups.
	OffsetsTopic = "__consumer_offsets"
	// TxnTopic is the Partition.Topic of a shard of the transactional ids.
	TxnTopic = "__transaction_state"
	// MetaTopic is the Partition.Topic of the metadata group.
	MetaTopic = "__meta"
)

// Image is the cluster's metadata at one applied index. It is immutable: a change makes a
// new Image that shares the unchanged parts. Cache.Image returns it without a lock.
//
// Lookups return nil if there is no such item. Callers never modify a returned item.
type Image struct {
	tree imageTree // brokers, topics by name and id, partitions by group, configs: copy-on-write

	census census

	security *Security // nil: nothing is set

	stored storedSettings
	// localSettings take the place of the stored ones on this node. Only the Images of a Cache have them.
	localSettings *ClusterSettings

	// Index is the metadata index this Image is the state after.
	Index ident.Index
	// ClusterVersion says which formats may be written. Ask Features, which also covers clusters that store none yet.
	// If a release changes the effect of an entry, Apply must make that depend on this field.
	ClusterVersion ClusterVersion
	// Level selects defaults that would break an existing cluster. Genesis sets it, and Apply does not depend on it.
	Level int
	// ClusterID is Kafka's cluster id (22 characters of base64). Empty before genesis.
	ClusterID string
	// Original is nil unless this is a staging cluster. It never changes.
	Original *Original
	// CoordinatorCount is the number of Coordinators after they are created.
	// Genesis sets it, and it never changes (correctness rule 24).
	CoordinatorCount int32
	// Meta is the metadata group itself. Nil before genesis.
	Meta *Partition
	// Coordinators are the shards of the consumer groups, __consumer_offsets-N; empty until a client needs one.
	Coordinators []*Partition
	// TxnCoordinators are the shards of the transactional ids, __transaction_state-N; empty until a client needs one.
	// While they are empty, some nodes may not know the entries of transactions, so no node writes any.
	TxnCoordinators []*Partition
	// Tiers describes the object store of tiered topics. Its slice never changes: a new one takes its place.
	Tiers Tiers
	// Fence has the folder in the object store, and its fencing token. Its Branch never changes.
	Fence Fence
	// Decommissioned are the node ids that cannot register. The slice never changes: a new one takes its place.
	Decommissioned []ident.NodeID
	// SchemaIDFloor is below each new schema id. It is the highest id that a deleted topic of the registry has had.
	SchemaIDFloor int32
	// Erasures is nil until the first erasure, and never again.
	Erasures *Erasures

	// NextRaftGroup is the lowest group id never given. Only rises.
	NextRaftGroup ident.RaftGroupID
	// NextReplica is the lowest replica id never given. Only rises.
	NextReplica ident.ReplicaID
	// NextProducerID is the first producer id not handed out, counted from the start of the ProducerRange. Only rises.
	NextProducerID int64
}

// Broker is a registered node.
type Broker struct {
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	KafkaHost   string            `json:"kafka_host"`
	KafkaPort   int32             `json:"kafka_port"`
	RaftAddr    string            `json:"raft_addr"`
	AdminAddr   string            `json:"admin_addr"`
	Rack        string            `json:"rack,omitempty"` // "" = none
	// Draining brokers get no new replicas.
	Draining bool `json:"draining,omitempty"`
	// MaintenanceSince is the date at which its maintenance began, in Unix milliseconds; 0: there is none.
	MaintenanceSince int64 `json:"maintenance_since,omitempty"`
	// RegisteredAt is the metadata index of the latest registration.
	RegisteredAt ident.Index `json:"registered_at"`
	// Listeners are the addresses of the node's further listeners, by name. KafkaHost and KafkaPort are those of the
	// first.
	Listeners []Listener `json:"listeners,omitempty"`
}

// Listener is the address at which the clients of one of a node's listeners reach the node.
type Listener struct {
	Name string `json:"name"`
	Host string `json:"host"`
	Port int32  `json:"port"`
}

// Topic is a topic and its partitions, in order of partition id.
type Topic struct {
	ID         TopicID
	Name       string
	Internal   bool
	Partitions []*Partition
	// Configs has the settings of the topic by Kafka's name, without defaults.
	Configs map[string]string
	// Mirroring is nil unless a mirror has created the topic. It never changes: a new one takes its place.
	Mirroring *Mirroring
	// Origin is nil unless the topic was restored or cloned, and its segments are still being copied. It never changes.
	Origin *Origin
	// Source is the topic from which this one was restored or cloned. It is zero if that was before release 0.11.
	Source TopicID
	// Hold is nil unless a restore or recovery has brought the topic back, and no operator has released it. It never
	// changes.
	Hold *Hold
	// Closed is the metadata index at which a restore has closed the topic for records, to replace it; 0: it is open.
	Closed ident.Index
	// CreatedAt is the metadata index that created the topic.
	CreatedAt ident.Index
}

// Partition is a Raft group: a topic partition, a coordinator shard or the
// metadata group.
type Partition struct {
	RaftGroup ident.RaftGroupID
	// Kind never changes. Only partitions of topics have a TopicID.
	Kind      ident.RaftGroupKind
	Topic     string // topic name, OffsetsTopic, TxnTopic or MetaTopic
	TopicID   TopicID
	Partition int32
	// Generation counts the changes of Replicas; membership changes carry it (rule 22).
	Generation uint64
	Replicas   []Replica
	// Removing are ids that are no longer in Replicas but may still be in the group's
	// Raft configuration. The group's leader removes them and reports it. Until then
	// their data is not deleted.
	Removing []ident.ReplicaID
	// Move is the assignment to which the group's replicas are on their way; nil if there is none. It never changes: a
	// new one takes its place.
	Move *Move
	// WantedReplicas is the replication factor of a partition that was created with fewer replicas for lack of nodes. It
	// is 0 once the partition has them, or a user has chosen their number.
	WantedReplicas int16
	// Founders are the voters of Raft's first configuration, at index 1. A founder's log
	// starts at (1,1) with exactly these, however late its node creates it. All other
	// replicas are created empty. The list never changes.
	Founders []Founder
	// FirstTerm is the term in which the group of a mirror's partition, or of one with an origin, begins; 0 for all
	// others. All epochs of the source are lower.
	FirstTerm ident.Term
	// CreatedAt is the metadata index that created the group (0 for genesis).
	CreatedAt ident.Index
}

// Move is a stored assignment of a group (AssignReplicas). All its new replicas become voters in one joint change that
// removes the old ones. Until then the group has its old voters, and the move can be cancelled.
type Move struct {
	// Nodes are the wanted nodes of the replicas, the preferred leader first. Witness is 0 for none.
	Nodes   []ident.NodeID `json:"nodes,omitempty"`
	Witness ident.NodeID   `json:"witness,omitempty"`
	// Begun: the new replicas are named in Replicas, as joining ones.
	Begun bool `json:"begun,omitempty"`
	// Cancelled: the joining replicas leave again. After that, Nodes, if there are any, begin to wait as a new move.
	Cancelled bool `json:"cancelled,omitempty"`
	// Abandoned are the nodes that a cancelled move had. If its joint change has taken place already, it is completed.
	Abandoned []ident.NodeID `json:"abandoned,omitempty"`
	// AbandonedWitness is the witness of that move.
	AbandonedWitness ident.NodeID `json:"abandoned_witness,omitempty"`
	Reason           string       `json:"reason,omitempty"`
}

// Founder is one of a group's first voters, with its node and data directory.
type Founder struct {
	Replica     ident.ReplicaID   `json:"id"`
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
}

// Replica is a replica of a partition as the metadata wants it.
type Replica struct {
	ID          ident.ReplicaID   `json:"id"`
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	// Joining: a learner that becomes a voter in one joint change, which removes Replaces.
	Joining bool `json:"joining,omitempty"`
	// Replaces is the replica whose place this one takes; 0: it is an additional one.
	Replaces ident.ReplicaID `json:"replaces,omitempty"`
	// Lost: bound to a data directory that is gone or quarantined; counts in the quorum until replaced.
	Lost bool `json:"lost,omitempty"`
	// Learner: stays a learner (metadata group on nodes beyond its voters).
	Learner bool `json:"learner,omitempty"`
	// Incomplete: it may lack old records, which it backfills (decision 58).
	Incomplete bool `json:"incomplete,omitempty"`
	// Witness: it drops the old records that all other voters have, and clients do not see it (decision 66).
	Witness bool `json:"witness,omitempty"`
	// CreatedAt is the metadata index that named the replica: its node creates it
	// once (0 for genesis).
	CreatedAt ident.Index `json:"created_at,omitempty"`
}

// Voter reports whether the metadata counts r as a voter now.
func (r Replica) Voter() bool { return !r.Joining && !r.Learner }

// Replica returns the replica with that id, or nil.
func (p *Partition) Replica(id ident.ReplicaID) *Replica {
	for i := range p.Replicas {
		if p.Replicas[i].ID == id {
			return &p.Replicas[i]
		}
	}
	return nil
}

// OnNode returns the replica on a node, or nil. If there are several, it prefers a voter or
// learner that is not lost, then a joining replica, then a lost one.
func (p *Partition) OnNode(node ident.NodeID) *Replica {
	var best *Replica
	rank := func(r *Replica) int {
		switch {
		case r.Lost:
			return 1
		case r.Joining:
			return 2
		default:
			return 3
		}
	}
	for i := range p.Replicas {
		r := &p.Replicas[i]
		if r.Node == node && (best == nil || rank(r) > rank(best)) {
			best = r
		}
	}
	return best
}

// Founder reports whether id is one of the group's first voters.
func (p *Partition) Founder(id ident.ReplicaID) bool {
	return slices.ContainsFunc(p.Founders, func(f Founder) bool { return f.Replica == id })
}

// ReplicaNodes returns the nodes of the partition's voters but the witness, the preferred leader first.
// This is Kafka's replica assignment. It includes a node whose disk is being replaced.
func (p *Partition) ReplicaNodes() []ident.NodeID {
	nodes := make([]ident.NodeID, 0, len(p.Replicas))
	for _, r := range p.Replicas {
		if r.Voter() && !r.Witness {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// Key names the group's directory and logs: "meta", "offsets-3", "txn-3" or
// "<topic id in hexadecimal>-<partition>".
func (p *Partition) Key() string {
	switch p.Kind {
	case ident.KindMetadata:
		return "meta"
	case ident.KindOffsets:
		return fmt.Sprintf("offsets-%d", p.Partition)
	case ident.KindTxn:
		return fmt.Sprintf("txn-%d", p.Partition)
	case ident.KindPartition:
		return PartitionKey(p.TopicID, p.Partition)
	}
	panic(unknownKind(p))
}

// PartitionKey is the Key of a topic's partition.
func PartitionKey(topic TopicID, partition int32) string {
	return fmt.Sprintf("%x-%d", topic[:], partition)
}

// Name is the group's name for people: "orders-0", "__consumer_offsets-3", "__meta".
func (p *Partition) Name() string {
	if p.Kind == ident.KindMetadata {
		return MetaTopic
	}
	return fmt.Sprintf("%s-%d", p.Topic, p.Partition)
}

// unknownKind is the violation of a Partition that was made without a kind.
func unknownKind(p *Partition) invariant.Violation {
	return invariant.Violation{What: fmt.Sprintf("group %d has the unknown kind %d", p.RaftGroup, p.Kind)}
}

// clone returns a deep copy that may be modified.
func (p *Partition) clone() *Partition {
	c := *p
	c.Replicas = append([]Replica(nil), p.Replicas...)
	c.Removing = append([]ident.ReplicaID(nil), p.Removing...)
	return &c
}
