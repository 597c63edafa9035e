package backup

import (
	"context"
	"errors"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/repair"
)

// backupsForRepair is how many backups of a partition a repair asks. Most bytes of neighbouring ones are in the same
// objects, so they are spread from the newest to the oldest.
const backupsForRepair = 8

// Copies implements repair.Options.Backups.
func (b *Service) Copies(ctx context.Context, g ident.RaftGroupID) ([]repair.ReadFunc, error) {
	id := b.folderName()
	if b.bucket == nil || id == "" {
		return nil, nil
	}
	cl, err := layout.New(b.bucket).Cluster(id)
	if err != nil {
		return nil, err
	}
	// A batch of another history can have the right offset and epoch, and a valid checksum.
	if err := b.opt.Fence.CheckOwn(ctx); err != nil {
		return nil, err
	}
	refs, err := cl.Backups(ctx, g)
	if err != nil {
		return nil, err
	}
	copies := make([]repair.ReadFunc, min(len(refs), backupsForRepair))
	for i := range copies {
		ref := refs[i*(len(refs)-1)/max(len(copies)-1, 1)]
		var (
			m      *layout.Manifest
			failed error
			loaded = make(chan struct{})
			asked  atomic.Bool
		)
		copies[i] = func(ctx context.Context, name string, p []byte, off int64) (int, error) {
			if !asked.Swap(true) {
				m, failed = cl.Manifest(ctx, ref)
				close(loaded)
			}
			<-loaded
			switch {
			case errors.Is(failed, layout.ErrCorrupt) || errors.Is(failed, layout.ErrIncomplete):
				return 0, nil
			case failed != nil:
				return 0, failed
			}
			return cl.ReadUnchecked(ctx, m, name, p, off)
		}
	}
	return copies, nil
}
