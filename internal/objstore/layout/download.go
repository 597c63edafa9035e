package layout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"syscall"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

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
	staging := dir + ".staging"
	if _, err := fs.Stat(dir); err == nil {
		return ErrExists
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if err := fs.RemoveAll(staging); err != nil {
		return err
	}
	if err := vfs.MkdirAllSync(fs, staging); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, fs.RemoveAll(staging))
		}
	}()
	if err := c.fetchFiles(ctx, m, fs, staging); err != nil {
		return err
	}
	invariant.Point("archive.download.files")
	if err := vfs.SyncDir(fs, staging); err != nil {
		return err
	}
	if err := checkStaged(m, fs, staging); err != nil {
		// Every byte had the right hash. If the operating system fails to read it back, the backup is not
		// damaged, even if the reader returns ErrCorrupt.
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

// fetchFiles writes and syncs every file of m into dir.
func (c *Cluster) fetchFiles(ctx context.Context, m *Manifest, fs vfs.FS, dir string) (err error) {
	files := make([]vfs.File, len(m.Files))
	defer func() {
		for _, f := range files {
			if f != nil {
				err = errors.Join(err, f.Close())
			}
		}
	}()
	// One file after the other: few files are open at a time, and several workers read each.
	for i := range m.Files {
		if files[i], err = fs.Create(path.Join(dir, m.Files[i].Name)); err != nil {
			return err
		}
		one := &Manifest{Info: m.Info, Objects: m.Objects, Files: m.Files[i : i+1]}
		err = c.eachChunk(ctx, one, func(r chunkRef, b []byte, err error) error {
			if err == nil {
				off, _ := m.Files[i].Range(r.i)
				_, err = files[i].WriteAt(b, off)
			}
			return err
		})
		if err == nil {
			err = files[i].Sync()
		}
		err = errors.Join(err, files[i].Close())
		files[i] = nil
		if err != nil {
			return err
		}
	}
	return nil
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
// are damaged, with the reason.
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
