package clone

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/transport"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/replicas"
)

// Options of Clones. All but Bucket are needed.
type Options struct {
	Node         ident.NodeID
	Log          *slog.Logger
	Wall         func() time.Time
	Bucket       bucket.Bucket // nil: there is no object store
	Metadata     *metadata.Cache
	Leaders      *leaders.Table
	Partitions   *replicas.Partitions
	Coordinators *replicas.Table[*group.Coordinator]
	Peers        peers.Peers
	Cluster      Cluster
	Tiers        Tiers
	Rights       Rights
	Audit        *audit.Log
	// Upload captures groups on their leaders, and returns when the backups are in the object store.
	Upload func(ctx context.Context, groups []ident.RaftGroupID) (map[ident.RaftGroupID]layout.Ref, error)
	// WriteFailure returns an error if this node knows that it cannot write to the object store.
	WriteFailure func() error
	// Swept returns when this node has begun to remove the offsets of all topics that were deleted up to an index.
	Swept func(ctx context.Context, index ident.Index) error
	// Settings returns the values that hold for a topic.
	Settings func(*metadata.Image, *metadata.Topic) topicconfig.Values
	// Older returns the nodes that do not know a generation of entries.
	Older func(entries int) []ident.NodeID
	// Replication is the number of replicas of new shards, and of a topic whose number is unknown.
	Replication int16
	// Life ends when the node stops.
	Life context.Context
}

// Cluster reads and changes the metadata.
type Cluster interface {
	// Submit applies a command, and returns when the Image has its effect.
	Submit(ctx context.Context, cmd metadata.Command) (any, error)
	// ReadMetadata returns when the Image is current.
	ReadMetadata(ctx context.Context) error
	Alive(ident.NodeID) bool
}

// Tiers decides whether the cluster can have remote segments.
type Tiers interface {
	// Prepare returns an error unless a tiered topic can be created.
	Prepare(ctx context.Context) error
	// Usable returns an error unless this node has the object store of the cluster (rule S30).
	Usable() error
}

// Rights decides about the requests of clients. May records a refusal, and Sees does not.
type Rights interface {
	May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	Sees(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
}

// Clones does the work of this package on one node.
type Clones struct {
	opt Options
	*copier
	creator *creator
}

// New returns Clones that copy nothing before Run.
func New(opt Options) *Clones {
	c := &Clones{opt: opt}
	c.copier = newCopier(&c.opt)
	c.creator = &creator{opt: &c.opt, busy: map[string]bool{}}
	return c
}

// AddMethods adds the methods that other nodes call.
func (c *Clones) AddMethods(m transport.Methods) {
	methodCreate.Handle(m, c.creator.serveCreate)
	methodOffsets.Handle(m, c.opt.serveOffsets)
	methodReport.Handle(m, c.serveReport)
}

// Run works until ctx ends.
func (c *Clones) Run(ctx context.Context) { task.Run(ctx, c.copier.run, c.finish) }

// folder returns the part of the object store that belongs to a cluster.
func (o *Options) folder(cluster string) (*layout.Cluster, error) {
	return layout.New(o.Bucket).Cluster(cluster)
}

// absent returns the nodes that cannot be reached. New replicas go to others.
func (o *Options) absent(img *metadata.Image) (nodes []ident.NodeID) {
	for _, n := range peers.Nodes(img, o.Node) {
		if n != o.Node && !o.Cluster.Alive(n) {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// askAgain is the pause before a question to a leader is repeated.
const askAgain = 100 * time.Millisecond

// askLeader calls a method on the leader of a group until it succeeds or ctx ends. serve answers on this node.
func askLeader[Request, Answer any](
	ctx context.Context, o *Options, g ident.RaftGroupID, m transport.Method[Request, Answer],
	serve func(context.Context, transport.PeerInfo, Request) (Answer, error), req Request,
) (answer Answer, err error) {
	ask := func() (Answer, error) {
		leader := o.Leaders.Get(g).Node
		ctx, cancel := o.Leaders.While(ctx, g, leader)
		defer cancel()
		switch leader {
		case 0:
			return answer, errNoLeader
		case o.Node:
			return serve(ctx, transport.PeerInfo{}, req)
		}
		return m.Call(ctx, o.Peers.Within(createTimeout), leader, req)
	}
	for {
		answer, err = ask()
		if err == nil || errors.Is(err, peers.ErrOldRelease) || !task.Sleep(ctx, askAgain) {
			return answer, err
		}
	}
}

// atOnce is the number of backups that a node opens at the same time.
const atOnce = 16

// each calls do for the numbers below n, atOnce at a time, and returns the error of the lowest one.
func each(n int, do func(i int) error) error {
	workers, errs := make([]int, min(n, atOnce)), make([]error, n)
	for w := range workers {
		workers[w] = w
	}
	peers.Each(workers, func(w int) bool {
		for i := w; i < n; i += atOnce {
			if errs[i] = do(i); errs[i] != nil {
				return false
			}
		}
		return true
	})
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}
