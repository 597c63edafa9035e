//go:build !linux

package vfs

import "os"

// OpenDirect returns nil: direct writes exist only on Linux.
func OpenDirect(FS, string) *Direct { return nil }

// WriteAt is never called, because there is no Direct.
func (d *Direct) WriteAt(b []byte, off int64) (int, error) { return d.f.WriteAt(b, off) }

func openDirect(string, int) (*os.File, error) { return nil, ErrNotDirect }

func readBlocks(f *os.File, b []byte, off int64) (int, error) { return f.ReadAt(b, off) }

func ordersWrites(File) bool { return false }
