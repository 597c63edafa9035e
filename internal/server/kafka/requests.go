package kafka

import (
	"context"
	"time"

	baseapi "chronik/internal/base/api"
	"chronik/internal/server/producerids"
)

// The handlers of requests are functions. Their first parameter is one of the types below, which names all that the
// requests of its subject may touch: parts with methods of their own, such as access, and services of the node
// (backend.go).

// produceRequests answers Produce.
type produceRequests struct {
	*access
	*errorCodes
	*nodes
	*topicSettings
	cluster interface {
		Metadata
		Leaders
		Replicas
	}
	txns             Transactions
	disk             Disk
	mirrors          Mirrors
	producers        *producerids.Limit // nil: there is none
	wall, appendTime func() time.Time
	expired          expiredBatches
	retries          pendingRetries
	// recompressions limits the batches that are compressed anew at the same time, and so their memory.
	recompressions chan struct{}
	inspections    inspections
}

// fetchRequests answers Fetch.
type fetchRequests struct {
	*access
	*errorCodes
	*nodes
	*topicSettings
	*quotas
	cluster interface {
		Metadata
		Leaders
	}
	mirrors  Mirrors
	progress Progress
	sessions *fetchSessions
	metrics  *Metrics
	readTurns
}

// offsetRequests answers questions about offsets in partitions, and deletes records.
type offsetRequests struct {
	*access
	*errorCodes
	*nodes
	*topicSettings
	*commands
	cluster Metadata
	mirrors Mirrors
	schemas Schemas
}

// topicRequests answers questions about topics, creates, extends and deletes them.
type topicRequests struct {
	*access
	*errorCodes
	*nodes
	*topicSettings
	*quotas
	*commands
	cluster interface {
		Metadata
		Leaders
	}
	mirrors Mirrors
	backups Backups
	schemas Schemas
	config  *Config
	noRoom  *noRoom
}

// groupRequests is for consumer groups and their offsets.
type groupRequests struct {
	*access
	*errorCodes
	*nodes
	*commands
	*coordinators
	cluster interface {
		Metadata
		Replicas
	}
	mirrors     Mirrors
	progress    Progress
	groupReport func(id string) baseapi.GroupReport // see Services
	streams     *streamsProblems
}

// txnRequests is for producer ids and transactions.
type txnRequests struct {
	*access
	*errorCodes
	*coordinators
	*latecomers
	cluster interface {
		Metadata
		Replicas
	}
	txns        Transactions
	producerIDs ProducerIDs
	wall        func() time.Time
}

// configRequests shows and alters settings.
type configRequests struct {
	*access
	*errorCodes
	*topicSettings
	*commands
	cluster interface {
		Metadata
		Leaders
	}
	tiers   Tiers
	schemas Schemas
	queues  Shares
	config  *Config
	wall    func() time.Time
}

// securityRequests is for users, ACLs and quotas.
type securityRequests struct {
	*access
	*errorCodes
	*commands
	cluster    Metadata
	disconnect func(ctx context.Context, user string) []int32 // see Services
	wall       func() time.Time
}

// clusterRequests is for nodes and the places of replicas and leaders.
type clusterRequests struct {
	*access
	*errorCodes
	*nodes
	*commands
	cluster interface {
		Metadata
		Leaders
		Replicas
	}
	disk   Disk
	others Nodes
	config *Config
	wall   func() time.Time
}

// connectionRequests is for the versions of the APIs and for logins.
type connectionRequests struct {
	*access
	*errorCodes
	cluster interface {
		Metadata
		Leaders
	}
}

// part is one of the types above. Its method finds it in a Handler.
type part interface{ in(h *Handler) any }

func (*produceRequests) in(h *Handler) any    { return &h.produce }
func (*fetchRequests) in(h *Handler) any      { return &h.fetch }
func (*offsetRequests) in(h *Handler) any     { return &h.offsets }
func (*topicRequests) in(h *Handler) any      { return &h.topics }
func (*groupRequests) in(h *Handler) any      { return &h.groups }
func (*redriveRequests) in(h *Handler) any    { return &redriveRequests{&h.groups, h.redrives} }
func (*deletionRequests) in(h *Handler) any   { return &deletionRequests{&h.groups, h.deletion} }
func (*txnRequests) in(h *Handler) any        { return &h.txns }
func (*configRequests) in(h *Handler) any     { return &h.configs }
func (*securityRequests) in(h *Handler) any   { return &h.security }
func (*clusterRequests) in(h *Handler) any    { return &h.admin }
func (*connectionRequests) in(h *Handler) any { return &h.connection }
