//go:build !linux

package pagecache

// Drop does nothing on this system.
func Drop(string) (int64, error) { return 0, nil }
