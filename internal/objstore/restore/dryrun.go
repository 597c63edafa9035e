package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"

	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/checkpoint"
)

// A dry run takes the steps of the real run on a vfs.Scratch, and stops before the first replica is saved. Records do
// not fit into memory. So the Scratch borrows their files: from the old disk in a recovery, and from the object store
// in a restore.

// borrow is the dry form of dir.bring. It counts the files that the real run copies.
func (t *target) borrow(from, to string, size int64, open bool) error {
	if open {
		t.needed += size
	}
	return t.scratch.Borrow(from, to, size)
}

// checkRoom returns an error if the files that a dry run has counted do not fit on the disk. The real run does not ask,
// because a file system that compresses may have more room than it reports.
func (b *builder) checkRoom() error {
	dir := b.d.path
	usage, err := b.d.fs.GetDiskUsage(dir)
	for err != nil && dir != path.Dir(dir) { // a restore makes the directory
		dir = path.Dir(dir)
		usage, err = b.d.fs.GetDiskUsage(dir)
	}
	if known := err == nil; !known || uint64(b.target.needed) <= usage.AvailBytes {
		return nil
	}
	return &hint.Error{
		Msg: fmt.Sprintf("%s needs at least %d bytes, and its disk has %d free", b.d.path, b.target.needed,
			usage.AvailBytes),
		Hint: "free some space, or use a larger disk",
	}
}

// discarding is the file system into which a dry run downloads. It keeps only the bytes of checkpoints.
type discarding struct{ vfs.FS }

// Create implements vfs.FS.
func (d discarding) Create(name string) (vfs.File, error) {
	f, err := d.FS.Create(name)
	if err != nil || path.Base(name) == checkpoint.FileName {
		return f, err
	}
	return discardingFile{f}, nil
}

type discardingFile struct{ vfs.File }

// WriteAt implements vfs.File.
func (discardingFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

// backupFS has the data files of one backup. It reads the parts that a state machine needs to open from the object
// store again.
type backupFS struct {
	vfs.FS // has an empty file for each of files
	files  map[string]backupFile
	// err is the first error of the object store. It does not mean that the backup is corrupt.
	err error
}

// lend makes the data files of a backup appear in a directory of scratch.
func (s *backupFS) lend(
	ctx context.Context, from *layout.Cluster, m *layout.Manifest, scratch *vfs.Scratch, dir string,
) error {
	*s = backupFS{FS: vfs.NewCrashableMem(), files: map[string]backupFile{}}
	for i := range m.Files[1:] {
		f := &m.Files[i+1]
		bytes, err := from.OpenAt(ctx, m, f.Name)
		if err != nil {
			return err
		}
		s.files[f.Name] = backupFile{fs: s, bytes: bytes, size: f.Size}
		if err := vfs.WriteFileSync(s.FS, f.Name, nil); err != nil {
			return err
		}
		if err := scratch.Borrow(f.Name, path.Join(dir, f.Name), f.Size); err != nil {
			return err
		}
	}
	return nil
}

// failure returns the first error of the object store. s may be nil.
func (s *backupFS) failure() error {
	if s == nil {
		return nil
	}
	return s.err
}

// Open implements vfs.FS.
func (s *backupFS) Open(name string) (_ vfs.File, err error) {
	f := s.files[name]
	f.File, err = s.FS.Open(name)
	return f, err
}

// Stat implements vfs.FS.
func (s *backupFS) Stat(name string) (os.FileInfo, error) {
	info, err := s.FS.Stat(name)
	return backupInfo{info, s.files[name].size}, err
}

type backupInfo struct {
	os.FileInfo
	size int64
}

// Size implements os.FileInfo.
func (i backupInfo) Size() int64 { return i.size }

type backupFile struct {
	vfs.File
	fs    *backupFS
	bytes io.ReaderAt
	size  int64
}

// ReadAt implements vfs.File.
func (f backupFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := f.bytes.ReadAt(p, off)
	if !errors.Is(err, io.EOF) {
		f.fs.err = cmp.Or(f.fs.err, err)
	}
	return n, err
}

// stage puts the backup of a group into dir of the target. A dry run reads and checks every byte, too.
func (r *restorer) stage(ctx context.Context, from *layout.Cluster, m *layout.Manifest, dir string) error {
	t := r.target
	if t.scratch == nil {
		return from.DownloadOver(ctx, m, t.fs, dir)
	}
	t.scratch.Forget()
	if err := from.Download(ctx, m, discarding{t.fs}, dir); err != nil {
		return err
	}
	return t.backup.lend(ctx, from, m, t.scratch, dir)
}
