package checkpoint

import (
	"errors"
	"path"

	"chronik/internal/base/vfs"
)

// Scrub checks the checkpoint in dir past the page cache. limit is called with its size before the read.
func Scrub(fs vfs.FS, dir string, limit func(bytes int) error) error {
	f, err := fs.Open(path.Join(dir, FileName))
	if err != nil {
		return err
	}
	st, err := f.Stat()
	if err == nil {
		err = limit(int(st.Size()))
		vfs.Uncache(f, 0, st.Size())
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}

	_, _, err = Read(fs, dir)
	return err
}
