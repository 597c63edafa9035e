package tiering

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
	"chronik/internal/storage/segment"
)

// lookEvery is the time between two searches for overdue segments. It is at least lookEach for each tiered replica.
const (
	lookEvery = 500 * time.Millisecond
	lookEach  = 500 * time.Microsecond
)

// Options of a Tiers. All but Bucket are needed.
type Options struct {
	peers.Self
	Bucket     bucket.Bucket // nil: there is no object store
	Host       *raftgroup.Host
	Partitions *replicas.Partitions
}

// Tiers does the work of this package on one node.
type Tiers struct {
	opt     Options
	store   *store
	uploads *uploads
	audits  *audits
	unfit   leaders.Vetoes // of the nodes that lack the store
}

// New returns a Tiers that does nothing before Run, except to answer.
func New(opt Options) *Tiers {
	t := &Tiers{opt: opt, store: &store{opt: opt}}
	t.uploads = newUploads(t.put, opt.Log)
	t.audits = &audits{store: t.store, remote: t.ledRemote}
	return t
}

// Run works until ctx ends.
func (t *Tiers) Run(ctx context.Context) {
	task.Run(ctx, t.store.watch, t.offload, t.audits.run, t.watchLeaderships)
}

// Prepare returns nil if this node may write remote segments: all nodes know the entries, the metadata has the id of
// the store, and this node has that store. It gives the store its id if the cluster has none yet. After that, the
// cluster cannot go back to an older release.
func (t *Tiers) Prepare(ctx context.Context) error { return t.store.prepare(ctx) }

// Usable returns why this node must neither write nor read remote segments, or nil (rule S30). It sends no request.
func (t *Tiers) Usable() error { return t.store.usable() }

// AwaitUploads returns when the uploads of a group that have begun are over, if the cluster has ever left a folder.
func (t *Tiers) AwaitUploads(ctx context.Context, g ident.RaftGroupID) error {
	if t.opt.Metadata.Image().Fence.Branch == nil {
		return nil
	}
	return t.uploads.await(ctx, g)
}

// offload hands the overdue segments to the uploads until ctx ends.
func (t *Tiers) offload(ctx context.Context) {
	defer t.uploads.wait()
	var img *metadata.Image
	var limits map[ident.RaftGroupID]limited
	for task.Sleep(ctx, max(lookEvery, time.Duration(len(limits))*lookEach)) {
		if now := t.opt.Metadata.Image(); now != img {
			img, limits = now, t.limits(now)
		}
		var all []overdue
		for g, l := range limits {
			p := t.opt.Partitions.Get(g)
			if p == nil {
				continue
			}
			if leads, _ := p.Leader(); leads {
				all = append(all, overdue{g, l.name, p, p.Overdue(t.opt.Reached(), l.local)})
			}
		}
		t.uploads.update(ctx, all, cmp.Or(t.Usable(), t.opt.Gate.Err()))
	}
}

// limited is a partition with a local retention.
type limited struct {
	name  string
	local partition.Retention
}

// limits returns the partitions on this node whose segments shall become remote.
func (t *Tiers) limits(img *metadata.Image) map[ident.RaftGroupID]limited {
	all := map[ident.RaftGroupID]limited{}
	for topic := range img.Topics() {
		if !topic.Tiered() || img.IsStaging() {
			continue
		}
		set := t.opt.Settings(img, topic)
		ms, bytes := set.LocalRetention()
		if ms < 0 && bytes < 0 {
			continue
		}
		for _, p := range topic.Partitions {
			if p.OnNode(t.opt.Node) != nil {
				all[p.RaftGroup] = limited{p.Name(), partition.Retention{Ms: ms, Bytes: bytes}}
			}
		}
	}
	return all
}

// Replace writes the folder of a remote segment that takes the place of another one, and then calls name.
func (t *Tiers) Replace(
	ctx context.Context, g ident.RaftGroupID, i segment.Info, r io.Reader, name func() error,
) error {
	defer t.uploads.begun(g)() // before the folder is chosen, so that a move to another one waits
	if img := t.opt.Metadata.Image(); len(img.Tiers.Ancestors) > 0 || img.IsStaging() {
		return fmt.Errorf("%w: its remote segments are still those of another folder", partition.ErrNotYet)
	}
	if err := t.put(ctx, g, i, r); err != nil {
		return err
	}
	return name()
}

// put writes a segment to the store. The store must have the cluster's id before and after that (rule S30).
func (t *Tiers) put(ctx context.Context, g ident.RaftGroupID, i segment.Info, r io.Reader) error {
	if err := t.store.check(ctx); err != nil {
		return err
	}
	c, err := t.store.folder(t.opt.Metadata.Image().Folder())
	if err != nil {
		return err
	}
	if err := c.PutSegment(ctx, g, i, r); err != nil {
		return err
	}
	return t.store.check(ctx)
}
