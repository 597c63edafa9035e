package erasure

import (
	"context"
	"io"
	"sync"
	"time"

	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/replicas"
	"chronik/internal/storage/segment"
)

// Options of a Service. All are needed.
type Options struct {
	peers.Self
	// Within is node.erase_within.
	Within      time.Duration
	FS          vfs.FS
	DirectoryID ident.DirectoryID
	// ReplicasDir has the directories of the replicas, and ReplayDir the temporary ones of repairs.
	ReplicasDir, ReplayDir string
	// UnpurgedFile is empty. Its date is that of the first start that no complete purge has followed.
	UnpurgedFile string
	// SetAside returns the paths of the old data that only an operator removes.
	SetAside func() []string
	// RemoveRetired removes the directories of former replicas that are no longer needed.
	RemoveRetired func(context.Context) error
	// FormerLogs returns the raftlogs of the node's earlier identities. RemoveFormerLogs refuses while they are needed.
	FormerLogs       func() (map[string]ident.DirectoryID, error)
	RemoveFormerLogs func(ctx context.Context, dirs []string) error
	// HasLoss reports whether a partition has a noted loss of writes.
	HasLoss func(partition string) bool

	Raftlog    *raftlog.Log
	Host       *raftgroup.Host
	Partitions *replicas.Partitions
	Rules      *Rules
	Work       *fairshare.Work

	// HasRoom reports whether the disk can take a further file of this size.
	HasRoom  func(bytes int64) bool
	HasStore bool
	// Put is partition.EraseOptions.Put for a group.
	Put func(ctx context.Context, g ident.RaftGroupID, i segment.Info, r io.Reader, name func() error) error

	Rights Rights
	Audit  *audit.Log
}

// Rights decides about the requests of clients. May records a refusal, and Sees does not.
type Rights interface {
	May(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
	Sees(c *acl.Client, op acl.Operation, typ acl.Resource, name string) bool
}

// Service does the work of this package on one node.
type Service struct {
	opt Options
	// searches has a token for each dry run that reads a partition.
	searches chan struct{}

	mu     sync.Mutex
	passes map[ident.RaftGroupID]*pass
	// unconfirmed has the reason why this node has not confirmed an erasure, by its id.
	unconfirmed map[string]error
}

// New returns a Service that only answers before Run.
func New(opt Options) *Service {
	return &Service{opt: opt, searches: make(chan struct{}, passesAtOnce), passes: map[ident.RaftGroupID]*pass{}}
}

// AddMethods adds the methods that the Service answers.
func (s *Service) AddMethods(m peers.Methods) {
	methodEnds.Handle(m, s.serveEnds)
	methodCount.Handle(m, s.serveCount)
	methodProgress.Handle(m, s.serveProgress)
}

// Run works until ctx ends.
func (s *Service) Run(ctx context.Context) {
	task.Run(ctx, s.purgeRegularly, s.rewrite, s.confirm, s.expire)
}
