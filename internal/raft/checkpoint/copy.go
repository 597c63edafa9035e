package checkpoint

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"

	"chronik/internal/base/codec"
	"chronik/internal/base/vfs"
)

// CopyName is the file with a second copy of a generation's checkpoint. It is read only if the checkpoint is corrupt
// or missing.
//
// The copy is written after the checkpoint, and is not synced. So a crash may leave a torn one, which fails its
// checksums. An older release, or a crash in Write, may leave that of an earlier checkpoint. That is a valid state as
// long as its files and the later entries exist, and a start checks both for each checkpoint.
const CopyName = FileName + ".copy"

// IsCorrupt reports whether an error of a read means that the bytes of a checkpoint are wrong or unreadable. The
// checkpoint of a newer release is intact, and no copy may replace it.
func IsCorrupt(err error) bool {
	return (errors.Is(err, ErrCorrupt) && !errors.Is(err, codec.ErrNewer)) || vfs.IsUnreadable(err)
}

// needsCopy reports whether the copy may replace a checkpoint whose read has failed. No crash leaves only the copy.
func needsCopy(err error) bool { return IsCorrupt(err) || errors.Is(err, ErrNoCheckpoint) }

// WriteCopy makes the copy of dir's checkpoint. Nothing else may write into dir meanwhile.
func WriteCopy(fs vfs.FS, dir string) error {
	from, err := Open(fs, dir)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }() // read only

	name := path.Join(dir, CopyName)
	f, err := fs.Create(name)
	if err != nil {
		return err
	}
	block := blocks.Get().(*[]byte)
	defer blocks.Put(block)
	out := &blockWriter{f: f, buf: (*block)[:0]}
	if _, err = io.Copy(out, from.content()); err == nil {
		err = out.flush()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), vfs.RemoveIfExists(fs, name))
	}
	return nil
}

// CheckCopy reads the copy of dir's checkpoint.
func CheckCopy(fs vfs.FS, dir string) error {
	_, err := readFile(fs, path.Join(dir, CopyName))
	return err
}

// hasCopy reports whether the disk has a copy that equals dir's checkpoint.
func hasCopy(fs vfs.FS, dir string) bool {
	original, err := Open(fs, dir)
	if err != nil {
		return false
	}
	defer func() { _ = original.Close() }() // read only

	f, err := fs.Open(path.Join(dir, CopyName))
	if err != nil {
		return false
	}
	defer func() { _ = f.Close() }() // read only
	if st, err := f.Stat(); err != nil || st.Size() != original.FileBytes {
		return false
	}

	vfs.Uncache(f, 0, original.FileBytes)
	size := min(original.FileBytes, writeBlock)
	want, got := make([]byte, size), make([]byte, size)
	for at := int64(0); at < original.FileBytes; at += size {
		n := min(size, original.FileBytes-at)
		err := errors.Join(vfs.ReadFullAt(original.f, want[:n], at), vfs.ReadFullAt(f, got[:n], at))
		if err != nil || !bytes.Equal(want[:n], got[:n]) {
			return false
		}
	}
	return true
}
