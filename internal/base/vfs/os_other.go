//go:build !linux && !darwin

package vfs

import (
	"errors"
	"os"
)

// No node runs on these systems. The client commands compile there.

func (*osFile) Preallocate(_, _ int64) error { return errors.ErrUnsupported }
func lockFile(*os.File) error                { return errors.ErrUnsupported }
func diskUsage(string) (DiskUsage, error)    { return DiskUsage{}, errors.ErrUnsupported }
func flushDrive(uintptr) error               { return errors.ErrUnsupported }

// InodeOf returns false, because files have no inodes here.
func InodeOf(os.FileInfo) (_ Inode, ok bool) { return Inode{}, false }
