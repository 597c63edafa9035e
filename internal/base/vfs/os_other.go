//go:build !(linux || darwin || dragonfly || freebsd)

package vfs

import (
	"errors"
	"os"
)

// No node runs on these systems. The packages compile there, and their tests can use a MemFS.

func lockFile(*os.File) error { return errors.ErrUnsupported }

func diskUsage(string) (DiskUsage, error) { return DiskUsage{}, errors.ErrUnsupported }
