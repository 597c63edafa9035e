package fence

import (
	"context"
	"fmt"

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
		return c.folder.RemoveTokens(ctx, c.Tokens)
	case f.isOff():
		f.change(func(s *state) { s.refusal = ErrOtherHistory })
		return ErrOtherHistory
	case wasRunning: // it must not wait, and it has undone nothing
		return f.move(ctx, c.own, &metadata.Branch{From: c.folder.ID(), Ousted: !sameRun && c.Last.Run != ""})
	}

	b, before, err := f.newBranch(ctx, c)
	if err != nil {
		return err
	}
	if err := f.knock(ctx, c.own, before); err != nil {
		return err
	}
	after, err := c.folder.Tokens(ctx)
	if err != nil {
		return err
	}
	b.Copy = layout.History{Folder: b.From, Last: after.Last}.HasRunThrough(b)
	return f.move(ctx, c.own, b)
}

// newBranch returns a branch that has seen the present state of all histories.
func (f *Fence) newBranch(ctx context.Context, c comparison) (*metadata.Branch, layout.Histories, error) {
	folders, err := f.store.FoldersOf(ctx, layout.ClusterOf(c.folder.ID()))
	if err != nil {
		return nil, nil, err
	}
	if len(folders) >= metadata.MaxSeen {
		return nil, nil, fmt.Errorf("the object store has %d histories of this cluster: remove some with "+
			"'chronik backup forget --cluster'", len(folders))
	}
	all, err := f.store.Histories(ctx, folders)
	if err != nil {
		return nil, nil, err
	}

	b := &metadata.Branch{From: c.folder.ID(), Run: c.own.Token.Run, Seen: map[string]uint64{}}
	for _, h := range all {
		b.Seen[h.Folder] = h.Last.Number
	}
	return b, all, nil
}

// move gives the cluster a new folder, unless another node has replaced own.
func (f *Fence) move(ctx context.Context, own metadata.Fence, b *metadata.Branch) error {
	if f.self.Metadata.Image().Fence.Index != own.Index {
		return nil
	}

	b.At = f.self.Wall().UnixMilli()
	folder := layout.NewFolder(layout.ClusterOf(b.From))
	cmd := &metadata.AdvanceFence{After: own.Index, Token: newToken(1, ""), Folder: folder, Branch: b}
	if _, err := f.self.Submit(ctx, cmd); err != nil {
		return unavailable(err)
	}
	if f.self.Metadata.Image().Folder() == folder {
		f.self.Log.Warn("the folder in the object store has another history of this cluster: continuing in a new one",
			"from", b.From, "to", folder)
	}
	return nil
}

// Contradicted moves the cluster out of a folder whose tokens are its own, but which has a backup that it cannot have
// written (rule Z7). It always returns an error, because the caller must not use that folder.
func (f *Fence) Contradicted(ctx context.Context, folder string, evidence error) error {
	err := f.inTurn(ctx, func() error {
		if f.isOff() {
			f.change(func(s *state) { s.contradicted = true })
			return ErrOtherHistory
		}
		c, err := f.compare(ctx)
		if err != nil || c.folder.ID() != folder {
			return err
		}
		if c.isForeign() {
			return f.leave(ctx, c)
		}

		// The other histories are not asked, so they keep their standing.
		seen := map[string]uint64{folder: c.own.Token.Number}
		return f.move(ctx, c.own, &metadata.Branch{From: folder, Seen: seen})
	})
	if err != nil {
		return fmt.Errorf("%w: %w", err, evidence)
	}
	return fmt.Errorf("%w: %w", errMoved, evidence)
}
