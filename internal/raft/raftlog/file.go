package raftlog

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"chronik/internal/base/codec"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

const (
	logSuffix  = ".log"
	freeSuffix = ".free" // emptied, to be used again
	newSuffix  = ".new"  // being made
)

// logFile is one file of the log. Only the sync loop changes it.
type logFile struct {
	fileHeader
	path string
	f    vfs.File
	// bad makes all reads of f.
	bad vfs.BadBlocks
	// direct takes the frames' writes past the page cache; nil where that is not
	// possible, and once the file is sealed. Only the sync loop uses it.
	direct *vfs.Direct
	// end is where the next frame goes. dataOffset <= end <= size.
	end int64
	// outside is the size of the blocks to which the frames of the active file refer. They count against its size, so
	// that the size of the log still bounds what a restart applies again (rule O10).
	outside int64
	// written is up to where the blocks have been written once, also in an earlier use of the
	// file. Behind it they are only allocated, and the first write to one changes
	// the file system's own records (see zeroAhead). Not kept: it only costs speed.
	written int64
	// pins counts live things in the file: entry references, and the latest
	// records of replicas and of the node. live is about how many bytes they take,
	// which is the cost of relocating them. A file is free when pins is 0 and all
	// files before it are gone.
	pins int
	live int64
	// touched holds every replica that ever had a pin here (and maybe has none now).
	touched map[*replica]struct{}
	// users is 1 for the log and 1 for each reader; the last one out closes f.
	users atomic.Int32
	// flaw is why the file must be retired, or nil. reported: Options.OnCorruption has got it.
	flaw     atomic.Pointer[error]
	reported bool
	// isRemoved: the file has lost its name.
	isRemoved bool
}

func newLogFile(path string, f vfs.File, h fileHeader) *logFile {
	lf := &logFile{fileHeader: h, path: path, f: f, end: dataOffset, touched: make(map[*replica]struct{})}
	lf.users.Store(1)
	return lf
}

// acquire adds a user unless the file is closed.
func (f *logFile) acquire() bool {
	for {
		n := f.users.Load()
		if n == 0 {
			return false
		}
		if f.users.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (f *logFile) release() error {
	if f.users.Add(-1) == 0 {
		return f.f.Close()
	}
	return nil
}

// writeBlocks writes whole blocks. A file that refuses direct writes gets none.
func (f *logFile) writeBlocks(b []byte, off int64) error {
	defer f.bad.Forget(off, int64(len(b)))
	if f.direct != nil {
		_, err := f.direct.WriteAt(b, off)
		if !errors.Is(err, vfs.ErrNotDirect) {
			return err
		}
		if err := f.endDirect(); err != nil {
			return err
		}
	}
	_, err := f.f.WriteAt(b, off)
	return err
}

func (f *logFile) endDirect() error {
	d := f.direct
	f.direct = nil
	if d == nil {
		return nil
	}
	return d.Close()
}

func (f *logFile) corrupt(off int64, what string) error {
	return &CorruptError{File: f.path, Offset: off, What: what}
}

func fileName(number uint64, suffix string) string { return fmt.Sprintf("%08d%s", number, suffix) }

// parseFileName returns the number of a name with the suffix.
func parseFileName(name, suffix string) (uint64, bool) {
	digits, ok := strings.CutSuffix(name, suffix)
	if !ok {
		return 0, false
	}
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, err == nil && n > 0 && fileName(n, suffix) == name
}

// newEpoch is random, not counted: a count could repeat after a crash in which a
// file's use was forgotten and its blocks were not.
func newEpoch() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// makeFile creates the file h describes, from spare (a path) unless that is "".
// When it returns, the file is durable under its name; before, there is none of that name. After errNoRoom,
// the caller may try again.
func makeFile(fs vfs.FS, dir string, h fileHeader, before closing, spare string) (*logFile, error) {
	path := fs.PathJoin(dir, fileName(h.number, logSuffix))
	tmp := spare
	var f vfs.File
	var err error
	if spare != "" {
		f, err = fs.OpenReadWrite(spare)
	} else {
		tmp = fs.PathJoin(dir, fileName(h.number, newSuffix))
		if f, err = fs.Create(tmp); err == nil {
			// Create's handle may be write-only on some file systems.
			err = f.Close()
		}
		if err == nil {
			f, err = fs.OpenReadWrite(tmp)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("raftlog: make %s: %w", path, repeatable(err))
	}
	if err := layOut(f, h, before); err != nil {
		err = errors.Join(fmt.Errorf("raftlog: make %s: %w", path, repeatable(err)), f.Close())
		if spare == "" { // it may have taken a part of the room
			err = errors.Join(err, fs.Remove(tmp))
		}
		return nil, err
	}
	if err := nameFile(fs, dir, f, tmp, path); err != nil {
		return nil, errors.Join(fmt.Errorf("raftlog: make %s: %w", path, err), f.Close())
	}
	lf := newLogFile(path, f, h)
	lf.direct = vfs.OpenDirect(fs, path)
	if st, err := f.Stat(); err == nil && spare != "" {
		lf.written = st.Size()
	}
	return lf, nil
}

// layOut takes the room for a file and writes its header, with the closing of the file before.
func layOut(f vfs.File, h fileHeader, before closing) error {
	vfs.WriteInPlace(f) // if that fails, the log waits on a full disk

	// A file system without preallocation only costs speed.
	if err := f.Preallocate(0, h.size); vfs.IsNoSpace(err) {
		return err
	}
	b := wholeBlocks(h.encode())
	if len(before.recap) > 0 {
		before.put(b, h.epoch)
	}
	if h.hasStripes() {
		b = append(b, h.secondBlock(nil)...)
	}
	_, err := f.WriteAt(b, 0)
	return err
}

// wholeBlocks pads b with zeros. To write a part of a block, the kernel would read it, and it may be unreadable.
func wholeBlocks(b []byte) []byte { return append(b, make([]byte, -len(b)&(blockSize-1))...) }

// nameFile does makeFile's durable steps in their order: sync, name, directory.
func nameFile(fs vfs.FS, dir string, f vfs.File, tmp, path string) error {
	invariant.Point("raftlog/file-header-written")
	if err := f.Sync(); err != nil {
		return err
	}
	invariant.Point("raftlog/file-header-synced")
	if err := fs.Rename(tmp, path); err != nil {
		return repeatable(err)
	}
	invariant.Point("raftlog/file-named")
	if err := vfs.SyncDir(fs, dir); err != nil {
		return err
	}
	invariant.Point("raftlog/file-durable")
	return nil
}

// openFile opens a named file and reads its header.
func openFile(fs vfs.FS, dir string, number uint64) (*logFile, error) {
	path := fs.PathJoin(dir, fileName(number, logSuffix))
	f, err := fs.OpenReadWrite(path)
	if err != nil {
		return nil, fmt.Errorf("raftlog: open %s: %w", path, err)
	}
	lf := newLogFile(path, f, fileHeader{})
	if err := lf.readHeader(func(n uint64) bool { return n == number }); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return lf, nil
}

// readHeader reads the header, or else its copy. One with another number is left from an earlier use of the file.
func (f *logFile) readHeader(isOwn func(number uint64) bool) error {
	read := func(off int64) error {
		b := make([]byte, fileHeaderBytes)
		if err := f.readAt(b, off); err != nil && !errors.Is(err, ErrCorrupt) { // a short file fails below
			return err
		}
		h, err := decodeFileHeader(b)
		switch {
		case errors.Is(err, codec.ErrNewer):
			return fmt.Errorf("raftlog: %s: %w", f.path, err) // whole, and not to be lost
		case err != nil:
			return f.corrupt(off, err.Error())
		case !isOwn(h.number):
			return f.corrupt(off, fmt.Sprintf("%v: header of file %d", errFormat, h.number))
		}
		f.fileHeader = h
		return nil
	}

	err := read(0)
	if (errors.Is(err, ErrCorrupt) || vfs.IsUnreadable(err)) && read(headerCopyOffset) == nil {
		f.noteFlaw(err)
		return nil
	}
	return err
}
