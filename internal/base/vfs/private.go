package vfs

import (
	"errors"
	"os"
	"path/filepath"
)

// The modes of new files and directories. Only their owner can read them, whatever the umask allows.
const (
	FileMode os.FileMode = 0o600
	DirMode  os.FileMode = 0o700
)

// notOwner has the permissions of the group and of all other users.
const notOwner os.FileMode = 0o077

// MakePrivate takes all permissions for a directory from everybody but its owner, and leaves its entries as they are.
// It reports whether that has succeeded. It leaves a directory like /tmp alone, which is meant for several users.
func MakePrivate(fs FS, dir string) bool {
	if !isOS(fs) {
		return true // other file systems have no users
	}
	info, err := os.Stat(dir)
	if err != nil || info.Mode()&os.ModeSticky != 0 {
		return false
	}
	return info.Mode()&notOwner == 0 || os.Chmod(dir, info.Mode()&^notOwner) == nil
}

// MakeTreePrivate takes all permissions for a file, or for a directory and its contents, from everybody but the owner.
// It does not enter a directory that is private already, so a second call costs little. It follows a symbolic link only
// if that is name. It is no error if name does not exist.
func MakeTreePrivate(fs FS, name string) error {
	if !isOS(fs) {
		return nil
	}
	info, err := os.Stat(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil || info.Mode()&notOwner == 0 {
		return err
	}

	// The directory comes last, so that a call after a crash finds the rest. An entry that keeps its mode does no harm,
	// because nobody reaches it through a private directory.
	if info.IsDir() {
		entries, _ := os.ReadDir(name)
		for _, entry := range entries {
			if entry.Type()&os.ModeSymlink == 0 {
				_ = MakeTreePrivate(fs, filepath.Join(name, entry.Name()))
			}
		}
	}
	return os.Chmod(name, info.Mode()&^notOwner)
}
