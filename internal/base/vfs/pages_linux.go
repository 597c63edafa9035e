//go:build !portable

package vfs

import (
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// IsCached reports whether the page cache has all n bytes at off. It does not read them. It is false if unknown.
func IsCached(f File, off, n int64) bool {
	page := int64(os.Getpagesize())
	from := off &^ (page - 1)
	size := uintptr(off + n - from)
	count := (int64(size) + page - 1) / page
	var st unix.Cachestat_t // since Linux 6.5, and far quicker
	err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &st, 0)
	if err == nil && st.Cache > 0 { // on overlayfs it always counts 0 pages
		return int64(st.Cache) == count
	}
	at, err := unix.MmapPtr(int(f.Fd()), from, nil, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	defer func() { _ = unix.MunmapPtr(at, size) }() // it cannot fail for a whole mapping
	pages := make([]byte, count)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(at), size, uintptr(unsafe.Pointer(&pages[0])))
	return errno == 0 && !slices.ContainsFunc(pages, func(state byte) bool { return state&1 == 0 })
}

// CheckIsCached returns an error if a filter of system calls forbids the one that IsCached needs on all kernels.
func CheckIsCached() error {
	if _, _, errno := unix.Syscall(unix.SYS_MINCORE, 0, 0, 0); errno != 0 && errno != unix.EFAULT {
		return os.NewSyscallError("mincore", errno)
	}
	return nil
}

// Uncache asks the kernel to drop n bytes at off from the page cache. Pages that are in use or not written yet stay.
func Uncache(f File, off, n int64) { _ = unix.Fadvise(int(f.Fd()), off, n, unix.FADV_DONTNEED) }

// SendFile sends n bytes at off to a connection without copying them. It returns errors.ErrUnsupported, and has sent
// nothing, if the file system cannot do that. The socket refers to the file's pages until the peer has the bytes, so
// they must never change. See freeStep for files that are removed meanwhile.
func SendFile(to *net.TCPConn, f File, off int64, n int) (sent int, err error) {
	raw, err := to.SyscallConn()
	if err != nil {
		return 0, err
	}
	var failed error
	err = raw.Write(func(socket uintptr) bool {
		for sent < n && failed == nil {
			k, err := unix.Sendfile(int(socket), int(f.Fd()), &off, n-sent)
			switch {
			case errors.Is(err, unix.EAGAIN):
				return false
			case errors.Is(err, unix.EINTR):
			case sent == 0 && (errors.Is(err, unix.EINVAL) || errors.Is(err, errors.ErrUnsupported)):
				failed = errors.ErrUnsupported
			case err != nil:
				failed = os.NewSyscallError("sendfile", err)
			case k == 0:
				failed = io.ErrUnexpectedEOF
			default:
				sent += k
			}
		}
		return true
	})
	return sent, errors.Join(err, failed)
}
