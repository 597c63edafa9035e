package adminapi

import "chronik/internal/base/api"

// Verdict is the health of the cluster. 'chronik health --json' prints it, too.
type Verdict struct {
	Triage
	api.Health
}

// Triage has what an operator needs first in an incident.
type Triage struct {
	Clients ClientImpact `json:"clients,omitzero"`
	// Incident is absent if the cluster is healthy.
	Incident Incident `json:"incident,omitzero"`
	// Causes has each problem once, the worst cause first. It is absent without problems.
	Causes []Cause `json:"causes,omitempty"`
}

// Incident describes the worst cause in a few words.
type Incident struct {
	// Text says what has happened, such as "node 3 is down".
	Text string `json:"text"`
	// Lasting says the same in words that a time can follow: "node 3 has been down". It is absent without Since.
	Lasting string `json:"lasting,omitempty"`
	// Since is absent if it is unknown. For several nodes, it is when the last of them got the fault.
	Since api.Onset `json:"since,omitzero"`
}

// ClientImpact tells whether the problems of the cluster make requests of clients fail or block.
type ClientImpact struct {
	Affected string `json:"affected"`
	// Text has the answer, and Reason its explanation.
	Text   string `json:"text"`
	Reason string `json:"reason"`
}

// Values of ClientImpact.Affected.
const (
	AffectedYes     = "yes"
	AffectedNo      = "no"
	AffectedUnknown = "unknown"
)

// Cause is a fault with the problems that follow from it. Its numbers are indexes into the list of all problems.
type Cause struct {
	// Problems describe the fault. There are several if several nodes have it.
	Problems []int `json:"problems"`
	Effects  []int `json:"effects,omitempty"`
	// First is the problem to show first. That is an effect only if its level is worse than those of the fault.
	First int `json:"first"`
	// Runbook is a page of the manual, such as docs/operate/runbooks.md#a-disk-is-full. Each node serves it below
	// /console/. It is absent if there is none.
	Runbook string `json:"runbook,omitempty"`
}

// Overview is the state of the cluster in a form that stays small with thousands of partitions.
type Overview struct {
	Triage
	api.Overview
	// AffectedTopics has up to 1,000 topics that a problem of the level error concerns.
	AffectedTopics []string `json:"affected_topics,omitempty"`
	// Backfills has up to 20 incomplete replicas, first those that lack the most.
	Backfills []ReplicaBackfill `json:"backfills,omitempty"`
}

// ReplicaBackfill is a replica that backfills old records.
type ReplicaBackfill struct {
	Topic string `json:"topic"`
	api.IncompleteReplica
}
