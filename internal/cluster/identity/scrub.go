package identity

import (
	"cmp"
	"path"

	"chronik/internal/base/vfs"
)

// Scrub reads store.id and its copy from the disk. If one is corrupt, it writes both again from memory, and
// returns what it has found.
func (s *DataDir) Scrub() (found, err error) {
	s.changing.Lock()
	defer s.changing.Unlock()

	name := path.Join(s.dir, fileName)
	found = cmp.Or(checkOnDisk(s.fs, name), checkOnDisk(s.fs, name+copySuffix))
	if !isCorrupt(found) {
		return nil, found
	}
	return found, s.replace(s.get())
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
