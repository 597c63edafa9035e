package vfs

import (
	"io/fs"
	"path/filepath"
)

// RemoveLarge removes a file that may be large. Its name is gone when RemoveLarge returns. On Linux, its space becomes
// free in the following seconds, in small steps. To free 1 GiB in one step takes the file system 0.1 to 0.3 s, in which
// no write becomes durable.
//
// A caller that needs the space at once calls Remove.
func RemoveLarge(fs FS, name string) error {
	if isOS(fs) {
		return removeSlowly(name)
	}
	return fs.Remove(name)
}

// RemoveLargeDir removes a directory and everything in it, and each file as RemoveLarge does. It is no error if there
// is no dir.
func RemoveLargeDir(fsys FS, dir string) error {
	if isOS(fsys) {
		_ = filepath.WalkDir(dir, func(name string, e fs.DirEntry, err error) error {
			if err == nil && e.Type().IsRegular() {
				_ = removeSlowly(name)
			}
			return nil
		}) // RemoveAll removes the rest, or returns the error
	}
	return fsys.RemoveAll(dir)
}
