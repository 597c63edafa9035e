package cert

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"chronik/internal/base/vfs"
)

// Root often creates the files of a node that runs as another user. So a new file gets the owner and the group of the
// file that it replaces, and otherwise those of its directory.

// makeDir creates a directory and those above it, each with the owner of the one that contains it.
func makeDir(dir string) error {
	if info, err := os.Stat(dir); err == nil && info.IsDir() {
		return nil
	}
	if parent := filepath.Dir(dir); parent != dir {
		if err := makeDir(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if uid, gid, ok := ownerOf(filepath.Dir(dir)); ok {
		return os.Lchown(dir, uid, gid)
	}
	return nil
}

// inheritOwner gives the new file the owner of the one at path, or that of the directory.
func inheritOwner(f *os.File, path string) error {
	uid, gid, ok := ownerOf(path)
	if !ok {
		uid, gid, ok = ownerOf(filepath.Dir(path))
	}
	if !ok {
		return nil
	}
	return f.Chown(uid, gid)
}

// ownerOf returns the owner and the group of a file. ok is false if there is none, or if this process cannot give
// files to others.
func ownerOf(path string) (uid, gid int, ok bool) {
	info, err := os.Stat(path)
	if err != nil || os.Geteuid() != 0 {
		return 0, 0, false
	}
	inode, ok := vfs.InodeOf(info)
	return inode.User, inode.Group, ok
}

// readableText is the advice for a key that only root can read.
func readableText(key string) string {
	if uid, _, ok := ownerOf(key); !ok || uid != 0 {
		return ""
	}
	return fmt.Sprintf("Only root can read the key. If the node runs on this machine as the user chronik: "+
		"chown -R chronik %s\n", filepath.Dir(key))
}
