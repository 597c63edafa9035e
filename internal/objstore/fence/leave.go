package fence

import (
	"cmp"
	"context"
	"fmt"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/confirm"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// leave follows a foreign token in the cluster's folder (rule Z6). The caller has the turn.
func (f *Fence) leave(ctx context.Context, c comparison) error {
	f.change(func(s *state) { s.folder = "" })
	warm := f.read().warm
	wasRunning := warm.Index > 0 && warm.Folder == c.own.Folder
	sameRun := c.Last.Run == warm.Token.Run

	switch {
	case c.own.Index == 0 && wasRunning && sameRun: // a lower cluster version has removed the Fence (rule Z10)
		if err := f.awaitSurvey(ctx, c.folder.ID()); err != nil {
			return err
		}
		return c.folder.RemoveTokens(ctx, c.Tokens)
	case f.isOff():
		f.change(func(s *state) { s.refusal = ErrOtherHistory })
		return ErrOtherHistory
	case wasRunning && !sameRun && c.Last.Run != "": // a copy has started beside it, and it has undone nothing
		return f.move(ctx, c.own, &metadata.Branch{From: c.folder.ID(), Ousted: true})
	}

	// Another node of this cluster may have been running, and know that it is the original.
	if err := f.knock(ctx, c.own, nil); err != nil {
		return err
	}
	return f.suspend(ctx, c.own, "the folder "+c.folder.ID()+" has a later history of this cluster")
}

// suspend makes the cluster wait for the operator, unless another node has replaced own.
func (f *Fence) suspend(ctx context.Context, own metadata.Fence, evidence string) error {
	if f.self.Metadata.Image().Fence.Index != own.Index {
		return nil
	}
	if _, err := f.self.Submit(ctx, own.Suspend()); err != nil {
		return unavailable(err)
	}
	if f.self.Metadata.Image().Fence.IsUnconfirmed() {
		f.self.Log.Warn("the object store shows that this cluster is a copy, or was put back", "reason", evidence)
	}
	return nil
}

// Confirm continues an unconfirmed cluster in a new folder, unless another history still runs. It calls prepare before
// that, and also if the cluster's history is the newest one.
func (f *Fence) Confirm(ctx context.Context, prepare func() error) error {
	return f.inTurn(ctx, func() error {
		// A cluster that has just started does not know its state yet.
		if err := f.renew(ctx); err != nil && !f.isUnconfirmed() {
			return err
		}
		img := f.self.Metadata.Image()
		if !img.Fence.IsUnconfirmed() {
			return prepare()
		}

		b, err := f.newBranch(ctx, img)
		if err != nil {
			return err
		}
		if err := prepare(); err != nil {
			return err
		}
		return f.move(ctx, img.Fence, b)
	})
}

// newBranch returns a branch that has seen the present state of all histories, and that none has answered (rule Z5).
func (f *Fence) newBranch(ctx context.Context, img *metadata.Image) (*metadata.Branch, error) {
	folders, err := f.store.FoldersOf(ctx, img.ClusterID)
	if err != nil {
		return nil, err
	}
	if len(folders) >= metadata.MaxSeen {
		return nil, fmt.Errorf("the object store has %d histories of this cluster: remove some with "+
			"'chronik backup forget --cluster'", len(folders))
	}
	before, err := f.store.Histories(ctx, folders)
	if err != nil {
		return nil, err
	}
	if err := f.knock(ctx, img.Fence, before); err != nil {
		return nil, err
	}
	after, err := f.store.Histories(ctx, folders)
	if err != nil {
		return nil, err
	}

	b := &metadata.Branch{From: img.Folder(), Run: img.Fence.LastRun(), Seen: map[string]uint64{}}
	for i, h := range before {
		if after[i].Last.Number > h.Last.Number {
			return nil, hint.With(api.Errorf(api.ErrRefused, "another cluster with this id is running, and writes to "+
				"%s in the object store", layout.ExactName(h.Folder)),
				"stop the one that is a copy: see docs/operate/copies.md#a-copy-has-started")
		}
		b.Seen[h.Folder] = h.Last.Number
	}
	return b, nil
}

// move gives the cluster a new folder, unless another node has replaced own.
func (f *Fence) move(ctx context.Context, own metadata.Fence, b *metadata.Branch) error {
	if f.self.Metadata.Image().Fence.Index != own.Index {
		return nil
	}

	b.At = f.self.Wall().UnixMilli()
	folder := layout.NewFolder(layout.ClusterOf(b.From))
	cmd := &metadata.AdvanceFence{After: own.Index, Token: metadata.NewToken(1, ""), Folder: folder, Branch: b}
	if _, err := f.self.Submit(ctx, cmd); err != nil {
		return unavailable(err)
	}
	if f.self.Metadata.Image().Folder() == folder {
		f.self.Log.Warn("the folder in the object store has another history of this cluster: continuing in a new one",
			"from", b.From, "to", folder)
	}
	return nil
}

// Contradicted suspends a cluster whose folder has its own tokens, but a backup that it cannot have written (rule Z7).
// It always returns an error, because the caller must not use that folder.
func (f *Fence) Contradicted(ctx context.Context, folder string, evidence error) error {
	err := f.inTurn(ctx, func() error {
		if f.isOff() {
			f.change(func(s *state) { s.contradicted = true })
			return ErrOtherHistory
		}
		c, err := f.compare(ctx)
		switch {
		case err != nil:
			return err
		case c.folder.ID() != folder:
			return errMoved
		case c.isForeign():
			return cmp.Or(f.leave(ctx, c), errForeign)
		}
		return cmp.Or(f.suspend(ctx, c.own, evidence.Error()), confirm.ErrUnconfirmed)
	})
	return fmt.Errorf("%w: %w", err, evidence)
}
