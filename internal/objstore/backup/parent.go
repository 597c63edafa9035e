package backup

import (
	"cmp"
	"context"
	"time"

	"chronik/internal/base/jobs"
	"chronik/internal/objstore/layout"
)

// parentPause is the first pause before an attempt to write the parent.
const parentPause = 2 * time.Second

// noteParent writes to the object store from which cluster this one was restored or recovered.
func (b *Service) noteParent(ctx context.Context) {
	held := b.heldAtStart
	if len(held) == 0 || b.opt.Metadata.Image().Fence.Branch != nil { // the parent of a branch is the folder before it
		return
	}
	r, m := held[0].Hold.RestoreInfo, b.manager.Load()
	if r.From == b.opt.Metadata.Image().ClusterID { // its own disks were put back
		return
	}
	p := layout.Parent{Cluster: r.From, At: time.UnixMilli(r.At).UTC()}
	if r.BackupAt != 0 {
		p.BackupAt = time.UnixMilli(r.BackupAt).UTC()
	}
	b.opt.Jobs.Run(ctx, jobs.Job{
		Name: "note-parent-cluster", Delay: parentPause, Every: parentPause, MaxRetry: time.Minute,
		Failure: "the object store does not know yet from which cluster this one was restored",
		Needs:   jobs.ObjectStore, Severity: jobs.Minor,
		While: m.IsShared,
		Do:    func(ctx context.Context) error { return cmp.Or(m.Cluster().PutParent(ctx, p), jobs.ErrDone) },
	})
}
