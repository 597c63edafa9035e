// Package operate has the actions of an operator over the Kafka protocol: on topics, consumer groups, share
// groups, transactions, users, ACLs and quotas. The commands and the web console both use it, so an action behaves in
// the same way in both.
//
//	flags, or parameters of HTTP ──▶ Cluster ──Kafka requests──▶ answer ──▶ table or JSON
//
// The requests are those of any client, so the ACLs of the client's user hold.
//
// # Errors
//
// An error wraps ErrInput, ErrConflict or an error of Kafka. Its hint is for the command line. An answer that comes
// together with an error is usable: the error names the nodes whose part is missing.
//
// # Not here
//
// Actions that need the admin address of a node: moves of replicas, checkpoints, compaction.
package operate

import (
	"context"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/client/records"
)

// Cluster is a cluster as one user sees it.
type Cluster struct {
	Records *records.Client
	// Force lets deletions go on although running applications or pending dead-letter records need what they delete.
	Force bool

	client *kgo.Client
	adm    *kadm.Client
	sizes  func(context.Context) api.PartitionSizes
	// reached has the groups whose coordinator has answered.
	reached sync.Map
}

// New returns the cluster as the user of the client sees it. sizes may be nil, as for records.New.
func New(client *kgo.Client, sizes func(context.Context) api.PartitionSizes) *Cluster {
	return &Cluster{Records: records.New(client, sizes), client: client, adm: kadm.NewClient(client), sizes: sizes}
}

// Nodes returns the id of the cluster and the nodes with their addresses for clients.
func (c *Cluster) Nodes(ctx context.Context) (kadm.Metadata, error) { return c.adm.BrokerMetadata(ctx) }

// TopicID returns the id of a topic for a preview. It is all zeros if the user may not describe the topic, which a
// change of its settings does not need.
func (c *Cluster) TopicID(ctx context.Context, topic string) string {
	all, _ := c.adm.ListTopicsWithInternal(ctx, topic) // without the id, the preview does not match an earlier one
	return all[topic].ID.String()
}

func valueOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
