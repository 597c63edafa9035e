package layout

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"syscall"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/snapshot"
)

const stagingSuffix = ".staging"

// Download writes a backup into dir, which must not exist: the checkpoint and the data files, ready for
// checkpoint.Read and the state machine. It builds everything in dir+".staging". It checks each chunk by its
// hash, syncs each file, and compares the checkpoint with the manifest. Then one rename makes it visible, so
// a crash never leaves a part of a backup in dir.
func (c *Cluster) Download(ctx context.Context, m *Manifest, fs vfs.FS, dir string) error {
	if err := c.download(ctx, m, fs, dir); err != nil {
		return fmt.Errorf("download %s at index %d into %s: %w", m.Name, m.Index, dir, err)
	}
	return nil
}

func (c *Cluster) download(ctx context.Context, m *Manifest, fs vfs.FS, dir string) (err error) {
	dir = path.Clean(dir)
	staging := dir + stagingSuffix
	if _, err := fs.Stat(dir); err == nil {
		return ErrExists
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := fs.RemoveAll(staging); err != nil {
		return err
	}
	if err := c.stage(ctx, m, fs, dir); err != nil {
		return errors.Join(err, fs.RemoveAll(staging))
	}
	return nil
}

// DownloadOver is Download into a directory that may have an earlier download, also an unfinished one or one of
// another backup. It keeps the chunks there whose hashes fit. After an error, its files stay for the next call.
func (c *Cluster) DownloadOver(ctx context.Context, m *Manifest, fs vfs.FS, dir string) error {
	err := reopen(m, fs, dir)
	if err == nil {
		err = c.stage(ctx, m, fs, dir)
	}
	if err != nil {
		return fmt.Errorf("download %s at index %d into %s: %w", m.Name, m.Index, dir, err)
	}
	return nil
}

// reopen makes a finished download an unfinished one, and removes the files that cannot become those of m.
func reopen(m *Manifest, fs vfs.FS, dir string) error {
	staging := dir + stagingSuffix
	_, err := fs.Stat(dir)
	if err == nil {
		err = errors.Join(fs.RemoveAll(staging), fs.Rename(dir, staging))
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	names, err := vfs.List(fs, staging)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, name := range names {
		info, err := fs.Stat(path.Join(staging, name))
		if f := m.file(name); err == nil && (f == nil || info.Size() > f.Size) {
			err = fs.RemoveAll(path.Join(staging, name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// stage completes the files beside dir, and then gives them that name.
func (c *Cluster) stage(ctx context.Context, m *Manifest, fs vfs.FS, dir string) error {
	staging := dir + stagingSuffix
	if err := vfs.MkdirAllSync(fs, staging); err != nil {
		return err
	}
	// One file after the other: few files are open at a time, and several workers read each.
	for i := range m.Files {
		if err := c.fetchFile(ctx, m, &m.Files[i], fs, staging); err != nil {
			return err
		}
	}
	invariant.Point("archive.download.files")
	if err := vfs.SyncDir(fs, staging); err != nil {
		return err
	}
	if err := checkStaged(m, fs, staging); err != nil {
		// Every byte had the right hash. If the operating system fails to read it back, the backup is not
		// corrupt, even if the reader returns ErrCorrupt.
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			return fmt.Errorf("read back what was written: %w: %s", errno, err.Error())
		}
		return err
	}
	invariant.Point("archive.download.synced")
	if err := fs.Rename(staging, dir); err != nil {
		return err
	}
	return vfs.SyncDir(fs, path.Dir(dir))
}

// fetchFile writes the chunks that a file in dir lacks, and syncs it.
func (c *Cluster) fetchFile(ctx context.Context, m *Manifest, f *File, fs vfs.FS, dir string) (err error) {
	name := path.Join(dir, f.Name)
	open, had := fs.Create, int64(0)
	if info, err := fs.Stat(name); err == nil {
		open, had = fs.OpenReadWrite, info.Size()
	}
	file, err := open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	buffers := make(chan []byte, readers)
	for range min(readers, f.Chunks()) {
		buffers <- make([]byte, min(f.Size, snapshot.ChunkBytes))
	}
	err = task.Each(f.Chunks(), readers, func(i int) error {
		buf := <-buffers
		defer func() { buffers <- buf }()
		off, n := f.Range(i)
		if off+int64(n) <= had && vfs.ReadFullAt(file, buf[:n], off) == nil {
			if sum := sha256.Sum256(buf[:n]); bytes.Equal(sum[:], f.Hash(i)) {
				return ctx.Err()
			}
		}
		chunk, err := c.readChunk(ctx, m, f, i, buf)
		if err == nil {
			_, err = file.WriteAt(chunk, off)
		}
		return cmp.Or(err, ctx.Err())
	})
	if err != nil {
		return err
	}
	return file.Sync()
}

// checkStaged opens the downloaded checkpoint and compares it with the manifest.
func checkStaged(m *Manifest, fs vfs.FS, dir string) error {
	f, err := checkpoint.Open(fs, dir)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // only read
	if f.Group != m.RaftGroup || f.Point.Index != m.Index || f.Point.Term != m.Term {
		return fmt.Errorf("%w: its checkpoint is of group %d at index %d, term %d", ErrCorrupt, f.Group, f.Point.Index,
			f.Point.Term)
	}
	var files []checkpoint.DataFile
	for i := range m.Files[1:] {
		files = append(files, checkpoint.DataFile{Name: m.Files[i+1].Name, Size: m.Files[i+1].Size})
	}
	if !slices.Equal(f.Files, files) {
		return fmt.Errorf("%w: its files are not the checkpoint's", ErrCorrupt)
	}
	return f.Verify()
}

// DownloadNewest downloads the newest complete backup of a group. skipped, if set, receives newer ones that
// are corrupt, with the reason.
func (c *Cluster) DownloadNewest(
	ctx context.Context, g ident.RaftGroupID, fs vfs.FS, dir string, skipped func(Ref, error),
) (m *Manifest, err error) {
	err = c.TryNewest(ctx, g, func(r Ref) (err error) {
		if m, err = c.Manifest(ctx, r); err == nil {
			err = c.Download(ctx, m, fs, dir)
		}
		return err
	}, skipped)
	return m, err
}
