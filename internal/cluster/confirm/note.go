package confirm

import (
	"errors"
	"io/fs"
	"path"

	"chronik/internal/base/vfs"
)

// Without an object store, nothing outside the disks remembers the later history. So the operator leaves a note in each
// data directory that was put back, before its first start (docs/internals/formats/metadata.md).

const noteFile = "restored"

// WriteNote notes that a data directory was put back. No node may run there.
func WriteNote(fsys vfs.FS, dataDir string) error {
	return vfs.WriteFileSync(fsys, path.Join(dataDir, noteFile), nil)
}

// HasNote reports whether a data directory has the note, or may have it.
func HasNote(fsys vfs.FS, dataDir string) bool {
	_, err := fsys.Stat(path.Join(dataDir, noteFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// RemoveNote removes the note. The metadata must have its effect by then.
func RemoveNote(fsys vfs.FS, dataDir string) error {
	if err := vfs.RemoveIfExists(fsys, path.Join(dataDir, noteFile)); err != nil {
		return err
	}
	return vfs.SyncDir(fsys, dataDir)
}
