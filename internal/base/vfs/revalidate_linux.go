//go:build !portable

package vfs

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// Revalidate implements Revalidator. See AT_STATX_FORCE_SYNC in statx(2).
func (osFS) Revalidate(dir string) error {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, dir, unix.AT_STATX_FORCE_SYNC, unix.STATX_MTIME|unix.STATX_CTIME, &st)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.ENOSYS), errors.Is(err, unix.EPERM), errors.Is(err, unix.EINTR): // EPERM is seccomp's
		return reopen(dir)
	}
	return &fs.PathError{Op: "statx", Path: dir, Err: err}
}
