// Package backup takes checkpoints and copies them to the object store. It also gives the node the bytes of backups
// from there. Package layout has the format and the method of the copies.
//
//	backup.go       starts the uploads
//	copies.go       opens the backups as sources of snapshots, backfills and repairs
//	archive.go      gives package scheduler the groups of this node
//	objectstore.go  the content of the object store, and whether it is the right one
//	checkpoints.go  checkpoints on request, also on all nodes
//	now.go          uploads of certain groups on request, on their leaders
//	deleting.go     saves the last state of topics that are being deleted
//	closing.go      closes these topics, and uploads their last records
//	ends.go         asks the nodes for the last offsets of these topics
//	deleted.go      removes deleted topics from the object store, and the past of a topic on request
//	drills.go       keeps the last results of drills
//	reports.go      has backups repaired after a failed drill or verification
//	erasures.go     confirms that the store has lost erased records, and imports the erasures of earlier folders
//	past.go         lists the recovery points
package backup

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/fence"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/objstore/stores"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
)

// Options of a Service. All but Fence are needed.
type Options struct {
	peers.Self
	Config     *config.Config
	FS         vfs.FS
	Fence      *fence.Fence // nil: there is no object store
	DataDir    *identity.DataDir
	Host       *raftgroup.Host
	Partitions *replicas.Partitions
	Server     *snapshot.Server
	Transport  *transport.Transport
	// DiskShort reports whether the node should free disk space.
	DiskShort func() bool
	// Phase returns the present step of the node's start.
	Phase func() string
	// AwaitDowngrade returns once the replica of a Raft group has no state that is too new for the cluster version.
	AwaitDowngrade func(context.Context, ident.RaftGroupID) error
}

// Service takes and copies the backups of one node.
type Service struct {
	opt Options
	// bucket is nil without an object store.
	bucket bucket.Bucket
	// manager copies backups to the store. It is nil before Open, and without a store. Each folder has its own, and
	// opened follows each change.
	manager atomic.Pointer[scheduler.Scheduler]
	opened  task.Signal
	// oldestNote is the time of the oldest note of a backup on request that may be left.
	oldestNote atomic.Pointer[time.Time]
	// watched and lateNotes belong to deletions of topics.
	watched   watched
	lateNotes lateNotes
	// results is nil before Open. noting is held while it changes, and noted follows each change.
	results atomic.Pointer[results]
	noting  sync.Mutex
	noted   task.Signal
	// obstacle is the reason why a repair fails.
	obstacle atomic.Pointer[string]

	// heldAtStart names the cluster from which this one was restored. The metadata knows that only until the last hold
	// ends, so Open reads it before a client can end one.
	heldAtStart []*metadata.Topic
}

// New returns a Service that copies nothing before Open and Run.
func New(opt Options) *Service {
	b := &Service{opt: opt}
	if opt.Fence != nil {
		b.bucket = opt.Fence.Bucket()
	}
	return b
}

// OpenBucket opens object_store.url. It returns nil if that is empty. No request is sent.
func OpenBucket(url string, fs vfs.FS) (bucket.Bucket, error) {
	if url == "" {
		return nil, nil
	}
	st, err := stores.Open(url, stores.Options{FS: fs})
	if err != nil {
		return nil, &hint.Error{
			Msg: "cannot use object_store.url",
			Err: err,
			Hint: "file:///directory, s3://bucket/prefix?endpoint=http://host:port&region=r, or " +
				"azure://account/container/prefix",
		}
	}
	return st, nil
}

// Open prepares the object store, if there is one. The cluster's id is known by now.
func (b *Service) Open() error {
	b.heldAtStart = b.opt.Metadata.Image().HeldWithCluster()
	if !b.hasBackups() {
		return nil
	}
	b.loadResults()
	return b.openFolder()
}

// openFolder makes the Scheduler of the folder that the metadata names.
func (b *Service) openFolder() error {
	cl, err := layout.New(b.bucket).Cluster(b.opt.Metadata.Image().Folder())
	if err != nil {
		return err
	}
	defer b.opened.Notify()
	b.manager.Store(scheduler.New(scheduler.Options{
		Cluster:       cl,
		Fence:         b.opt.Fence,
		Node:          b.opt.Node,
		RaftGroups:    groups{b},
		Policy:        b.policy,
		Removes:       partition.Removes,
		Wall:          b.opt.Wall,
		MaxConcurrent: b.opt.Config.Snapshot.MaxConcurrent,
		Memory:        b.storeMemory(cl.ID()),
		Jobs:          b.opt.Jobs,
		Logger:        b.opt.Log,
	}))
	b.opt.Log.Info("keeping snapshots in the object store", "url", b.bucket.String(), "count",
		b.policy().Count, "keep", b.policy().Keep)
	return nil
}

func (b *Service) policy() scheduler.Policy {
	s := b.opt.Metadata.Image().ClusterSettings()
	grace := func() time.Duration { return b.opt.Metadata.Image().ClusterSettings().StoreGrace } // a claim keeps it
	return scheduler.Policy{
		Keep: s.BackupKeep, Count: s.BackupCount, Interval: s.UploadInterval,
		Write: layout.WriteOptions{
			Grace: grace, Pages: func() bool { return b.opt.Features.Supports(feature.ManifestPages) },
		},
	}
}

// Run copies the backups of the groups that this node leads to the object store until ctx ends. Without an object
// store, it returns at once.
func (b *Service) Run(ctx context.Context) {
	if b.manager.Load() == nil {
		return
	}
	watchFence := func(ctx context.Context) { b.opt.Fence.Run(ctx, func() bool { return b.manager.Load().IsShared() }) }
	task.Run(ctx, watchFence, b.followFolder, b.storeLateNotes, b.followReports, b.importErasures)
}

// followFolder runs the work that belongs to a folder, and begins it again when the cluster moves to another one.
func (b *Service) followFolder(ctx context.Context) {
	for {
		m := b.manager.Load()
		inFolder, moved := context.WithCancel(ctx)
		task.Run(inFolder, m.Run, b.removeDeleted, b.noteParent, b.watchErasures, func(ctx context.Context) {
			defer moved()
			_, _ = b.opt.Metadata.WaitUntil(ctx, func(img *metadata.Image) bool { // it fails only when ctx ends
				return img.Folder() != m.Cluster().ID()
			})
		})
		moved()
		if ctx.Err() != nil {
			return
		}
		if err := b.openFolder(); err != nil {
			b.opt.Log.Error("uploading no snapshots: the metadata names no valid folder", "err", err)
			return
		}
	}
}

// awaitFolder lets a request wait until the node knows its folder, and has the Scheduler of that one. The uploads
// report a store that fails.
func (b *Service) awaitFolder(ctx context.Context) {
	if !b.opt.Fence.Report().Known {
		m := b.manager.Load()
		m.CheckStore(ctx)
		if m.IsShared() {
			_ = b.opt.Fence.Hold(ctx)
		}
	}
	for opened := b.opened.Wait(); !b.isInFolder(b.manager.Load()); opened = b.opened.Wait() {
		select {
		case <-opened:
		case <-ctx.Done():
			return
		}
	}
}

func (b *Service) isInFolder(m *scheduler.Scheduler) bool {
	return m.Cluster().ID() == b.opt.Metadata.Image().Folder()
}
