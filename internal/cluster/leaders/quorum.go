package leaders

import "chronik/internal/base/ident"

// Quorum is a group's replication in the view of its leader.
type Quorum struct {
	Term   ident.Term  `json:"term"`
	Commit ident.Index `json:"commit"`
	// Replicas begin with the leader. There are none if the node that was asked does not lead.
	Replicas []Replica `json:"replicas"`
}

// Replica is a member of a Quorum.
type Replica struct {
	Node    ident.NodeID    `json:"node"`
	ID      ident.ReplicaID `json:"id"`
	Learner bool            `json:"learner,omitempty"`
	// Match is the highest index that the replica is known to have.
	Match ident.Index `json:"match"`
	// Connected: its node is connected with the leader.
	Connected bool `json:"connected,omitempty"`
}
