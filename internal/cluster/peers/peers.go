// Package peers connects the parts of a node with their cluster. Self has what they all need of it. A Method asks one
// node, all nodes or the leaders of Raft groups, and its caller need not know which of them is this node.
package peers

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// Self is this node as a member of its cluster. The options of the node's parts embed it.
type Self struct {
	Cluster
	Node ident.NodeID
	Log  *slog.Logger
	// Jobs runs the background work that can fail.
	Jobs *jobs.Runner
	// Wall returns the date.
	Wall func() time.Time
	// Reached returns a date that a majority of the nodes has reached. Data expires by this one (rule E1).
	Reached func() time.Time
	// Gate says whether the node may delete data, and write to other systems.
	Gate *confirm.Gate
	// Life ends when the node stops.
	Life     context.Context
	Metadata *metadata.Cache
	// Features says which formats the cluster version allows.
	Features *metadata.Features
	Leaders  *leaders.Table
	// FitnessOf is raftgroup.Host.Fitness. nil means that all nodes are fit.
	FitnessOf func(ident.NodeID) raftgroup.Fitness
	// Sender reaches the other nodes. Methods answers their calls and those of this node.
	Sender  transport.Sender
	Methods Methods
	// ReplicaLimit returns how many replicas of topics a node takes.
	ReplicaLimit metadata.Limit
}

// Cluster changes the metadata, and knows the state of the nodes.
type Cluster interface {
	// Submit has the metadata leader apply a command, and returns when this node's Image has its effect.
	Submit(ctx context.Context, cmd metadata.Command) (any, error)
	// ReadMetadata returns when this node's Image is as new as the cluster's was at the call.
	ReadMetadata(ctx context.Context) error
	// Alive reports whether a node answers. This node always does.
	Alive(node ident.NodeID) bool
	// Settle waits after an event, so that changes that come together are handled in one pass.
	Settle(ctx context.Context)
}

// Nodes returns the nodes of the cluster, and this one even if it does not know its cluster yet.
func (s *Self) Nodes() (nodes []ident.NodeID) {
	for _, b := range s.Metadata.Image().Brokers() {
		nodes = append(nodes, b.Node)
	}
	if len(nodes) == 0 {
		return []ident.NodeID{s.Node}
	}
	return nodes
}

// LeadsMetadata reports whether this node is the last known leader of the metadata.
func (s *Self) LeadsMetadata() bool { return s.Leaders.Get(ident.MetaRaftGroup).Node == s.Node }

// Others returns the nodes of the cluster without this one.
func (s *Self) Others() []ident.NodeID {
	return slices.DeleteFunc(s.Nodes(), func(node ident.NodeID) bool { return node == s.Node })
}

func (s *Self) fitness(node ident.NodeID) raftgroup.Fitness {
	if s.FitnessOf == nil {
		return raftgroup.Fit
	}
	return s.FitnessOf(node)
}

// Absent returns the nodes of an Image that do not answer.
func (s *Self) Absent(img *metadata.Image) []ident.NodeID {
	return slices.DeleteFunc(s.Avoided(img), s.Alive)
}

// Avoided returns the nodes of an Image that do not answer, or cannot serve clients. New replicas go to others.
func (s *Self) Avoided(img *metadata.Image) (nodes []ident.NodeID) {
	for _, b := range img.Brokers() {
		if !s.Alive(b.Node) || s.fitness(b.Node) >= raftgroup.Unreachable {
			nodes = append(nodes, b.Node)
		}
	}
	return nodes
}

// Settings returns the settings that hold for a topic.
func (s *Self) Settings(img *metadata.Image, t *metadata.Topic) topicconfig.Values {
	return img.TopicSettings(t.Configs)
}
