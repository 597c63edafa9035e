package vfs

import (
	"os"
	"path/filepath"
)

// maxSocketPath is the longest path that every system accepts as the address of a socket. That of macOS has 104 bytes.
const maxSocketPath = 100

// WithShortPath calls use with a path that means the same as name, and that is short enough to be the address of a
// socket. The path is valid only during the call.
func WithShortPath(name string, use func(short string) error) error {
	dir, err := os.Open(filepath.Dir(name))
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // read only
	if len(name) <= maxSocketPath {
		return use(name)
	}
	return withShortName(dir, func(short string) error { return use(filepath.Join(short, filepath.Base(name))) })
}
