package snapshot

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// This file has the life of a staging directory, whichever way its files come.

// makeStaging makes the staging directory, if there is none.
func (t *transfer) makeStaging() error {
	fs, base := t.r.opt.FS, t.opt.Base
	if err := t.removeUnsynced(); err != nil {
		return err
	}
	gs, err := checkpoint.Generations(fs, base)
	if err != nil {
		return err
	}
	for _, g := range gs {
		switch {
		case g.N == t.opt.Next && !g.Staging: // complete, but never became live
			err = checkpoint.Unstage(fs, base, g.N)
		case g.N != t.opt.Next && g.N > t.opt.Live:
			err = fs.RemoveAll(g.Dir)
		}
		if err != nil {
			return fmt.Errorf("prepare %s: %w", t.staging, err)
		}
	}
	// The names need not be durable before publish. Only a long transfer needs them earlier, so that a power
	// loss does not cost all of it: keepNames does that.
	return fs.MkdirAll(t.staging, vfs.DirMode)
}

// checkOffered compares a checkpoint with the offer and the manifest.
func (t *transfer) checkOffered(ck *checkpoint.Checkpoint, man *Manifest) error {
	o := t.offer
	if ck.Group != o.Group || ck.Point.Index != o.Index || ck.Point.Term != o.Term {
		return fmt.Errorf("%w: checkpoint of group %d at index %d, term %d; offered group %d at index %d, term %d",
			ErrMismatch, ck.Group, ck.Point.Index, ck.Point.Term, o.Group, o.Index, o.Term)
	}
	if !slices.Equal(ck.Files, man.dataFiles()) {
		return fmt.Errorf("%w: the manifest's files are not the checkpoint's", ErrMismatch)
	}
	return nil
}

// removeOthers removes the files of earlier Fetches that the manifest does not name. Before a transfer by hashes, parts
// and marks stay, and the removal is durable: a Plan may have left notes about files that will be replaced.
func (t *transfer) removeOthers(before bool) error {
	fs := t.r.opt.FS
	names, err := vfs.List(fs, t.staging)
	if err != nil {
		return err
	}

	stay := 0
	for _, name := range names {
		file := name
		if before {
			file = strings.TrimSuffix(strings.TrimSuffix(name, checkpoint.UnsyncedSuffix), checkpoint.PartSuffix)
		}
		if _, named := t.space[file]; named {
			stay++
		} else if err := fs.RemoveAll(path.Join(t.staging, name)); err != nil {
			return err
		}
	}

	invariant.Check(before || stay == len(t.space), "staging %s has %d of %d files", t.staging, stay, len(t.space))
	if before && stay < len(names) {
		return t.syncStagingDirs(t.staging)
	}
	return nil
}

// publish turns the complete staging directory into the generation directory.
func (t *transfer) publish() error {
	invariant.Point("snapshot.stage.dir-sync")
	if err := t.syncStagingDirs(t.staging); err != nil {
		return err
	}
	invariant.Point("snapshot.generation.rename")
	if err := t.r.opt.FS.Rename(t.staging, checkpoint.GenDir(t.opt.Base, t.opt.Next)); err != nil {
		return err
	}
	invariant.Point("snapshot.generation.renamed")
	if err := t.syncStagingDirs(t.opt.Base); err != nil {
		return err
	}
	invariant.Point("snapshot.generation.durable")
	return nil
}
