//go:build !linux

package pagecache

import "errors"

// Drop returns an error, because the reads that follow it would not be those of the disk.
func Drop(string) (int64, error) { return 0, errors.New("only Linux drops files from its page cache") }
