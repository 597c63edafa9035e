//go:build !linux || portable

package vfs

import (
	"errors"
	"net"
	"os"
	"path/filepath"
)

// This file has the simple ways for systems without the calls of Linux. The build tag portable chooses it on Linux,
// too, so that tests run it there.

// Portable is true in a build that does without the calls of Linux.
const Portable = true

func (f *osFile) SyncData() error         { return f.Sync() }
func (*osFile) Prefetch(_, _ int64) error { return nil }

// withShortName calls use with a symbolic link to the directory. No other user can replace the link. It is not in
// TMPDIR, because that path may be too long itself.
func withShortName(dir *os.File, use func(string) error) error {
	target, err := filepath.Abs(dir.Name())
	if err != nil {
		return err
	}
	private, err := os.MkdirTemp("/tmp", "chronik-link-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(private) }() // it does not follow the link
	link := filepath.Join(private, "to")
	if err := os.Symlink(target, link); err != nil {
		return err
	}
	return use(link)
}

// Revalidate implements Revalidator.
func (osFS) Revalidate(dir string) error { return reopen(dir) }

// OpenDirect returns nil: direct writes exist only on Linux.
func OpenDirect(FS, string) *Direct { return nil }

// WriteAt is never called, because there is no Direct.
func (d *Direct) WriteAt(b []byte, off int64) (int, error) { return d.f.WriteAt(b, off) }

func openDirect(string, int) (*os.File, error) { return nil, ErrNotDirect }

func reopenDirect(File) (*os.File, error) { return nil, ErrNotDirect }

func readBlocks(f *os.File, b []byte, off int64) (int, error) { return f.ReadAt(b, off) }

func ordersWrites(File) bool { return false }

// removeSlowly removes a file at once: only on Linux is it known that nobody reads the file any more.
func removeSlowly(name string) error { return os.Remove(name) }

// LimitRemoved does nothing, because no removed file stays open.
func LimitRemoved(int) {}

// WriteInPlace does nothing: only Linux has btrfs.
func WriteInPlace(File) bool { return true }

// StartWriteBack does nothing: only Linux can start a write without waiting for its end.
func StartWriteBack(File, int64, int64) {}

// IsCached returns false, so that all bytes count as read from the disk.
func IsCached(File, int64, int64) bool { return false }

// CheckIsCached returns nil, because IsCached needs no system call.
func CheckIsCached() error { return nil }

// Uncache does nothing.
func Uncache(File, int64, int64) {}

// SendFile sends nothing: the caller copies the bytes.
func SendFile(*net.TCPConn, File, int64, int) (int, error) { return 0, errors.ErrUnsupported }

// WriteVec writes the pieces in order, from off on.
func WriteVec(f File, bufs [][]byte, off int64) error { return writeJoined(f, bufs, off) }

// LimitSegments does nothing: TCP chooses the size of its segments.
func LimitSegments(uintptr, int) {}
