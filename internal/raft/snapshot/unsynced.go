package snapshot

import (
	"errors"
	"fmt"
	"os"
	"path"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// After a failed sync, a later sync that succeeds proves nothing: the kernel may count the lost pages as
// written and still read them from memory. So a file or a staging directory whose sync failed gets a mark and
// never counts as durable again. The bytes of a marked file whose hash is right are copied into a new file. A
// marked staging directory is removed and made again. If the owner of a generation could not sync its files,
// the mark is for the whole generation, because the owner does not report which file it was.
//
// The mark is an empty file beside the marked one. It need not be durable. It protects from pages in this
// kernel's memory, and a power loss removes both. After a power loss the bytes are read from the disk and
// compared with hashes. A mark that is no longer needed costs a copy.

// MarkUnsynced records a failed sync of a file, of a directory, or of files in a generation directory. The
// mark is also in memory, in case that the disk takes no new file.
func (r *Receiver) MarkUnsynced(name string) {
	r.mu.Lock()
	r.unsynced[name] = true
	r.mu.Unlock()
	f, err := r.opt.FS.Create(name + checkpoint.UnsyncedSuffix)
	if err == nil {
		err = f.Close()
	}
	if err != nil {
		r.opt.Logger.Warn("not marked as never synced", "file", name, "err", err)
	}
}

// isUnsynced reports whether a sync of name has failed. It reports true if the disk returns an error.
func (r *Receiver) isUnsynced(name string) bool {
	r.mu.Lock()
	known := r.unsynced[name]
	r.mu.Unlock()
	if known {
		return true
	}
	_, err := r.opt.FS.Stat(name + checkpoint.UnsyncedSuffix)
	return !errors.Is(err, os.ErrNotExist)
}

// clearUnsynced removes the mark of a file or directory that was deleted.
func (r *Receiver) clearUnsynced(name string) error {
	r.mu.Lock()
	delete(r.unsynced, name)
	r.mu.Unlock()
	return vfs.RemoveIfExists(r.opt.FS, name+checkpoint.UnsyncedSuffix)
}

// syncStagingDirs makes the names in staging and in base durable.
func (t *transfer) syncStagingDirs(dirs ...string) error {
	for _, dir := range dirs {
		if err := vfs.SyncDir(t.r.opt.FS, dir); err != nil {
			t.r.MarkUnsynced(t.staging)
			return fmt.Errorf("sync directory %s: %w", dir, err)
		}
	}
	return nil
}

// removeUnsynced removes the staging directory if the sync of its names failed. It may have its final name
// already.
func (t *transfer) removeUnsynced() error {
	if !t.r.isUnsynced(t.staging) {
		return nil
	}
	fs := t.r.opt.FS
	err := errors.Join(fs.RemoveAll(t.staging), fs.RemoveAll(checkpoint.GenDir(t.opt.Base, t.opt.Next)))
	if err != nil {
		return fmt.Errorf("remove %s, which could not be synced: %w", path.Base(t.staging), err)
	}
	return t.r.clearUnsynced(t.staging)
}
