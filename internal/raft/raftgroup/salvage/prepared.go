package salvage

import (
	"crypto/sha256"
	"errors"
	"io"
	"path"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
)

// bringPrepared brings a prepared file of the replica into the new replica's prepared directory. It returns false if
// there is none whose bytes have the right hashes.
func (m *Remains) bringPrepared(f raftgroup.PreparedFile, o LoadOptions) (bool, error) {
	from := path.Join(checkpoint.PreparedDir(path.Dir(m.dir)), f.Name)
	for _, name := range []string{from, from + checkpoint.PartSuffix} {
		if !m.isFile(name, f) {
			continue
		}
		dir := checkpoint.PreparedDir(o.Dir)
		if err := vfs.MkdirAllSync(o.FS, dir); err != nil {
			return false, err
		}
		return true, o.Bring(name, path.Join(dir, f.Name), f.Size, false)
	}
	return false, nil
}

// isFile reports whether a file has the bytes of f. One that is absent or cannot be read does not.
func (m *Remains) isFile(name string, f raftgroup.PreparedFile) bool {
	file, err := m.fs.Open(name)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }() // it was only read
	st, err := file.Stat()
	if err != nil || st.Size() != f.Size {
		return false
	}
	buf := make([]byte, min(f.Size, snapshot.ChunkBytes))
	for _, want := range f.Chunks {
		n, err := io.ReadFull(file, buf)
		if (err != nil && !errors.Is(err, io.ErrUnexpectedEOF)) || sha256.Sum256(buf[:n]) != want {
			return false
		}
	}
	n, err := file.Read(buf[:1])
	return n == 0 && errors.Is(err, io.EOF)
}
