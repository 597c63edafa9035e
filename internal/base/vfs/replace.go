package vfs

import (
	"errors"
	"os"
	"path/filepath"
)

// ReplaceFile writes a file of a command, which other processes see completely or not at all. setOwner may be nil.
// A node's data needs WriteFileSync, whose file system tests can replace.
func ReplaceFile(path string, data []byte, mode os.FileMode, setOwner func(*os.File) error) error {
	staged, err := StageFile(path, data, mode, setOwner)
	if err != nil {
		return err
	}
	if err := os.Rename(staged, path); err != nil {
		return errors.Join(err, os.Remove(staged))
	}
	return nil
}

// StageFile is ReplaceFile without the rename. It returns the name of a new, synced file beside path.
func StageFile(path string, data []byte, mode os.FileMode, setOwner func(*os.File) error) (string, error) {
	f, err := os.CreateTemp(filepath.Dir(path), filepath.Base(path)+".new-*")
	if err != nil {
		return "", err
	}
	_, err = f.Write(data)
	if err == nil && setOwner != nil {
		err = setOwner(f)
	}
	if err == nil && mode != 0o600 { // CreateTemp has set that mode, and some file systems refuse chmod
		err = f.Chmod(mode)
	}
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return f.Name(), nil
}
