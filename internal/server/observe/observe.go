// Package observe shows a node and its cluster to operators.
//
//	status.go    this node: its replicas, their partitions and transfers
//	ready.go     whether this node is ready for clients
//	quorum.go    groups without a majority, and the reasons; metaquorum.go has the replicas of the metadata
//	metrics.go   the metrics of the replicas, the raftlog and the connections with other nodes
//	storage.go   where the records of a topic are, on all nodes and in the object store
//	series.go    the metrics of single replicas
//	report.go    what a node tells another one for a verdict
//	checks.go    what the components of the node add to its report
//	health.go    the reports of all nodes; package health has the verdict
//	overview.go  the same in few bytes, for the web console and the commands
//	returning.go the progress of this node after an absence
//	gain.go      what the replicas that are behind lack, and the throttles of their transfers
//	backfill.go  the replicas that vote, and still lack old records
//	saturation.go whether clients wait for this node; resources.go names the busy resource
//
// Looking must not add to an overload, also with 100,000 replicas:
//
//   - It reads what the replicas have published. It wakes no Raft group, and waits for no worker.
//   - Concurrent callers share a pass over the replicas (shared.go). The pass begins after their calls.
//   - Periodic passes take a fixed part of the time, so they are rarer on a larger node.
//
// Other packages have metrics of their own, next to the code that counts.
package observe

import (
	"context"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/fairshare"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/mirror"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/tiering"
	"chronik/internal/objstore/tiering/remotecache"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/server/health"
	"chronik/internal/storage/cleaner"
	"chronik/internal/storage/diskguard"
	"chronik/internal/storage/replicas"
)

// Options of a View. All but Requests, Remote and CPUTime are needed.
type Options struct {
	peers.Self
	Version string
	// Checks has the health checks of the node's components, and their fields of its report.
	Checks *Checks
	// Starting returns the step of the start that the node waits for, "" if it serves clients.
	Starting func() string
	// Rehearse has nodes try the steps of their next start.
	Rehearse func(ctx context.Context, nodes []int32) []health.Rehearsal

	// These know the replicas, and the other nodes.
	DataDir    *identity.DataDir
	Raftlog    *raftlog.Log
	Disk       *diskguard.Disk
	Host       *raftgroup.Host
	Partitions *replicas.Partitions
	Transport  *transport.Transport
	Server     *snapshot.Server
	Receiver   *snapshot.Receiver
	Controller *controller.Controller
	Member     *membership.Member
	// Lags reports whether the replica of a group on a node is not in sync.
	Lags func(ident.RaftGroupID, ident.NodeID) bool
	// Degradation returns the trouble of a node, or nil.
	Degradation func(ident.NodeID) *api.Degradation

	// Scheduler knows whether clients wait.
	Scheduler *fairshare.Scheduler
	// Snapshots is the work of the transfers that this node sends, and SendLimit is snapshot.max_bytes_per_second.
	Snapshots *fairshare.Work
	SendLimit int64
	// CPUTime returns that of the process. If it is nil, the View reads nothing about its process or its host.
	CPUTime func() time.Duration

	// These have columns in the rows of replicas, or figures in the overview.
	Cleaner  *cleaner.Cleaner
	Backup   *backup.Service
	Lag      *consumerlag.Lag
	Mirrors  *mirror.Mirrors
	Tiers    *tiering.Tiers
	Requests *bucket.Counter    // nil: there is no object store
	Remote   *remotecache.Cache // nil: there is no object store
	// Cloning returns the progress of a group that this node leads and whose remote segments are being copied, or nil.
	Cloning func(ident.RaftGroupID) *api.CloneProgress
}

// View is a node as operators see it.
type View struct {
	opt        Options
	created    time.Time
	reports    shared[*report]
	surveys    shared[*survey]
	series     shared[[]replicaSeries]
	readiness  shared[error]
	warnings   shared[[]string]
	overview   atomic.Pointer[lastOverview]
	returning  atomic.Pointer[api.Return]     // nil: this node is not returning
	saturation atomic.Pointer[api.Saturation] // nil: this node is not saturated
	notGaining atomic.Pointer[api.Problem]    // nil: this node is not behind, or gains on its leaders

	// These belong to the running computation of readiness.
	wasReady    bool
	leaderWaits leaderWaits
}

// New returns a View.
func New(opt Options) *View { return &View{opt: opt, created: time.Now()} }

// Run watches the majorities of the groups, and the returns, the lag and the saturation of this node, until ctx ends.
func (v *View) Run(ctx context.Context) {
	task.Run(ctx, v.watchQuorum, v.watchReturn, v.watchGain, v.watchSaturation)
}
