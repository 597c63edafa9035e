package ui

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"chronik/internal/base/vfs"
)

// IsPublicFile reports whether w is a regular file whose mode lets all users of the machine read it.
func IsPublicFile(w io.Writer) bool {
	f, ok := fileOf(w)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && allMayRead(info)
}

// IsExposed reports whether all users of the machine can read a file, and this user can change that. Secrets that
// Kubernetes or Docker have mounted do not count: they are symbolic links, read-only, or another user's.
func IsExposed(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || !allMayRead(info) || info.Mode()&0o200 == 0 {
		return false
	}
	if owner, _ := vfs.InodeOf(info); owner.User != os.Geteuid() {
		return false
	}

	path, err = filepath.Abs(path)
	for err == nil && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if info, err = os.Stat(path); err == nil && info.Mode()&0o001 == 0 {
			return false
		}
	}
	return err == nil
}

// allMayRead is false on Windows, where the mode says nothing about other users.
func allMayRead(info fs.FileInfo) bool {
	_, hasOwner := vfs.InodeOf(info)
	return hasOwner && info.Mode().IsRegular() && info.Mode()&0o004 != 0
}
