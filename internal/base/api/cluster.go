package api

import (
	"cmp"
	"net"
	"slices"
)

// Cluster is the metadata as the answering node has applied it.
type Cluster struct {
	ClusterID string  `json:"cluster_id"`
	Node      int32   `json:"node"`              // the node that answers
	Version   string  `json:"version,omitempty"` // of that node
	MetaIndex uint64  `json:"meta_index"`
	Nodes     []Node  `json:"nodes"`
	Topics    []Topic `json:"topics"`
	// Name is the setting cluster.name of the node that answers.
	Name string `json:"cluster_name,omitempty"`
	// OmittedPartitions is the number of partitions, if the topics are left out because of max_partitions.
	OmittedPartitions int `json:"omitted_partitions,omitempty"`
	// Internal holds __meta and the shards of __consumer_offsets and __transaction_state.
	Internal []Partition `json:"internal"`
	// ReplicationFactor is the number of replicas that new topics get (cluster.replication_factor of the node).
	ReplicationFactor int `json:"replication_factor,omitempty"`
	// AllowsWitnesses is set if the cluster version does, so not before the end of an upgrade to release 0.10.
	AllowsWitnesses bool `json:"allows_witnesses,omitempty"`
	// ObjectStore is nil if the node has none.
	ObjectStore *ObjectStore `json:"object_store,omitempty"`
	// MovedFolder is the cluster's folder in the object store, if that is not named by the cluster id.
	MovedFolder string `json:"folder,omitempty"`
	// Ancestors are the clusters from whose folders in the object store this one still copies remote segments.
	Ancestors []string `json:"ancestors,omitempty"`
	// RestoreInfo is nil unless retention is paused after a restore or a recovery.
	RestoreInfo *RestoreInfo `json:"rescue,omitempty"`
	// RestoredTopics are the topics whose retention is paused after their own restore.
	RestoredTopics []string `json:"restored_topics,omitempty"`
	// Unconfirmed is set if the cluster is a copy or was put back, and waits for `chronik cluster confirm restored`.
	Unconfirmed bool `json:"unconfirmed,omitempty"`
	// UpgradeHold is nil unless an operator holds the upgrade.
	UpgradeHold *UpgradeHold `json:"upgrade_hold,omitempty"`
	// Starting is the step of the start that the answering node waits for. It is empty when clients are served.
	Starting string `json:"starting,omitempty"`
}

// Folder returns the cluster's folder in the object store.
func (c *Cluster) Folder() string { return cmp.Or(c.MovedFolder, c.ClusterID) }

// Node is a registered node. Alive is the view of the node that answers. A node that has not joined has no addresses.
type Node struct {
	ID          int32  `json:"id"`
	DirectoryID string `json:"store"`
	Kafka       string `json:"kafka"`
	Raft        string `json:"raft"`
	Admin       string `json:"admin"`
	Rack        string `json:"rack,omitempty"`
	Alive       bool   `json:"alive"`
	// Listeners has the advertised addresses of its further listeners for Kafka clients, by name.
	Listeners map[string]string `json:"listeners,omitempty"`
	// Maintenance is nil unless an operator keeps the leaderships away from it.
	Maintenance *Maintenance `json:"maintenance,omitempty"`
	// Draining: its replicas move to other nodes, and it gets no new ones.
	Draining bool `json:"draining,omitempty"`
	// Degradation is nil unless its disk, its network or its process is degraded.
	Degradation *Degradation `json:"sickness,omitempty"`
	// Cluster is the id of the cluster that a command expects at the node's addresses.
	Cluster string `json:"-"`
	// Outside is set if a command has given Admin the host of a further listener, through which it reaches the node.
	Outside bool `json:"-"`
}

// Reachable returns the admin address addr. If it has no specific host, the result has the host of the address kafka.
func Reachable(addr, kafka string) string {
	host, port, err1 := net.SplitHostPort(addr)
	kafkaHost, _, err2 := net.SplitHostPort(kafka)
	everywhere := host == "" || net.ParseIP(host).IsUnspecified()
	if err1 == nil && err2 == nil && everywhere {
		return net.JoinHostPort(kafkaHost, port)
	}
	return addr
}

// Topic is a topic with its partitions.
type Topic struct {
	Topic      string      `json:"topic"`
	ID         string      `json:"id"`
	Partitions []Partition `json:"partitions"`
	// Mirroring is set if a mirror has created the topic.
	Mirroring *TopicMirroring `json:"copy,omitempty"`
}

// Partition is a Raft group with its replicas, as the metadata has it.
type Partition struct {
	RaftGroup   string             `json:"group"`
	RaftGroupID uint64             `json:"group_id"`
	Partition   int32              `json:"partition"`
	Leader      int32              `json:"leader_node"` // 0 if none is known
	Term        uint64             `json:"term"`
	Generation  uint64             `json:"generation"`
	Replicas    []PartitionReplica `json:"replicas"`
	// Move is the assignment to which the replicas are on their way; nil if there is none.
	Move *Assignment `json:"move,omitempty"`
}

// Assignment is the list of nodes that shall have the replicas of a partition.
type Assignment struct {
	Nodes []int32 `json:"nodes"` // the preferred leader first
	// Witness is the node of the witness, if there shall be one.
	Witness int32 `json:"witness,omitempty"`
	// Begun: the new replicas exist or are made. Cancelled: they are removed again.
	Begun     bool   `json:"begun"`
	Cancelled bool   `json:"cancelled,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

// PartitionReplica is a replica in the metadata.
type PartitionReplica struct {
	ReplicaID uint64 `json:"replica_id"`
	Node      int32  `json:"node"`
	Joining   bool   `json:"joining,omitempty"`
	Lost      bool   `json:"lost,omitempty"`
	Learner   bool   `json:"learner,omitempty"`
	// Incomplete: it backfills old records. Unless it is joining, it votes meanwhile.
	Incomplete bool `json:"incomplete,omitempty"`
	// Witness: it votes and stores new records, but drops those that all other replicas have. Clients do not see it.
	Witness bool `json:"witness,omitempty"`
	// MayReplaceVoter: it joins after the loss of a replica that may have had its vote already.
	MayReplaceVoter bool `json:"may_replace_voter,omitempty"`
}

// Topic returns the topic called name, or nil.
func (c *Cluster) Topic(name string) *Topic {
	for i := range c.Topics {
		if c.Topics[i].Topic == name {
			return &c.Topics[i]
		}
	}
	return nil
}

// NodeByID returns the node with this id, or nil.
func (c *Cluster) NodeByID(id int32) *Node {
	for i := range c.Nodes {
		if c.Nodes[i].ID == id {
			return &c.Nodes[i]
		}
	}
	return nil
}

// NotJoined returns the nodes that a restored or recovered cluster knows only from the old one. They have no replica of
// the metadata.
func (c *Cluster) NotJoined() []int32 {
	meta := slices.IndexFunc(c.Internal, func(p Partition) bool { return p.RaftGroup == "__meta" })
	if meta < 0 {
		return nil
	}
	var nodes []int32
	for _, n := range c.Nodes {
		here := func(r PartitionReplica) bool { return r.Node == n.ID }
		if n.DirectoryID != "" && !slices.ContainsFunc(c.Internal[meta].Replicas, here) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}
