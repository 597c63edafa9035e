package checkpoint

import (
	"errors"
	"path"

	"chronik/internal/base/vfs"
)

// Scrub checks the checkpoint in dir past the page cache. If that is intact, it returns its header, and whether its
// copy equals it. limit is called with the size of both before the read.
func Scrub(fs vfs.FS, dir string, limit func(bytes int) error) (_ Checkpoint, isCopied bool, err error) {
	name := path.Join(dir, FileName)
	f, err := fs.Open(name)
	if err != nil {
		return Checkpoint{}, false, err
	}
	st, err := f.Stat()
	if err == nil {
		err = limit(2 * int(st.Size()))
		vfs.Uncache(f, 0, st.Size())
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return Checkpoint{}, false, err
	}

	s, err := readFile(fs, name)
	return s.Checkpoint, err == nil && hasCopy(fs, dir), err
}
