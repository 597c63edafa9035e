package identity

import (
	"cmp"
	"path"

	"chronik/internal/base/vfs"
)

// Scrub reads store.id, the owner of a log in raftlog.dir, and their copies from the disk. If one is corrupt, it writes
// all again from memory, and returns what it has found.
func (s *DataDir) Scrub() (found, err error) {
	s.changing.Lock()
	defer s.changing.Unlock()

	c, names := s.get(), []string{path.Join(s.dir, fileName)}
	if c.Raftlog.Dir != "" {
		names = append(names, path.Join(c.Raftlog.path(s.dir, c.DirectoryID), ownerName))
	}
	for _, name := range names {
		found = cmp.Or(found, checkOnDisk(s.fs, name), checkOnDisk(s.fs, name+copySuffix))
	}
	if !isCorrupt(found) {
		return nil, found
	}
	return found, s.replace(c)
}

func checkOnDisk(fsys vfs.FS, name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	vfs.Uncache(f, 0, maxFile)
	if err := f.Close(); err != nil {
		return err
	}

	_, err = readOne(fsys, name)
	return err
}
