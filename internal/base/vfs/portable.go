//go:build !linux

package vfs

import (
	"errors"
	"net"
	"os"
)

// This file has the simple ways for systems without the calls of Linux.

func (f *osFile) SyncData() error            { return f.Sync() }
func (*osFile) Preallocate(_, _ int64) error { return nil }
func (*osFile) Prefetch(_, _ int64) error    { return nil }

// OpenDirect returns nil: direct writes exist only on Linux.
func OpenDirect(FS, string) *Direct { return nil }

// WriteAt is never called, because there is no Direct.
func (d *Direct) WriteAt(b []byte, off int64) (int, error) { return d.f.WriteAt(b, off) }

func openDirect(string, int) (*os.File, error) { return nil, ErrNotDirect }

func readBlocks(f *os.File, b []byte, off int64) (int, error) { return f.ReadAt(b, off) }

func ordersWrites(File) bool { return false }

// removeSlowly removes a file at once: only on Linux is it known that nobody reads the file any more.
func removeSlowly(name string) error { return os.Remove(name) }

// StartWriteBack does nothing: only Linux can start a write without waiting for its end.
func StartWriteBack(File, int64, int64) {}

// IsCached returns false, so that all bytes count as read from the disk.
func IsCached(File, int64, int64) bool { return false }

// CheckIsCached says that IsCached never returns true.
func CheckIsCached() error { return errors.ErrUnsupported }

// Uncache does nothing.
func Uncache(File, int64, int64) {}

// SendFile sends nothing: the caller copies the bytes.
func SendFile(*net.TCPConn, File, int64, int) (int, error) { return 0, errors.ErrUnsupported }

// WriteVec writes the pieces in order, from off on.
func WriteVec(f File, bufs [][]byte, off int64) error { return writeJoined(f, bufs, off) }
