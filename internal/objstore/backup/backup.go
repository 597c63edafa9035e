// Package backup takes checkpoints and copies them to the object store. It also gives the node the bytes of backups
// from there. Package layout has the format and the method of the copies.
//
//	backup.go       starts the uploads, and finds bytes for transfers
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
//	past.go         lists the recovery points
package backup

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/objstore/stores"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/storage/replicas"
)

// Options of a Service. All but Bucket are needed.
type Options struct {
	peers.Self
	Config     *config.Config
	FS         vfs.FS
	Bucket     bucket.Bucket // nil: there is no object store
	DataDir    *identity.DataDir
	Host       *raftgroup.Host
	Partitions *replicas.Partitions
	Server     *snapshot.Server
	Transport  *transport.Transport
	// DiskShort reports whether the node should free disk space.
	DiskShort func() bool
	// Phase returns the present step of the node's start.
	Phase func() string
}

// Service takes and copies the backups of one node.
type Service struct {
	opt Options
	// restsUntil is the time (Unix nanoseconds) until which no transfer uses the store, because it failed.
	restsUntil atomic.Int64
	// manager copies backups to the store. It is nil before Open, and without a store.
	manager atomic.Pointer[scheduler.Scheduler]
	// watched and lateNotes belong to deletions of topics.
	watched   watched
	lateNotes lateNotes
	// results is nil before Open. noting is held while it changes, and noted follows each change.
	results atomic.Pointer[results]
	noting  sync.Mutex
	noted   task.Signal
	// obstacle is the reason why a repair fails.
	obstacle atomic.Pointer[string]
}

// New returns a Service that copies nothing before Open and Run.
func New(opt Options) *Service { return &Service{opt: opt} }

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
	if !b.hasBackups() {
		return nil
	}
	cl, err := layout.New(b.opt.Bucket).Cluster(b.opt.Metadata.Image().ClusterID)
	if err != nil {
		return err
	}
	b.loadResults()
	b.manager.Store(scheduler.New(scheduler.Options{
		Cluster:       cl,
		Node:          b.opt.Node,
		RaftGroups:    groups{b},
		Keep:          b.opt.Config.ObjectStore.Keep,
		Count:         b.opt.Config.Snapshot.RetentionCount,
		Wall:          b.opt.Wall,
		Interval:      b.opt.Config.ObjectStore.UploadInterval,
		MaxConcurrent: b.opt.Config.Snapshot.MaxConcurrent,
		Write:         layout.WriteOptions{Grace: b.opt.Config.ObjectStore.Grace},
		Memory:        b.storeMemory(cl.ID()),
		Jobs:          b.opt.Jobs,
		Logger:        b.opt.Log,
	}))
	b.opt.Log.Info("keeping snapshots in the object store", "url", b.opt.Bucket.String(), "count",
		b.opt.Config.Snapshot.RetentionCount, "keep", b.opt.Config.ObjectStore.Keep)
	return nil
}

// Run copies the backups of the groups that this node leads to the object store until ctx ends. Without an object
// store, it returns at once.
func (b *Service) Run(ctx context.Context) {
	if m := b.manager.Load(); m != nil {
		task.Run(ctx, m.Run, b.removeDeleted, b.noteParent, b.storeLateNotes, b.followReports)
	}
}

const (
	// backupLeast is the size from which a backup is looked up in the object store. For smaller ones, the request
	// takes longer than a transfer.
	backupLeast = snapshot.ChunkBytes
	// backupRest is the time for which a failed object store is not used: a node comes back with hundreds of groups,
	// and each would wait for it.
	backupRest = 30 * time.Second
)

// Chunks opens the object store's copy of a group whose backup is about to be received. It is raftgroup's
// Options.OpenBackup.
func (b *Service) Chunks(ctx context.Context, g ident.RaftGroupID, size int64) (snapshot.ChunkSource, error) {
	id := b.opt.DataDir.ClusterID()
	if b.opt.Bucket == nil || id == "" || size < backupLeast ||
		time.Now().UnixNano() < b.restsUntil.Load() {
		return nil, nil
	}
	cl, err := layout.New(b.opt.Bucket).Cluster(id)
	if err != nil {
		return nil, err
	}
	src, err := cl.Source(ctx, g)
	if err != nil && !errors.Is(err, context.Canceled) {
		b.restsUntil.Store(time.Now().Add(backupRest).UnixNano())
	}
	return src, err
}
