package backup

import (
	"context"
	"errors"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/fetch"
)

// backupsForRepair is how many backups of a partition a repair asks. Most bytes of neighbouring ones are in the same
// objects, so they are spread from the newest to the oldest.
const backupsForRepair = 8

var errFolderChanged = errors.New("the cluster has just moved to another folder of the object store")

// ownBackups lists the backups of a group from which a replica may take bytes, the newest first. It fails if they may
// belong to another history, whose batches can have the right offsets and epochs, and valid checksums.
func (b *Service) ownBackups(ctx context.Context, g ident.RaftGroupID) (*layout.Cluster, []layout.Ref, error) {
	folder := b.opt.Metadata.Image().Folder()
	if b.bucket == nil || folder == "" {
		return nil, nil, nil
	}
	cl, err := layout.New(b.bucket).Cluster(folder)
	if err != nil {
		return nil, nil, err
	}
	refs, err := cl.Backups(ctx, g)
	if err != nil || len(refs) == 0 {
		return nil, nil, err
	}

	// Another history stores its token before its first backup. So only a check after the listing covers all of them.
	if err := b.opt.Fence.CheckOwn(ctx); err != nil {
		return nil, nil, err
	}
	if b.opt.Metadata.Image().Folder() != folder {
		return nil, nil, errFolderChanged // the token is that of the new one
	}
	return cl, refs, nil
}

// Copies implements repair.Options.Backups.
func (b *Service) Copies(ctx context.Context, g ident.RaftGroupID) ([]fetch.ReadFunc, error) {
	cl, refs, err := b.ownBackups(ctx, g)
	if err != nil {
		return nil, err
	}

	copies := make([]fetch.ReadFunc, min(len(refs), backupsForRepair))
	for i := range copies {
		ref := refs[i*(len(refs)-1)/max(len(copies)-1, 1)]
		var (
			m      *layout.Manifest
			failed error
			loaded = make(chan struct{})
			asked  atomic.Bool
		)
		copies[i] = fetch.Filling(func(ctx context.Context, name string, p []byte, off int64) (int, error) {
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
		})
	}
	return copies, nil
}
