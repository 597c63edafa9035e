// Package vfs is the file system for all durable data: the one of the operating system, or one in memory that
// can lose unsynced bytes like a power loss.
//
// Only removed files are truncated, see RemoveLarge. The owner of a file keeps its logical length in a checkpoint, or
// finds it by checksum, and overwrites the bytes after it.
package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"sort"
	"syscall"
)

// SyncDir makes the entries of dir durable: creations, renames, unlinks.
func SyncDir(fs FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// MkdirAllSync makes dir and its missing parents and syncs each parent that gained an entry. It assumes that
// an existing dir is durable. That may be wrong if the process that made it was killed.
func MkdirAllSync(fs FS, dir string) error {
	dir = path.Clean(dir)
	if _, err := fs.Stat(dir); err == nil {
		return nil
	}
	parent := path.Dir(dir)
	if parent != dir {
		if err := MkdirAllSync(fs, parent); err != nil {
			return err
		}
	}
	if err := fs.MkdirAll(dir, DirMode); err != nil {
		return err
	}
	return SyncDir(fs, parent)
}

// WriteFileSync replaces name by data, all or nothing across a crash: a temporary file is written and synced,
// renamed, and the directory synced.
func WriteFileSync(fs FS, name string, data []byte) error {
	tmp := name + ".tmp"
	f, err := fs.Create(tmp)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", tmp, err)
	}
	if err := fs.Rename(tmp, name); err != nil {
		return err
	}
	return SyncDir(fs, path.Dir(name))
}

// ReadFile returns name's bytes, refusing files longer than limit.
func ReadFile(fs FS, name string, limit int64) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // read only
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if st.Size() > limit {
		return nil, fmt.Errorf("%s: %d bytes, limit %d", name, st.Size(), limit)
	}
	b := make([]byte, st.Size())
	n, err := f.ReadAt(b, 0)
	if n == len(b) && (err == nil || errors.Is(err, io.EOF)) {
		return b, nil
	}
	return nil, fmt.Errorf("read %s: %w", name, errors.Join(err, io.ErrUnexpectedEOF))
}

// ReadFullAt fills b with f's bytes from off.
func ReadFullAt(f io.ReaderAt, b []byte, off int64) error {
	n, err := f.ReadAt(b, off)
	if n == len(b) {
		return nil
	}
	if err == nil || errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("read %d bytes at byte %d: got %d: %w", len(b), off, n, err)
}

// RemoveIfExists removes a file. It is no error if there is none.
func RemoveIfExists(fs FS, name string) error {
	if err := fs.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// List returns dir's entries, sorted.
func List(fs FS, dir string) ([]string, error) {
	names, err := fs.List(dir)
	sort.Strings(names)
	return names, err
}

// HasName reports whether name still leads to the open file f. It does not if the file was removed or replaced.
func HasName(fs FS, f File, name string) (bool, error) {
	named, err := fs.Stat(name)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	open, err := f.Stat()
	if err != nil {
		return false, err
	}
	if inode, ok := open.Sys().(*memInode); ok {
		return named.Sys() == inode, nil
	}
	return os.SameFile(named, open), nil
}

// IsNoSpace reports whether err means that the disk or the quota is full.
func IsNoSpace(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// IsUnreadable reports whether err is that of a device that has lost a sector. The last two come only from reads past
// the page cache.
func IsUnreadable(err error) bool {
	return errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ENODATA) || errors.Is(err, syscall.EILSEQ)
}

// Skip returns bufs without its first n bytes.
func Skip(bufs [][]byte, n int) [][]byte {
	for len(bufs) > 0 && n >= len(bufs[0]) {
		n -= len(bufs[0])
		bufs = bufs[1:]
	}
	if n > 0 {
		bufs[0] = bufs[0][n:]
	}
	return bufs
}
