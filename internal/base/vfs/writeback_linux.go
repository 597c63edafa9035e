//go:build !portable

package vfs

import (
	"golang.org/x/sys/unix"
)

// StartWriteBack makes the kernel begin to write n bytes at from to the device. It does not wait for the end,
// and the bytes are not durable: a sync must follow, which returns the errors and has little left to do.
// Background writers of many bytes call it often. Otherwise dirty pages collect until the sync and go to the
// device in one burst, and the fdatasync of the raftlog waits for them. The call may block while the queue of
// the device is full. (SyncTo would also wait for earlier writes.)
//
// Lower priorities do not help instead. A commit of the file system's journal may wait for a page of a thread in the
// idle I/O class, and a thread with a high nice value delays Go's garbage collection. To wait for the end of the
// raftlog's sync does not help either: under load, another one always follows.
func StartWriteBack(f File, from, n int64) {
	if fd := f.Fd(); fd != InvalidFd {
		_ = unix.SyncFileRange(int(fd), from, n, unix.SYNC_FILE_RANGE_WRITE)
	}
}
