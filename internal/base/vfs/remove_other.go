//go:build !linux

package vfs

import "os"

// removeSlowly removes a file at once: only on Linux is it known that nobody reads the file any more.
func removeSlowly(name string) error { return os.Remove(name) }
