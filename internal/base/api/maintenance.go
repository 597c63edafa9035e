package api

import "time"

// Maintenance is a time in which other nodes lead in the place of a node. Only an operator ends it.
type Maintenance struct {
	Since   time.Time `json:"since"`
	Seconds int64     `json:"seconds"` // since then
}

// Leaderships says what a node leads.
type Leaderships struct {
	Node          int32 `json:"node"`
	InMaintenance bool  `json:"in_maintenance"`
	// Leaders is the number of partitions that it leads, with the metadata and the coordinators.
	Leaders int `json:"leaders"`
	// Blocked has those of them that no other node can lead now.
	Blocked []Blocked `json:"blocked"`
}

// StopQuestion asks whether some nodes may stop together.
type StopQuestion struct {
	Nodes []int32
	// AllowFragile accepts the outage of partitions that can never spare a replica. It never accepts a loss of records.
	AllowFragile bool
	// Destroy: the nodes will not return with their disks.
	Destroy bool
}

// StopCheck says whether some nodes may stop together.
type StopCheck struct {
	Nodes []int32 `json:"nodes"`
	// Destroy is set if the answer also covers the loss of their disks.
	Destroy bool `json:"destroy,omitempty"`
	// ChecksPeers is set if the answer to destroy also covers the nodes' cluster.peers.
	ChecksPeers bool `json:"checks_peers,omitempty"`
	// Safe is true if there are no risks.
	Safe  bool       `json:"safe"`
	Risks []StopRisk `json:"risks"`
	// Warnings do not forbid the stop.
	Warnings []StopRisk `json:"warnings,omitempty"`
}

// StopRisk has the partitions that a stop would harm in the same way.
type StopRisk struct {
	// Kind is no_majority, min_insync_replicas, rejoining, slow, no_complete_copy, too_few_copies, no_oauth_keys,
	// would_not_return, lost_writes, would_found_cluster or unknown. That of a warning is one_complete_copy, full_disks,
	// unknown_peers or unknown.
	Kind       string   `json:"kind"`
	Text       string   `json:"text"`
	RaftGroups []string `json:"groups"`
	// Fragile is set if the partitions need all their replicas, so that it does not help to wait.
	Fragile bool `json:"fragile,omitempty"`
}

// WouldNotReturn is the kind of a Problem and of a StopRisk: a restart would not bring a node back into its cluster.
const WouldNotReturn = "would_not_return"

// KafkaAddress is the kind of a Problem and of a StopRisk: a command does not reach a node's address for Kafka clients.
const KafkaAddress = "kafka_address"

// Kinds of a StopRisk.
const (
	RiskNoMajority = "no_majority"         // the partitions would stop
	RiskMinInsync  = "min_insync_replicas" // they would refuse records with acks=all
	RiskRejoining  = "rejoining"           // they would need a replica that is in sync, on a node that rejoins
	RiskSlow       = "slow"                // their producers would wait for a node that is demoted
	RiskUnknown    = "unknown"             // no leader says which of their replicas are in sync

	RiskNoCopy  = "no_complete_copy"  // their old records would be online on no node
	RiskOneCopy = "one_complete_copy" // or on a single one, which is only a warning

	RiskFewCopies = "too_few_copies" // the loss of the disks would leave them without a majority that has all records
	RiskFullDisks = "full_disks"     // a warning: that majority needs a full disk
)

// Kinds that concern the settings with which a node starts on an empty disk.
const (
	WouldFound       = "would_found_cluster" // a StopRisk and a Problem: the node would not rejoin
	RiskUnknownPeers = "unknown_peers"       // a warning: its settings are unknown
)
