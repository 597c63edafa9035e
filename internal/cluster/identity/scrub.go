package identity

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"chronik/internal/base/vfs"
)

// Scrub reads store.id, the owner of a log in raftlog.dir, and their copies from the disk. If one is corrupt, removed
// or replaced, it writes all again from memory, and returns what it has found.
func (s *DataDir) Scrub() (found, err error) {
	s.changing.Lock()
	defer s.changing.Unlock()

	c, names := s.get(), []string{path.Join(s.dir, fileName)}
	if c.Raftlog.Dir != "" {
		names = append(names, path.Join(c.Raftlog.path(s.dir, c.DirectoryID), ownerName))
	}
	for _, name := range names {
		found = cmp.Or(found, checkOnDisk(s.fs, name, &c), checkOnDisk(s.fs, name+copySuffix, &c))
	}
	if !isCorrupt(found) && !errors.Is(found, fs.ErrNotExist) {
		return nil, found
	}
	return found, s.replace(c)
}

func checkOnDisk(fsys vfs.FS, name string, want *content) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	vfs.Uncache(f, 0, maxFile)
	if err := f.Close(); err != nil {
		return err
	}

	c, err := readOne(fsys, name)
	if err == nil && (c.DirectoryID != want.DirectoryID || c.Boot != want.Boot) {
		return fmt.Errorf("%w: %s was replaced", ErrCorrupt, name)
	}
	return err
}
