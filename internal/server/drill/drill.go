package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/mirror/source"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/internal/objstore/stores"
	"chronik/internal/server/broker"
)

// ErrCluster marks an error of the cluster to compare with. It says nothing about the backup.
var ErrCluster = errors.New("the running cluster")

// Options of a Drill.
type Options struct {
	// Store has the backup, as that of the cluster with the id Cluster.
	Store   reader
	Cluster string
	// At is the recovery point. Zero means the newest backup, which may be as old as MaxAge, unless that is 0.
	At     time.Time
	MaxAge time.Duration
	// AllowOlder is that of restore.Options.
	AllowOlder bool
	// Dir is the absolute path of an existing directory. The drill makes its own in it.
	Dir string
	// Running and Client are the cluster to compare with. Both are nil if there is none.
	Running *api.Cluster
	Client  *source.Client
	// Version is the release that the restored node reports.
	Version string
}

// Drill is one drill. Only Progress may be called while another method runs.
type Drill struct {
	// Dir is the temporary directory. Bootstrap and Admin are the addresses of the restored node. Run sets them.
	Dir, Bootstrap, Admin string

	opt     Options
	overlay *overlay
	node    *broker.Broker
	running sync.WaitGroup // until the node has stopped
	undo    []func()       // Close calls them, the last one first
	// toRestore and toRead are the sizes of these steps, from their start on. read counts the bytes of the second.
	toRestore, toRead, read atomic.Int64
}

// New returns a Drill that does nothing before Run. The caller must call Close.
func New(opt Options) *Drill {
	return &Drill{opt: opt, overlay: &overlay{store: opt.Store, folder: identity.NewClusterID() + "/"}}
}

// Progress returns the present step, and how many of its bytes are done.
func (d *Drill) Progress() (step string, done, total int64) {
	if n := d.toRead.Load(); n > 0 {
		return "reading", d.read.Load(), n
	}
	return "restoring", d.overlay.bytes.Load(), d.toRestore.Load()
}

// Run takes all steps. The faults of a backup that can be restored are no error: the report has them as problems.
// The restored node runs until ctx ends or Close is called.
func (d *Drill) Run(ctx context.Context) (*Report, error) {
	c := &check{Drill: d, began: time.Now(), report: Report{
		Cluster: d.opt.Cluster, Store: d.opt.Store.String(), Compared: d.opt.Running != nil,
		Topics: []*Topic{}, Groups: []Group{}, Problems: []string{},
	}}
	if err := c.askCluster(ctx); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrCluster, err)
	}
	if err := c.readRecoveryPoints(ctx); err != nil {
		return nil, err
	}
	began := time.Now()
	restored, err := d.restore(ctx)
	if err != nil {
		return nil, err
	}
	life, err := d.startNode(ctx, restored)
	if err == nil {
		c.report.RestoreSeconds, c.report.Bytes = time.Since(began).Seconds(), d.toRestore.Load()
		err = c.run(life, restored)
	}
	if life != nil && life.Err() != nil {
		err = cmp.Or(ctx.Err(), d.Wait(ctx), err)
	}
	if err != nil {
		return nil, err
	}
	return &c.report, nil
}

// restore makes the temporary directory, and the data directory in it.
func (d *Drill) restore(ctx context.Context) (_ *restore.Report, err error) {
	if d.Dir, err = os.MkdirTemp(d.opt.Dir, "chronik-drill-"); err != nil {
		return nil, err
	}
	local := url.URL{Scheme: "file", Path: d.Dir}
	if d.overlay.Bucket, err = stores.Open(local.String(), stores.Options{}); err != nil {
		return nil, err
	}
	return restore.Restore(ctx, restore.Options{
		Archive: layout.New(d.overlay), From: d.opt.Cluster, At: d.opt.At, Dir: filepath.Join(d.Dir, "node"), Node: 1,
		Cluster: path.Dir(d.overlay.folder), Planned: d.checkRoom, ReadOnly: true, AllowOlder: d.opt.AllowOlder,
	})
}

// nodeBytes is the room that the node needs besides the backup.
const nodeBytes = 100e6

// checkRoom returns an error unless the backup fits. A tenth more must be free, because a node may use the same disk.
func (d *Drill) checkRoom(bytes int64) error {
	d.toRestore.Store(bytes)
	usage, err := vfs.Default.GetDiskUsage(d.Dir)
	if need := bytes + bytes/10 + nodeBytes; err == nil && uint64(need) > usage.AvailBytes {
		return hint.With(fmt.Errorf("the drill needs %d MB in %s, and that disk has %d MB free", need/1e6, d.opt.Dir,
			usage.AvailBytes/1e6), "--dir chooses a directory on another disk")
	}
	return err
}

// Wait returns when the restored node has stopped. It stops the node when ctx ends.
func (d *Drill) Wait(ctx context.Context) error {
	if err := d.node.Wait(ctx); err != nil {
		return fmt.Errorf("the restored node has stopped: %w", err)
	}
	return nil
}

// Close stops the node and removes the directory.
func (d *Drill) Close() error {
	for _, undo := range slices.Backward(d.undo) {
		undo()
	}
	return os.RemoveAll(d.Dir)
}
