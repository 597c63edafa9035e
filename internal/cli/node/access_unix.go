//go:build linux || darwin

package node

import "golang.org/x/sys/unix"

// checkAccess implements processUser.access for this process. It does not open the file.
func checkAccess(name string, isDir bool) error {
	mode := uint32(unix.R_OK | unix.W_OK)
	if isDir {
		mode |= unix.X_OK
	}
	return unix.Faccessat(unix.AT_FDCWD, name, mode, unix.AT_EACCESS)
}
