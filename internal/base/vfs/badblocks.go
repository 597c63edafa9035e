package vfs

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
)

// BadBlocks reads one file around its unreadable blocks, and remembers them, because each failing read can take
// seconds. The zero value is ready, and several goroutines may use it.
//
// The page cache fails a whole folio for one bad sector, and reads ahead into it. So after the first failure, all reads
// bypass the cache. One bad block then costs at most three failing reads.
type BadBlocks struct {
	cacheFailed atomic.Bool

	mu    sync.Mutex
	known []int64 // positions of blocks, ascending
}

const (
	// MaxBadBlocks is the number of unreadable blocks in one read above which the whole device counts as failed.
	MaxBadBlocks = 64
	// maxFolioBytes is the largest unit of the page cache with pages of 4 KiB.
	maxFolioBytes = 2 << 20
)

// DirectReader is a File without a descriptor that has a page cache of its own, like a simulated one.
type DirectReader interface {
	// ReadDirect is ReadAt past the cache, for whole blocks.
	ReadDirect(b []byte, off int64) (int, error)
}

// ReadAt is f.ReadAt, but it fails only if b itself has an unreadable block. IsUnreadable is true of that error.
func (k *BadBlocks) ReadAt(f File, b []byte, off int64) (int, error) {
	n, _, err := k.read(f, b, off, 0)
	return n, err
}

// ReadAround is f.ReadAt, but it leaves zeros for unreadable blocks, and returns their positions in ascending order.
// These are multiples of BlockBytes, so the first may lie before off. More than MaxBadBlocks are an error.
func (k *BadBlocks) ReadAround(f File, b []byte, off int64) (n int, bad []int64, err error) {
	return k.read(f, b, off, MaxBadBlocks)
}

// read passes at most so many unreadable blocks.
func (k *BadBlocks) read(f File, b []byte, off int64, most int) (n int, bad []int64, err error) {
	suspect := int64(0)
	if !k.cacheFailed.Load() {
		n, err = f.ReadAt(b, off)
		if !IsUnreadable(err) {
			return n, nil, err
		}
		k.cacheFailed.Store(true)
		suspect = off + int64(n) + maxFolioBytes
	}

	st, err := f.Stat()
	if err != nil {
		return n, nil, err
	}
	present := int(max(int64(n), min(int64(len(b)), st.Size()-off)))
	more, bad, err := k.readDirect(f, b[n:present], off+int64(n), suspect, most)
	n += more
	if err == nil && n < len(b) {
		err = io.EOF
	}
	return n, bad, err
}

// readDirect reads single blocks before the position suspect, because a bad one then fails only one read.
func (k *BadBlocks) readDirect(f File, b []byte, off, suspect int64, most int) (n int, bad []int64, err error) {
	read, done, err := directReads(f)
	if err != nil {
		return 0, nil, err
	}
	defer done()

	buf := directBuffers.Get().(*[directStep]byte)
	defer directBuffers.Put(buf)
	end := (off + int64(len(b)) + BlockBytes - 1) &^ (BlockBytes - 1)
	for n < len(b) {
		skip := (off + int64(n)) % BlockBytes
		at := off + int64(n) - skip
		size := k.untilKnown(at, min(end-at, directStep))
		if at < suspect {
			size = min(size, BlockBytes)
		}

		got, err := 0, error(syscall.EIO)
		if size > 0 {
			got, err = read(buf[:size], at)
		}
		switch {
		case IsUnreadable(err) && size > BlockBytes:
			suspect = at + size
			continue
		case IsUnreadable(err):
			k.add(at)
			if len(bad) == most {
				return n, bad, fmt.Errorf("the block at byte %d: %w", at, err)
			}
			bad, got = append(bad, at), BlockBytes
			clear(buf[:got])
		case err != nil && !errors.Is(err, io.EOF):
			return n, bad, err
		case int64(got) <= skip:
			return n, bad, io.EOF
		}
		n += copy(b[n:], buf[skip:got])
	}
	return n, bad, nil
}

// directReads returns a function that reads whole blocks of f: past the page cache, where that is possible.
func directReads(f File) (read func([]byte, int64) (int, error), done func(), err error) {
	if guarded, ok := f.(*guardedFile); ok {
		f = guarded.File
	}
	if d, ok := f.(DirectReader); ok {
		return d.ReadDirect, func() {}, nil
	}
	again, err := reopenDirect(f)
	switch {
	case IsOutOfFiles(err):
		return nil, nil, err // the cache would blame good blocks
	case err != nil:
		return f.ReadAt, func() {}, nil
	}
	read = func(b []byte, off int64) (int, error) { return readBlocks(again, b, off) }
	return read, func() { _ = again.Close() }, nil // read only
}

// untilKnown returns how many of n bytes at a block lie before the next known bad one.
func (k *BadBlocks) untilKnown(at, n int64) int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	if i, _ := slices.BinarySearch(k.known, at); i < len(k.known) {
		return min(n, k.known[i]-at)
	}
	return n
}

func (k *BadBlocks) add(at int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if i, found := slices.BinarySearch(k.known, at); !found {
		k.known = slices.Insert(k.known, i, at)
	}
}

// HasFailed reports whether a read has ever failed, perhaps only for a block beside it.
func (k *BadBlocks) HasFailed() bool { return k.cacheFailed.Load() }

// Count returns the number of known bad blocks.
func (k *BadBlocks) Count() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	return len(k.known)
}

// Forget has the blocks that overlap n bytes at off read again. Call it after a write, which cures a block if it covers
// all of it, and before giving up on their bytes, because a device can recover.
func (k *BadBlocks) Forget(off, n int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.known = slices.DeleteFunc(k.known, func(at int64) bool { return at < off+n && off < at+BlockBytes })
}
