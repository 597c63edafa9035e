package checkpoint

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"chronik/internal/base/vfs"
)

// PreparedDir is the directory of a replica's prepared files: complete outputs of compaction that the state does not
// use yet. It lies beside the generations, so an install or a start does not remove them. A file NAME.part there is not
// complete, or was not checked since the start.
func PreparedDir(base string) string { return path.Join(base, "prepared") }

// Prepared lists the prepared files of a replica by name, also those that only have a part. There may be no directory.
func Prepared(fs vfs.FS, base string) ([]string, error) {
	names, err := vfs.List(fs, PreparedDir(base))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list prepared files: %w", err)
	}
	for i := range names {
		names[i] = strings.TrimSuffix(names[i], PartSuffix)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// DistrustPrepared takes the names of all prepared files, so that they are hashed before they are used: NAME becomes
// NAME.part. It removes files that were being written.
func DistrustPrepared(fs vfs.FS, base string) error {
	dir := PreparedDir(base)
	names, err := vfs.List(fs, dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		switch {
		case strings.HasSuffix(name, ckptTmpSuffix):
			err = errors.Join(err, fs.Remove(path.Join(dir, name)))
		case !strings.HasSuffix(name, PartSuffix):
			err = errors.Join(err, fs.Rename(path.Join(dir, name), path.Join(dir, name+PartSuffix)))
		}
	}
	return err
}

// RemovePrepared removes a prepared file and its part, if they are there.
func RemovePrepared(fs vfs.FS, base, name string) error {
	name = path.Join(PreparedDir(base), name)
	return errors.Join(vfs.RemoveIfExists(fs, name), vfs.RemoveIfExists(fs, name+PartSuffix))
}
