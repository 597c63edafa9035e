package backup

import (
	"context"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/objstore/layout"
)

// parentPause is the first pause before an attempt to write the parent.
const parentPause = 2 * time.Second

// noteParent writes to the object store from which cluster this one was restored or recovered. The metadata knows that
// only until the last hold ends, so it is read at the start of the node.
func (b *Service) noteParent(ctx context.Context) {
	held := b.opt.Metadata.Image().HeldWithCluster()
	if len(held) == 0 {
		return
	}
	r, m := held[0].Hold.RestoreInfo, b.manager.Load()
	p := layout.Parent{Cluster: r.From, At: time.UnixMilli(r.At).UTC()}
	if r.BackupAt != 0 {
		p.BackupAt = time.UnixMilli(r.BackupAt).UTC()
	}
	for pause := parentPause; task.Sleep(ctx, pause); pause = min(2*pause, time.Minute) {
		// A store that refuses this also refuses the backups, and their uploads report it.
		s := m.Stats().StoreCheck
		if !s.At.IsZero() && s.Err == nil && m.Cluster().PutParent(ctx, p) == nil {
			return
		}
	}
}
