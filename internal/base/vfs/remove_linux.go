//go:build !portable

package vfs

import (
	"cmp"
	"errors"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// freeStep is how much space is freed at once: 2 MiB with pages of 4 KiB. It is the size of a huge page, and no unit of
// the page cache is larger. A file is cut only at multiples of it. The kernel fills the rest of a unit with zeros if a
// cut lies inside it, and a socket may still refer to these bytes long after SendFile has returned.
var freeStep = int64(os.Getpagesize()) * int64(os.Getpagesize()/8)

const (
	// freePause is the time between two steps. With it, 1 GiB is free after 2 to 3 s.
	freePause = 4 * time.Millisecond
	// largeFile is the size from which a file is freed in steps.
	largeFile = 4 << 20
	// mostRemoved is the number of removed files that wait for their turn. Others are freed at once.
	mostRemoved = 256
	// busyPause is the time until the next look at a file that a reader still has open.
	busyPause = 20 * time.Millisecond
)

// removed are the process's removed files. If the process ends first, the kernel frees the rest.
var removed freer

// removeSlowly removes a file of the operating system's file system, as RemoveLarge describes.
func removeSlowly(name string) error {
	var f *os.File
	if st, err := os.Lstat(name); err == nil && st.Mode().IsRegular() && st.Size() >= largeFile {
		f, _ = os.OpenFile(name, os.O_RDWR, 0) // without it, the space is free at once
	}
	err := os.Remove(name)
	switch {
	case f != nil && err == nil:
		removed.add(f)
	case f != nil:
		_ = f.Close() // nothing was written
	}
	return err
}

// freer frees the space of removed files in steps.
type freer struct {
	mu      sync.Mutex
	files   []*os.File
	running bool // there is a goroutine that frees them
	limit   int  // of files; 0: mostRemoved
}

// LimitRemoved bounds the removed files that the process keeps open to free their space in steps.
func LimitRemoved(files int) {
	removed.mu.Lock()
	defer removed.mu.Unlock()
	removed.limit = min(max(files, 1), mostRemoved)
}

// add hands over a file whose name is gone.
func (r *freer) add(f *os.File) {
	r.mu.Lock()
	full := len(r.files) >= cmp.Or(r.limit, mostRemoved)
	if !full {
		r.files = append(r.files, f)
		if !r.running {
			r.running = true
			go r.run()
		}
	}
	r.mu.Unlock()
	if full {
		_ = f.Close() // frees its space at once
	}
}

func (r *freer) run() {
	for {
		r.mu.Lock()
		if len(r.files) == 0 {
			r.running = false
			r.mu.Unlock()
			return
		}
		f := r.files[0]
		r.files = r.files[1:]
		r.mu.Unlock()
		if !free(f) {
			r.add(f)
			time.Sleep(busyPause)
		}
	}
}

// free shrinks a removed file in steps and closes it. It returns false if the file is also open elsewhere.
func free(f *os.File) bool {
	st, err := f.Stat()
	if err == nil && st.Sys().(*syscall.Stat_t).Nlink == 0 { // otherwise the file has another name
		// The kernel grants a write lease only if the file is open nowhere else. Without a name it cannot be opened
		// again.
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
		if errors.Is(err, unix.EAGAIN) {
			return false
		}
		for size := (st.Size() - 1) / freeStep * freeStep; size > 0 && err == nil; size -= freeStep {
			err = f.Truncate(size)
			time.Sleep(freePause)
		}
	}
	_ = f.Close()
	return true
}
